#include "wal/log.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/mutant.h"

namespace keel::wal {

namespace {

constexpr size_t kBaseRecordBytes = kRecordHeaderBytes;
constexpr size_t kCompactionBytes = kMarkBytes + kBaseRecordBytes;
// Entries leave this many bytes free in a segment. Compactions free space on a full disk, so their
// records need room, and so do the marks that seal the log.
constexpr size_t kReserveBytes = 4 * (kCompactionBytes + kMarkBytes) + kMarkBytes;
constexpr size_t kKeptBatchBytesMax = size_t{512} << 10;
constexpr uint64_t kSmallBatchBytesMax = uint64_t{8} << 10;
constexpr uint64_t kExtentBytes = uint64_t{512} << 10;
// So many points of the index span an extent, unless the log is interrupted between them.
constexpr size_t kExtentPointsMax = kExtentBytes / SparseIndex::kIntervalBytes + 1;

uint64_t IncarnationOf(uint64_t salt, uint64_t sequence) {
  const uint64_t incarnation = Checksum(SegmentName(sequence), salt);
  return incarnation == 0 ? 1 : incarnation;  // 0 means "unknown"
}

uint64_t RoundUpToPage(uint64_t bytes) {
  return (bytes + kFilePageBytes - 1) / kFilePageBytes * kFilePageBytes;
}

}  // namespace

// ---- the start ----

Result<std::unique_ptr<Log>> Log::Begin(FileSystem* files, const LogOptions& options, Start start) {
  Recovered recovered = start.recovered;
  const std::optional<Position> reset_to = start.reset_to;
  std::unique_ptr<Log> log(new Log(files, options, std::move(start)));
  KEEL_RETURN_IF_ERROR(log->pool_.MakeDirectory());
  KEEL_RETURN_IF_ERROR(log->ContinueRecovered(std::move(recovered)));
  if (reset_to.has_value()) KEEL_RETURN_IF_ERROR(log->BeginAnew(*reset_to));
  return log;
}

Log::Log(FileSystem* files, const LogOptions& options, Start start)
    : files_(files),
      options_(options),
      salt_(start.salt),
      pool_(files, options, std::move(start.recovered.spares)),
      map_(std::move(start.recovered.map)),
      next_sequence_(start.recovered.next_sequence) {}

Log::~Log() = default;

Status Log::ContinueRecovered(Recovered recovered) {
  NewSegment wanted = {.last = map_.last(), .base = map_.base()};
  std::vector<RecoveredSegment>& found = recovered.segments;
  bool has_known_end = !recovered.report.damage && !recovered.report.torn_tail;
  if (!found.empty() && found.back().end_offset == kFirstRecordOffset) {
    // The newest segment has no records. It is replaced, so that repeated restarts do not add
    // segments.
    wanted.previous = found.back().header.previous;
    recovered.garbage.push_back(found.back().header.sequence);
    found.pop_back();
    has_known_end = false;  // an earlier start may have cut the log
  } else if (!found.empty()) {
    const RecoveredSegment& newest = found.back();
    wanted.previous = {newest.header.sequence, newest.end_offset, newest.end_checksum};
  }
  for (const RecoveredSegment& segment : found) {
    segments_.push_back({segment.header, segment.path, segment.size_bytes, nullptr});
  }
  const uint64_t abandoned_end = found.empty() ? 0 : found.back().end_offset;
  if (!found.empty()) KEEL_RETURN_IF_ERROR(MakeDurable(files_, found.back()));
  KEEL_RETURN_IF_ERROR(BeginSegment(wanted, nullptr));
  for (uint64_t sequence : recovered.garbage) KEEL_RETURN_IF_ERROR(pool_.GiveUp({sequence}));
  for (const std::string& name : recovered.unusable_spares) {
    KEEL_RETURN_IF_ERROR(files_->Remove(pool_.PathOf(name)));
  }
  KEEL_RETURN_IF_ERROR(pool_.SyncNames());
  return abandoned_end == 0 ? Status() : ShrinkAbandoned(has_known_end);
}

// ---- writing ----

Status Log::Failed(Status status) {
  if (status.code() != Code::kResourceExhausted && failure_.ok()) failure_ = status;
  return status;
}

// Writes whole pages. If a page is written in part and is not in the page cache, the kernel reads
// it first. This happens in segments that were prepared in advance or recycled long after their
// first use.
Status Log::WriteAndSync(const Place& place, std::string* bytes) {
  // This mutant syncs a batch only when the next one comes.
  if (KEEL_MUTANT(kWalAckBeforeSync3)) KEEL_RETURN_IF_ERROR(Failed(place.file->Sync()));
  const uint64_t end = place.offset + bytes->size();
  bytes->resize(bytes->size() + std::min(RoundUpToPage(end), place.file_bytes) - end);
  const std::string_view piece = *bytes;
  KEEL_RETURN_IF_ERROR(Failed(place.file->WriteAt(place.offset, {&piece, 1})));
  if (KEEL_MUTANT(kWalAckBeforeSync3)) return {};
  Status status = place.file->Sync();
  if (KEEL_MUTANT(kWalGoesOnAfterFailedSync42) && !status.ok()) return place.file->Sync();
  // every code is final here, even RESOURCE_EXHAUSTED
  if (!status.ok() && failure_.ok()) failure_ = status;
  return status;
}

Status Log::BeginSegment(const NewSegment& wanted, const RecordWriter& write) {
  const uint64_t sequence = next_sequence_++;
  Result<SegmentPool::Taken> taken =
      pool_.Take({.sequence = sequence,
                  .size_bytes = kFirstRecordOffset + wanted.record_bytes + kReserveBytes,
                  .may_be_short = wanted.frees_space});
  if (!taken.ok()) return Failed(taken.status());
  Segment segment = {.header = {.member = options_.member,
                                .sequence = sequence,
                                .incarnation = IncarnationOf(salt_, sequence),
                                .previous = wanted.previous,
                                .last = wanted.last,
                                .base = wanted.base,
                                .segment_bytes = taken->size_bytes},
                     .path = pool_.PathOf(SegmentName(sequence)),
                     .size_bytes = taken->size_bytes};
  std::string bytes = EncodeSegmentHeader(&segment.header);
  Tail tail = {.file = std::move(taken->file),
               .sequence = sequence,
               .offset = kFirstRecordOffset,
               .prepared_offset = taken->is_recycled ? taken->size_bytes : 0,
               .chain = {segment.header.incarnation, segment.header.checksum}};
  if (write) write(&bytes, &tail);
  const Status status = WriteAndSync({tail.file.get(), 0, segment.size_bytes}, &bytes);
  if (!status.ok()) {
    // On a full disk the incomplete segment is removed, to free its space. If a crash brought it
    // back, its header would cut off the records that the previous segment gets from now on.
    if (failure_.ok()) failure_ = files_->Remove(segment.path);
    if (failure_.ok()) failure_ = pool_.SyncNames();
    return failure_.ok() ? status : failure_;
  }
  const Status names = pool_.SyncNames();
  if (!names.ok()) {
    failure_ = names;
    return names;
  }
  tail.durable_offset = tail.offset;
  tail_ = std::move(tail);
  segments_.push_back(std::move(segment));
  return {};
}

Status Log::WriteRecords(const Records& records, const RecordWriter& write) {
  const Segment& segment = segments_.back();
  if (tail_.offset + records.size_bytes + records.reserve_bytes > segment.size_bytes) {
    const Link link = {segment.header.sequence, tail_.offset, tail_.chain.checksum};
    KEEL_RETURN_IF_ERROR(BeginSegment({.previous = link,
                                       .last = map_.last(),
                                       .base = map_.base(),
                                       .record_bytes = records.size_bytes,
                                       .frees_space = records.frees_space},
                                      write));
    sealed_ = false;
    return {};
  }
  batch_.clear();
  batch_.reserve(records.size_bytes + kFilePageBytes);
  Tail next = {.sequence = tail_.sequence,
               .offset = tail_.offset,
               .durable_offset = tail_.durable_offset,
               .chain = tail_.chain};
  write(&batch_, &next);
  const Status status = WriteAndSync({tail_.file.get(), tail_.offset, segment.size_bytes}, &batch_);
  if (batch_.capacity() > kKeptBatchBytesMax) std::string().swap(batch_);
  if (KEEL_MUTANT(kWalFullDiskMovesOn45) && !status.ok()) tail_.offset = next.offset;
  if (!status.ok()) {
    if (failure_.ok()) EndSegment();
    return status;
  }
  tail_.offset = next.offset;
  tail_.durable_offset = next.offset;
  tail_.chain = next.chain;
  sealed_ = false;
  return {};
}

// A part of the failed write may be on the disk. In an encrypted file, other records at its place
// would use the same key stream, and reveal the XOR of both. So the segment counts as full, and
// gives back its unused space for the next one. The log is valid with either size of the file.
void Log::EndSegment() {
  Segment& segment = segments_.back();
  (void)tail_.file->Truncate(std::min(RoundUpToPage(tail_.offset), segment.size_bytes));
  segment.size_bytes = tail_.offset;
}

void Log::AppendBatchMark(std::string* out, Tail* tail, size_t batch_bytes) const {
  AppendMark(out,
             {.kind = MarkKind::kBatch,
              .last = map_.last(),
              .durable_offset = tail->durable_offset,
              .own_offset = tail->offset,
              .sequence = tail->sequence,
              .batch_bytes = static_cast<uint32_t>(batch_bytes)},
             &tail->chain);
  tail->offset += kMarkBytes;
}

Status Log::Append(std::span<const EntryView> entries, Appended* appended) {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  if (entries.empty()) return {};
  size_t size_bytes = kMarkBytes;
  Position last = map_.last();
  for (const EntryView& entry : entries) {
    KEEL_CHECK(entry.index > map_.base().index && entry.index <= last.index.Next())
        << "entry " << entry.index.value() << " after " << last.index.value();
    KEEL_CHECK(entry.index <= last.index || entry.term >= last.term)
        << "an entry cannot have a lower term than its predecessor";
    last = {entry.index, entry.term};
    size_bytes += RecordBytes(entry.payload.size());
  }
  KEEL_CHECK(size_bytes < UINT32_MAX) << "a batch of " << size_bytes << " bytes";

  std::vector<SparseIndex::Place> places;
  places.reserve(entries.size());
  const auto write = [&](std::string* out, Tail* tail) {
    AppendBatchMark(out, tail, size_bytes);
    for (const EntryView& entry : entries) {
      places.push_back({0, tail->offset, tail->chain.checksum});
      AppendRecord(out,
                   {.type = RecordType::kEntry,
                    .kind = entry.kind,
                    .term = entry.term,
                    .index = entry.index,
                    .payload = entry.payload},
                   &tail->chain);
      tail->offset += RecordBytes(entry.payload.size());
    }
  };
  KEEL_RETURN_IF_ERROR(
      WriteRecords({.size_bytes = size_bytes, .reserve_bytes = kReserveBytes}, write));
  for (size_t i = 0; i < entries.size(); ++i) {
    places[i].sequence = segments_.back().header.sequence;
    map_.Append({entries[i].index, entries[i].term}, places[i]);
  }
  if (appended != nullptr) {
    *appended = {.path = segments_.back().path};
    appended->payload_offsets.reserve(places.size());
    for (const SparseIndex::Place& place : places) {
      appended->payload_offsets.push_back(place.offset + kRecordHeaderBytes);
    }
  }
  batch_bytes_mean_ = (15 * batch_bytes_mean_ + size_bytes) / 16;
  return {};
}

Status Log::WriteMark(MarkKind kind) {
  // A full segment gets no mark, because the header of the next segment also confirms it.
  if (tail_.offset + kMarkBytes > segments_.back().size_bytes) return {};
  ++seals_;
  return WriteRecords({.size_bytes = kMarkBytes}, [&](std::string* out, Tail* tail) {
    AppendMark(out,
               {.kind = kind,
                .last = map_.last(),
                .durable_offset = tail->durable_offset,
                .own_offset = tail->offset,
                .sequence = tail->sequence,
                .batch_bytes = kMarkBytes},
               &tail->chain);
    tail->offset += kMarkBytes;
  });
}

Status Log::Seal() {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  if (sealed_) return {};
  KEEL_RETURN_IF_ERROR(WriteMark(MarkKind::kIdle));
  sealed_ = true;
  return {};
}

Status Log::Close() {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  closed_ = true;
  // A log without any record needs no mark: the next start finds it empty.
  if (tail_.offset != kFirstRecordOffset) KEEL_RETURN_IF_ERROR(WriteMark(MarkKind::kClose));
  return tail_.file->Close();
}

bool Log::NeedsPreparing() const {
  const uint64_t from = std::max(tail_.prepared_offset, RoundUpToPage(tail_.offset));
  return from < std::min(segments_.back().size_bytes, tail_.offset + options_.prepare_step_bytes) &&
         batch_bytes_mean_ <= kSmallBatchBytesMax;
}

Status Log::Prepare() {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  if (!NeedsPreparing()) return {};
  const uint64_t from = std::max(tail_.prepared_offset, RoundUpToPage(tail_.offset));
  const uint64_t to = std::min(from + options_.prepare_step_bytes, segments_.back().size_bytes);
  KEEL_RETURN_IF_ERROR(Failed(tail_.file->WriteZeros(from, to - from)));
  tail_.prepared_offset = to;
  return failure_ = tail_.file->Sync();  // every code is final here, as in WriteAndSync
}

// ---- the front of the log ----

Status Log::Compact(const Position& base) {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  if (base.index <= map_.base().index) return {};
  if (map_.TermAt(base.index) != base.term) {
    return InvalidArgument("cannot compact to entry " + std::to_string(base.index.value()) +
                           ", which the log does not hold in term " +
                           std::to_string(base.term.value()));
  }
  KEEL_RETURN_IF_ERROR(WriteRecords(
      {.size_bytes = kCompactionBytes, .reserve_bytes = kMarkBytes, .frees_space = true},
      [&](std::string* out, Tail* tail) {
        AppendBatchMark(out, tail, kCompactionBytes);
        AppendRecord(out, {.type = RecordType::kBase, .term = base.term, .index = base.index},
                     &tail->chain);
        tail->offset += kBaseRecordBytes;
      }));
  map_.SetBase(base);
  return DropObsoleteSegments();
}

Status Log::BeginFreshSegment() {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_RETURN_IF_ERROR(failure_);
  KEEL_RETURN_IF_ERROR(Failed(pool_.RemoveSpares()));
  const Link link = {tail_.sequence, tail_.offset, tail_.chain.checksum};
  KEEL_RETURN_IF_ERROR(
      BeginSegment({.previous = link, .last = map_.last(), .base = map_.base()}, nullptr));
  fresh_sequence_ = tail_.sequence;
  sealed_ = true;  // the new header confirms the last batch
  return DropObsoleteSegments();
}

Status Log::DropObsoleteSegments() {
  const Index base = map_.base().index;
  size_t count = 0;
  while (count + 1 < segments_.size() && segments_[count + 1].header.last.index <= base) ++count;
  return DropSegments(count);
}

Status Log::Reset(const Position& base) {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  return BeginAnew(base);
}

Status Log::BeginAnew(const Position& base) {
  KEEL_RETURN_IF_ERROR(failure_);
  if (!KEEL_MUTANT(kWalOldReset37)) {
    if (base.index < map_.base().index) {
      return InvalidArgument("cannot reset the log to entry " + std::to_string(base.index.value()) +
                             ", which is before its base");
    }
    if (map_.TermAt(base.index) == base.term) {
      return FailedPrecondition("cannot reset the log to entry " +
                                std::to_string(base.index.value()) +
                                ", which it contains: call Compact instead");
    }
  }
  KEEL_RETURN_IF_ERROR(BeginSegment({.last = base, .base = base}, nullptr));
  map_ = SparseIndex({.base = base, .last = base});
  sealed_ = true;
  return DropSegments(segments_.size() - 1);
}

Status Log::DropSegments(size_t count) {
  if (count == 0) return {};
  for (size_t i = 0; i < count; ++i) {
    const Segment& segment = segments_.front();
    // A ReadPlan that is still in use also holds the reader; its file is not recycled.
    const bool may_recycle = segment.reader.use_count() <= 1 && !has_stale_segments();
    const Status status = pool_.GiveUp({segment.header.sequence, may_recycle});
    if (!status.ok()) {
      failure_ = status;
      return status;
    }
    segments_.pop_front();
  }
  const Status names = pool_.SyncNames();
  if (!names.ok()) failure_ = names;
  return names;
}

// Frees the unused space at the end of the previous segment. The change is not synced, because the
// log is valid with either size. If a recovery has cut the log, the store may use values behind its
// end.
Status Log::ShrinkAbandoned(bool has_known_end) {
  Segment& segment = segments_[segments_.size() - 2];
  const uint64_t size_bytes = RoundUpToPage(segments_.back().header.previous.offset);
  if (size_bytes >= segment.size_bytes) return {};
  KEEL_ASSIGN_OR_RETURN(const bool is_linked, files_->IsLinked(segment.path));
  if (is_linked && !has_known_end) return {};
  KEEL_ASSIGN_OR_RETURN(const auto file, files_->OpenWritable(segment.path, OpenMode::kExisting));
  KEEL_RETURN_IF_ERROR(file->Truncate(size_bytes));
  segment.size_bytes = size_bytes;
  return {};
}

uint64_t Log::SizeBytes() const {
  uint64_t size_bytes = 0;
  for (const Segment& segment : segments_) size_bytes += segment.size_bytes;
  return size_bytes;
}

// ---- reading ----

Result<std::shared_ptr<const SegmentReader>> Log::ReaderOf(uint64_t sequence) {
  const auto found = std::find_if(
      segments_.begin(), segments_.end(),
      [sequence](const Segment& segment) { return segment.header.sequence == sequence; });
  KEEL_CHECK(found != segments_.end()) << "segment " << sequence << " is not part of the log";
  if (found->reader == nullptr) {
    // A long log must not keep a file open for each segment that was once read.
    for (Segment& segment : segments_) {
      if (segment.reader.use_count() == 1) segment.reader.reset();
    }
    auto reader = std::make_shared<SegmentReader>();
    reader->path = found->path;
    reader->incarnation = found->header.incarnation;
    reader->size_bytes = found->size_bytes;
    KEEL_ASSIGN_OR_RETURN(reader->file, files_->OpenReadable(found->path, AccessPattern::kRandom));
    found->reader = std::move(reader);
  }
  return found->reader;
}

Result<ReadPlan> Log::PlanRead(Index first, Index last) {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  KEEL_CHECK(first > map_.base().index && first <= last && last <= map_.last().index)
      << first.value() << ".." << last.value() << " is not in the log";
  std::vector<ReadPlan::Extent> extents;
  for (const SparseIndexEntry& point : map_.FindRange({.first = first, .last = last})) {
    if (point.is_contiguous && !extents.empty()) continue;
    if (!extents.empty()) extents.back().last = point.index.Prev();
    KEEL_ASSIGN_OR_RETURN(auto reader, ReaderOf(point.sequence));
    const uint64_t end_offset = reader->size_bytes;
    extents.push_back({.segment = std::move(reader),
                       .offset = point.offset,
                       .checksum = point.checksum,
                       .end_offset = end_offset,
                       .first = std::max(first, point.index),
                       .last = last});
  }
  return ReadPlan(std::move(extents));
}

// An extent ends before a point of the index, because a reader can begin only at such a point.
std::optional<Extent> Log::FindExtent(Index after) const {
  KEEL_CHECK(thread_.IsCurrent() && !closed_);
  const Index first = std::max(after, map_.base().index).Next();
  const Index last = map_.last().index;
  if (first > last) return std::nullopt;
  const std::vector<SparseIndexEntry> points =
      map_.FindRange({.first = first, .last = last, .count_max = kExtentPointsMax});
  const SparseIndexEntry& from = points.front();
  const auto segment = std::ranges::find(segments_, from.sequence,
                                         [](const Segment& one) { return one.header.sequence; });
  KEEL_CHECK(segment != segments_.end()) << "segment " << from.sequence << " is not in the log";
  const auto next = std::next(segment);
  Extent extent{.files = files_,
                .path = segment->path,
                .is_closed = next != segments_.end(),
                .offset = from.offset,
                .end_offset = next == segments_.end() ? tail_.offset : next->header.previous.offset,
                .chain = {segment->header.incarnation, from.checksum},
                .last = last,
                .last_of_log = last};
  const auto end = std::find_if(points.begin() + 1, points.end(), [&](const auto& point) {
    return !point.is_contiguous || point.offset - from.offset >= kExtentBytes;
  });
  if (end == points.end()) return extent;
  extent.last = end->index.Prev();
  if (end->sequence == from.sequence) extent.end_offset = end->offset;
  return extent;
}

}  // namespace keel::wal
