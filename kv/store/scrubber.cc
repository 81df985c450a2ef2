#include "kv/store/scrubber.h"

#include <utility>

#include "base/checksum.h"
#include "base/coding.h"
#include "kv/engine/level_repair.h"
#include "kv/engine/table_files.h"
#include "kv/engine/value_files.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

constexpr uint64_t kScrubStepBytes = uint64_t{512} << 10;
// Disks also limit the number of reads, and values are rarely stored in the order of their keys.
constexpr uint64_t kScrubJumpCostBytes = uint64_t{16} << 10;
constexpr uint64_t kScrubGapBytesMax = 512;
// The records come from tables that the pass has already paid for, so they cost a small part.
constexpr uint64_t kScrubRecordCostBytes = 16;
constexpr uint64_t kScrubRecordCostDivisor = 16;

}  // namespace

Status FindKnownDamage(Engine* engine) {
  if (engine->tables() == nullptr) return {};
  KEEL_RETURN_IF_ERROR(engine->tables()->damage());
  if (engine->values()->FindDamagedFiles().count == 0) return {};
  return DataLoss(
      "this member has damaged values, and asks its peers for copies; if this persists, see "
      "docs/reference/recovery.md, Damaged values");
}

std::string Scrubber::Position::Encode() const {
  std::string bytes;
  if (end_table == 0) return bytes;
  for (const uint64_t number : {next_table, end_table, end_value_file, verified_bytes}) {
    AppendVarint64(&bytes, number);
  }
  AppendLengthPrefixed(&bytes, next_key);
  AppendFixed64(&bytes, Checksum(bytes));
  return bytes;
}

Scrubber::Position Scrubber::Position::Decode(std::string_view bytes) {
  Position position;
  ByteReader reader(bytes);
  for (uint64_t* number : {&position.next_table, &position.end_table, &position.end_value_file,
                           &position.verified_bytes}) {
    reader.ReadVarint64(number);
  }
  std::string_view key;
  reader.ReadLengthPrefixed(&key);
  position.next_key = key;
  // This also compares the checksum.
  return position.Encode() == bytes ? position : Position();
}

void Scrubber::Attach(Engine* engine) {
  std::string path = engine->tables()->directory() + "/SCRUB";
  if (path == path_) return;
  *this = {};
  path_ = std::move(path);
  if (auto bytes = ReadWholeFile(engine->tables()->files(), path_); bytes.ok()) saved_ = *bytes;
  position_ = Position::Decode(saved_);
  to_save_ = position_.Encode();
}

Status Scrubber::Save(Engine* engine) {
  Attach(engine);
  // Another reader has met a damaged table. A new pass finds it soonest.
  if (!is_at_damaged_table_ && !engine->tables()->damage().ok()) to_save_.clear();
  if (to_save_ == saved_) return {};
  KEEL_ASSIGN_OR_RETURN(const auto file,
                        engine->tables()->files()->OpenAppendable(path_, OpenMode::kCreateOrEmpty));
  saved_.clear();
  KEEL_RETURN_IF_ERROR(file->Append(to_save_));
  saved_ = to_save_;
  return file->Close();
}

Result<Scrubber::Progress> Scrubber::Step(Engine* engine) {
  Attach(engine);
  KEEL_RETURN_IF_ERROR(engine->tables()->damage());
  Progress progress;
  KEEL_RETURN_IF_ERROR(Continue(engine, &progress));
  progress.cost_bytes += progress.verified_bytes;
  position_.verified_bytes += progress.verified_bytes;
  if (progress.has_ended_pass) position_ = {};
  if (FindKnownDamage(engine).ok()) to_save_ = position_.Encode();
  return progress;
}

Status Scrubber::Continue(Engine* engine, Progress* progress) {
  TableFiles& tables = *engine->tables();
  if (position_.end_table == 0) {
    KEEL_ASSIGN_OR_RETURN(progress->has_repaired_manifest, tables.VerifyManifest());
    progress->verified_bytes = tables.manifest_bytes();
    position_ = {.end_table = tables.EndNumber(),
                 .end_value_file = engine->values()->EndNumber(),
                 .next_key = layout::Prefix(Family::kData)};
    return {};
  }
  const auto table = tables.FindFrom(position_.next_table);
  if (table.has_value() && table->number < position_.end_table) {
    const Status verified = tables.Verify(*table);
    is_at_damaged_table_ = verified.code() == Code::kDataLoss;
    KEEL_RETURN_IF_ERROR(verified);
    progress->verified_bytes = table->size_bytes;
    position_.next_table = table->number + 1;
    return {};
  }
  Status verified = VerifyValues(engine, progress);
  // If the records cannot be read, a new pass finds out which table is to blame.
  if (!verified.ok()) position_ = {};
  return verified;
}

Status Scrubber::VerifyValues(Engine* engine, Progress* progress) {
  const std::string family = layout::Prefix(Family::kData);
  const auto at = engine->Iterate({.fill_cache = false});
  ValueReader reader(engine);
  reader.BypassCaches();
  ValuePointer last;
  DataRecord record;
  for (at->Seek(position_.next_key); at->Valid() && at->key().starts_with(family); at->Next()) {
    if (progress->cost_bytes + progress->verified_bytes >= kScrubStepBytes) {
      position_.next_key = at->key();
      return {};
    }
    progress->cost_bytes +=
        kScrubRecordCostBytes + (at->key().size() + at->value().size()) / kScrubRecordCostDivisor;
    if (!DecodeData(at->value(), &record)) {
      return engine->tables()->NoteDamage(DirectoryOf(path_) + ": a record cannot be decoded");
    }
    const ValuePointer& pointer = record.pointer;
    if (!record.has_pointer() || pointer.file >= position_.end_value_file) continue;
    const bool follows = pointer.file == last.file &&
                         pointer.offset - (last.offset + last.size_bytes) <= kScrubGapBytesMax;
    last = pointer;
    progress->cost_bytes += follows ? 0 : kScrubJumpCostBytes;
    progress->verified_bytes += pointer.size_bytes;
    Status read = reader.Read(at->key(), pointer).status();
    if (!read.ok() && read.code() != Code::kDataLoss) return read;
    progress->damaged_values += read.ok() ? 0 : 1;
  }
  progress->has_ended_pass = true;
  return at->status();
}

}  // namespace keel::kv
