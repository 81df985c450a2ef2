#include "server/backup/archive/archive_reader.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace keel::backup {

namespace {

constexpr size_t kFetchedMax = 8;
constexpr uint64_t kFetchedBytesMax = uint64_t{32} << 20;

Result<Segment> CheckSegment(const Archive& archive, const ObjectId& object,
                             const Result<std::string>& bytes) {
  KEEL_RETURN_IF_ERROR(bytes.status());
  KEEL_ASSIGN_OR_RETURN(
      Segment segment, OpenSegment({.name = object.Path(), .bytes = *bytes, .keys = archive.keys}));
  if (segment.header.cluster_id == archive.catalogue().cluster_id) return segment;
  return DataLoss(object.Path() + ": it belongs to another cluster");
}

// Returns the entries of `segment` after `*at` and up to `last`, and moves `*at` to their end. A
// segment repeats the entries of its pieces.
Result<std::vector<ArchivedEntry>> Follow(Segment segment, Index last, ArchivePosition* at) {
  if (segment.trailer.last.index < at->index) return std::vector<ArchivedEntry>();
  std::vector<ArchivedEntry>& entries = segment.entries;
  ArchivePosition reached = segment.header.previous;
  auto first = entries.begin();
  for (; reached.index < at->index; ++first) Advance(*first, &reached);
  if (reached != *at) {
    return DataLoss("its entries do not continue the archive at index " +
                    std::to_string(at->index.value() + 1) + ": they are of another history");
  }
  if (!KEEL_MUTANT(kArchiveReplayedTwice)) entries.erase(entries.begin(), first);
  if (segment.trailer.last.index <= last) {
    *at = segment.trailer.last;
  } else {
    entries.resize(last - at->index);
    for (const ArchivedEntry& entry : entries) Advance(entry, at);
  }
  return std::move(entries);
}

}  // namespace

Result<Segment> ReadSegment(const Archive& archive, const ObjectId& object) {
  return ReadAgainIfDamaged(
      [&] { return CheckSegment(archive, object, archive.folder->Get(object.Path())); });
}

Status ReportMissing(const ObjectId& object) {
  return DataLoss(object.Path() + " is missing, although the archive's manifest promises it");
}

ArchiveReader::ArchiveReader(const Archive& archive, std::span<const Run> runs)
    : source_{.folder = archive.folder,
              .keys = archive.keys,
              .manifest = {.catalogue = {.cluster_id = archive.catalogue().cluster_id}}},
      runs_(runs.begin(), runs.end()) {
  if (!runs.empty()) at_ = runs.front().begin;
}

void ArchiveReader::Extend(const Archive& archive) {
  planned_.clear();
  runs_.clear();
  position_ = 0;
  for (const Run& run : archive.catalogue().runs) {
    const Index end = runs_.empty() ? at_.index : runs_.back().end.index;
    if (run.begin.index <= end && end < run.end.index) runs_.push_back(run);
  }
  if (runs_.empty() || runs_.front().timeline != last_.timeline) return;
  const Run& run = runs_.front();
  position_ = std::clamp(last_.number, run.first, run.open_number()) - run.first;
  if (last_.number == run.open_number()) position_ += std::min(last_.piece, run.pieces);
}

void ArchiveReader::PlanAhead() {
  const bool is_remote = source_.folder->is_remote();
  uint64_t size_bytes = 0;
  for (const Planned& planned : planned_) size_bytes += planned.size_bytes;
  while (!runs_.empty() && planned_.size() < kFetchedMax && size_bytes < kFetchedBytesMax) {
    const Run& run = runs_.front();
    if (position_ == run.objects()) {
      runs_.pop_front();
      position_ = 0;
      continue;
    }
    Planned planned{.object = run.ObjectAt(position_),
                    .run_end = run.end,
                    .ends_run = ++position_ == run.objects(),
                    .size_bytes = run.size_bytes / run.objects()};
    planned.bytes = std::async(is_remote ? std::launch::async : std::launch::deferred,
                               &ObjectStore::Get, source_.folder, planned.object.Path());
    size_bytes += planned.size_bytes;
    planned_.push_back(std::move(planned));
  }
}

Result<Segment> ArchiveReader::Read(Planned* planned) const {
  const ObjectId& object = planned->object;
  Result<Segment> segment = CheckSegment(source_, object, planned->bytes.get());
  if (segment.status().code() == Code::kDataLoss) segment = ReadSegment(source_, object);
  // A running leader deletes the pieces some time after it has stored the whole segment.
  if (segment.status().code() == Code::kNotFound && object.piece != 0)
    segment = ReadSegment(source_, object.Whole());
  if (segment.status().code() == Code::kNotFound) return ReportMissing(object);
  return segment;
}

Result<std::vector<ArchivedEntry>> ArchiveReader::Next() {
  for (PlanAhead(); !planned_.empty(); PlanAhead()) {
    Planned planned = std::move(planned_.front());
    planned_.pop_front();
    if (at_.index >= planned.run_end.index) continue;
    KEEL_ASSIGN_OR_RETURN(Segment segment, Read(&planned));
    last_ = planned.object;
    bytes_read_ += segment.trailer.file_bytes;
    auto entries = Follow(std::move(segment), planned.run_end.index, &at_);
    if (!entries.ok()) return entries.status().WithContext(last_.Path());
    if ((planned.ends_run || at_.index == planned.run_end.index) && at_ != planned.run_end)
      return DataLoss(last_.Path() + ": it does not end as the archive's manifest says");
    if (!entries->empty()) return entries;
  }
  return std::vector<ArchivedEntry>();
}

}  // namespace keel::backup
