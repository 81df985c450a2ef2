#include "kv/store/scrubber.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "base/coding.h"
#include "kv/engine/level_repair.h"
#include "kv/engine/sstable_files.h"
#include "kv/engine/value_files.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

constexpr uint64_t kScrubStepBytes = uint64_t{512} << 10;
// Disks also limit the number of reads. The gaps within a read cost them little.
constexpr uint64_t kScrubReadCostBytes = uint64_t{8} << 10;
constexpr uint64_t kScrubGapCostDivisor = 4;
// The next window is larger if the average read had fewer bytes of values than this.
constexpr uint64_t kScrubGoodReadBytes = uint64_t{32} << 10;
constexpr uint64_t kScrubWindowGrowth = 8;
// Damage is reported at the end of its window, and a restart repeats the window.
constexpr uint64_t kScrubWindowStepsMax = 4'096;
constexpr size_t kScrubWindowBytes = size_t{16} << 20;
// The records come from SSTables that the pass has already paid for, so they cost a small part.
constexpr uint64_t kScrubRecordCostBytes = 16;
constexpr uint64_t kScrubRecordCostDivisor = 16;
constexpr uint64_t kScrubLookupCostBytes = 256;

}  // namespace

Status FindKnownDamage(Engine* engine) {
  if (engine->sstables() == nullptr) return {};
  KEEL_RETURN_IF_ERROR(engine->sstables()->damage());
  if (engine->values()->FindDamagedFiles().count == 0) return {};
  return DataLoss(
      "this member has damaged values, and asks its peers for copies; if this persists, see "
      "docs/reference/recovery.md, Damaged values");
}

std::string Scrubber::Position::Encode() const {
  std::string bytes;
  if (end_sstable == 0) return bytes;
  for (const uint64_t number : {next_sstable, end_sstable, end_value_file, verified_bytes}) {
    AppendVarint64(&bytes, number);
  }
  AppendLengthPrefixed(&bytes, next_key);
  AppendFixed64(&bytes, Checksum(bytes));
  return bytes;
}

Scrubber::Position Scrubber::Position::Decode(std::string_view bytes) {
  Position position;
  ByteReader reader(bytes);
  for (uint64_t* number : {&position.next_sstable, &position.end_sstable, &position.end_value_file,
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
  std::string path = engine->sstables()->directory() + "/SCRUB";
  if (path == path_) return;
  *this = {};
  path_ = std::move(path);
  if (auto bytes = ReadWholeFile(engine->sstables()->files(), path_); bytes.ok()) saved_ = *bytes;
  position_ = Position::Decode(saved_);
  to_save_ = position_.Encode();
}

Status Scrubber::Save(Engine* engine) {
  Attach(engine);
  // Another reader has met a damaged SSTable. A new pass finds it soonest.
  if (!is_at_damaged_sstable_ && !engine->sstables()->damage().ok()) to_save_.clear();
  if (to_save_ == saved_) return {};
  KEEL_ASSIGN_OR_RETURN(const auto file, engine->sstables()->files()->OpenAppendable(
                                             path_, OpenMode::kCreateOrEmpty));
  saved_.clear();
  KEEL_RETURN_IF_ERROR(file->Append(to_save_));
  saved_ = to_save_;
  return file->Close();
}

Result<Scrubber::Progress> Scrubber::Step(Engine* engine) {
  Attach(engine);
  KEEL_RETURN_IF_ERROR(engine->sstables()->damage());
  Progress progress;
  KEEL_RETURN_IF_ERROR(Continue(engine, &progress));
  progress.cost_bytes += progress.verified_bytes;
  position_.verified_bytes += progress.verified_bytes;
  if (progress.has_ended_pass) position_ = {};
  if (FindKnownDamage(engine).ok()) to_save_ = position_.Encode();
  return progress;
}

Status Scrubber::Continue(Engine* engine, Progress* progress) {
  SSTableFiles& sstables = *engine->sstables();
  if (position_.end_sstable == 0) {
    KEEL_ASSIGN_OR_RETURN(progress->has_repaired_manifest, sstables.VerifyManifest());
    progress->verified_bytes = sstables.manifest_bytes();
    position_ = {.end_sstable = sstables.EndNumber(),
                 .end_value_file = engine->values()->EndNumber(),
                 .next_key = layout::Prefix(Family::kData)};
    return {};
  }
  const auto sstable = sstables.FindFrom(position_.next_sstable);
  if (sstable.has_value() && sstable->number < position_.end_sstable) {
    const Status verified = sstables.Verify(*sstable);
    is_at_damaged_sstable_ = verified.code() == Code::kDataLoss;
    KEEL_RETURN_IF_ERROR(verified);
    progress->verified_bytes = sstable->size_bytes;
    position_.next_sstable = sstable->number + 1;
    return {};
  }
  Status verified = VerifyValues(engine, progress);
  // If the records cannot be read, a new pass finds out which SSTable is to blame.
  if (!verified.ok()) {
    position_ = {};
    window_.reset();
  }
  return verified;
}

bool Scrubber::IsStepOver(const Progress& progress) const {
  return window_steps_ > 1 && progress.cost_bytes + progress.verified_bytes >= kScrubStepBytes;
}

Status Scrubber::VerifyValues(Engine* engine, Progress* progress) {
  if (!window_.has_value()) {
    window_ =
        Window{.records = BulkReader({.window_bytes = kScrubWindowBytes, .keeps_values = false}),
               .end_key = position_.next_key};
  }
  Window& window = *window_;
  if (!window.is_filled) KEEL_RETURN_IF_ERROR(FillWindow(engine, progress));
  ValueReader reader(engine);
  reader.BypassCaches();
  while (!window.records.empty()) {
    if (IsStepOver(*progress)) return {};
    if (window.records.has_reads()) {
      const BulkReader::ReadSize read = window.records.Read(&reader);
      const uint64_t gap_bytes = read.total_bytes - std::min(read.total_bytes, read.value_bytes);
      progress->cost_bytes += kScrubReadCostBytes + gap_bytes / kScrubGapCostDivisor;
      progress->verified_bytes += read.value_bytes;
      window.value_bytes += read.value_bytes;
      ++window.reads;
    } else if (const auto record = window.records.Take(&reader); !record.is_verified) {
      KEEL_RETURN_IF_ERROR(VerifyAgain(engine, record, progress));
    }
  }
  if (window.value_bytes < window.reads * kScrubGoodReadBytes) {
    window_steps_ = std::min(kScrubWindowGrowth * window_steps_, kScrubWindowStepsMax);
  }
  progress->has_ended_pass = window.end_key.empty();
  position_.next_key = std::move(window.end_key);
  window_.reset();
  return {};
}

Status Scrubber::FillWindow(Engine* engine, Progress* progress) {
  Window& window = *window_;
  const std::string family = layout::Prefix(Family::kData);
  const auto at = engine->Iterate({.fill_cache = false});
  DataRecord record;
  for (at->Seek(window.end_key); at->Valid() && at->key().starts_with(family); at->Next()) {
    window.is_filled =
        !window.records.has_room() || window.worst_cost_bytes >= window_steps_ * kScrubStepBytes;
    if (window.is_filled || IsStepOver(*progress)) {
      window.end_key = at->key();
      return {};
    }
    const uint64_t cost_bytes =
        kScrubRecordCostBytes + (at->key().size() + at->value().size()) / kScrubRecordCostDivisor;
    progress->cost_bytes += cost_bytes;
    window.worst_cost_bytes += cost_bytes;
    if (!DecodeData(at->value(), &record)) {
      return engine->sstables()->NoteDamage(DirectoryOf(path_) + ": a record cannot be decoded");
    }
    if (!record.has_pointer() || record.pointer.file >= position_.end_value_file) continue;
    window.records.Add(at->key(), record);
    window.worst_cost_bytes += kScrubReadCostBytes + record.pointer.size_bytes;
  }
  window.is_filled = true;
  window.end_key.clear();
  return at->status();
}

// Since the window was filled, the record may have been compacted or moved, and its file deleted.
Status Scrubber::VerifyAgain(Engine* engine, const BulkReader::Record& record, Progress* progress) {
  const EngineSnapshotPtr snapshot = engine->Snapshot();
  std::string bytes;
  KEEL_ASSIGN_OR_RETURN(const bool exists, engine->Get(record.key, &bytes, snapshot.get()));
  progress->cost_bytes += kScrubLookupCostBytes;
  DataRecord now;
  if (!exists || !DecodeData(bytes, &now) || now.pointer != record.data.pointer) return {};
  // If this is the first damage, the next start begins with it.
  position_.next_key = record.key;
  if (FindKnownDamage(engine).ok()) to_save_ = position_.Encode();
  progress->cost_bytes += kScrubReadCostBytes + now.pointer.size_bytes;
  ValueReader reader(engine);
  reader.BypassCaches();
  Status read = record.ReadValue(&reader).status();
  if (read.code() != Code::kDataLoss) return read;
  ++progress->damaged_values;
  return {};
}

}  // namespace keel::kv
