#include "wal/recovery.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "wal/log_files.h"
#include "wal/record_scanner.h"
#include "wal/start_reads.h"
#include "wal/tail_scan.h"

namespace keel::wal {

namespace {

class Recovery {
 public:
  Recovery(FileSystem* files, const LogOptions& options, LogVisitor* visitor, const Position& state,
           size_t skips_max)
      : files_(files), options_(options), visitor_(visitor), state_(state), skips_max_(skips_max) {}

  Result<Recovered> Run();
  // If Run has skipped entries that the member needs, its result is of no use. Then this is the
  // number of damaged places before the first such one.
  [[nodiscard]] std::optional<size_t> harmless_skips() const { return harmless_skips_; }

 private:
  // The result of reading one segment.
  enum class Outcome { kWhole, kEndsHere, kResumes };

  void Begin();
  Result<Outcome> ReadSegment(size_t at);
  Result<Outcome> CheckEnd(size_t at, const ReadableFile& file, RecordScanner::Start* place);
  Result<std::optional<ResumePoint>> FindResumePoint(size_t at, const ReadableFile& file,
                                                     const RecordScanner::Start& place,
                                                     const TailScan& tail_scan) const;
  void SkipTo(const ResumePoint& point);
  Status ReadRecords(RecordScanner* scanner, const std::string& path);
  Status TakeRecord(const Record& record);
  [[nodiscard]] bool Fits(const Record& record) const;
  // Reports a segment that could not be read to its end although another segment follows.
  Status ReportBroken(size_t at, const ReadableFile& file);
  // Reports the end of the newest segment, which may be a torn batch.
  void ReportTail(const TailScan& tail_scan);
  // Checks segments after the newest one whose headers cannot be read.
  Status LookBehind();
  [[nodiscard]] bool IsCovered(const Position& hole) const;
  void CheckHole();
  void CloseHole();
  [[nodiscard]] std::string PathOfMissingSegment() const;
  void NoteDamage(Damage damage, const TailScan& tail_scan);
  void AddTailScan(const TailScan& tail_scan);
  [[nodiscard]] bool IsContradictedBy(const Position& base) const;
  void RaiseBase(const Position& base);
  // Makes the log an empty one that follows `base`.
  void Clear(Position base);
  void Finish();
  [[nodiscard]] Link NextLink(size_t at) const;

  FileSystem* files_;
  const LogOptions& options_;
  LogVisitor* visitor_;
  const Position state_;
  const size_t skips_max_;

  LogFiles inventory_;
  std::vector<uint64_t> chain_;
  Recovered recovered_;
  // The entries above the base up to this one were in missing segments, or before skipped records.
  // Its term may be that of the next entry.
  Position hole_;
  std::vector<Position> skipped_holes_;  // for each skip; empty if it has cost no entry
  std::optional<size_t> harmless_skips_;
  std::optional<Mark> newest_mark_;
};

Result<Recovered> Recovery::Run() {
  KEEL_ASSIGN_OR_RETURN(inventory_, ListLogFiles(files_, options_));
  chain_ = inventory_.Chain();
  recovered_.next_sequence = inventory_.next_sequence;
  if (!chain_.empty()) {
    Begin();
    for (size_t at = 0; at < chain_.size(); ++at) {
      KEEL_ASSIGN_OR_RETURN(const Outcome outcome, ReadSegment(at));
      if (outcome == Outcome::kEndsHere) break;
    }
  }
  KEEL_RETURN_IF_ERROR(LookBehind());
  CheckHole();
  Finish();
  return std::move(recovered_);
}

void Recovery::Begin() {
  const SegmentHeader& oldest = *inventory_.segments.at(chain_.front()).header;
  recovered_.report.found = true;
  recovered_.map = SparseIndex({.base = oldest.base, .last = oldest.last});
  if (oldest.previous.sequence != 0) hole_ = oldest.last;
  visitor_->OnBase(oldest.base);
}

Link Recovery::NextLink(size_t at) const {
  if (at + 1 == chain_.size()) return {};
  return inventory_.segments.at(chain_[at + 1]).header->previous;
}

Result<Recovery::Outcome> Recovery::ReadSegment(size_t at) {
  const SegmentFile& segment = inventory_.segments.at(chain_[at]);
  const Link next = NextLink(at);
  const bool is_newest = at + 1 == chain_.size();
  KEEL_ASSIGN_OR_RETURN(const auto file,
                        OpenForStart(files_, segment.path, AccessPattern::kSequential));
  RecordScanner::Start place{
      .chain = {segment.header->incarnation, segment.header->checksum},
      .end_offset = is_newest ? segment.size_bytes : std::min(next.offset, segment.size_bytes)};
  ++recovered_.report.segments;
  if (segment.header_damaged) ++recovered_.report.headers_damaged;
  // The record of this base may have come after an offset where an earlier start cut the log.
  RaiseBase(segment.header->base);
  // That start may also have dropped all entries, for a contradiction that new damage now hides.
  if (segment.header->last == recovered_.map.base()) Clear(recovered_.map.base());
  newest_mark_.reset();
  recovered_.segments.push_back(
      {.header = *segment.header, .path = segment.path, .size_bytes = segment.size_bytes});
  RecoveredSegment& read = recovered_.segments.back();
  Outcome outcome = Outcome::kResumes;
  while (outcome == Outcome::kResumes) {
    RecordScanner scanner(file.get(), place);
    KEEL_RETURN_IF_ERROR(ReadRecords(&scanner, segment.path));
    place.offset = read.end_offset = scanner.offset();
    place.chain.checksum = read.end_checksum = scanner.chain().checksum;
    if (newest_mark_) read.proven_offset = newest_mark_->durable_offset;
    KEEL_ASSIGN_OR_RETURN(outcome, CheckEnd(at, *file, &place));
  }
  return outcome;
}

// Finds out why no record can be read at `place`. If that is damage which may be skipped, it moves
// `place` behind the damage.
Result<Recovery::Outcome> Recovery::CheckEnd(size_t at, const ReadableFile& file,
                                             RecordScanner::Start* place) {
  RecoveredSegment& segment = recovered_.segments.back();
  const Link next = NextLink(at);
  const bool is_newest = at + 1 == chain_.size();
  const auto has_reached_next = [&] {
    return !is_newest && place->offset == next.offset && place->chain.checksum == next.checksum;
  };
  if (has_reached_next()) return Outcome::kWhole;
  if (is_newest && newest_mark_ && newest_mark_->kind == MarkKind::kClose) {
    recovered_.report.closed_cleanly = true;
    return Outcome::kEndsHere;
  }
  const bool may_skip =
      skipped_holes_.size() < skips_max_ && !KEEL_MUTANT(kWalDamageTakenForTail44);
  KEEL_ASSIGN_OR_RETURN(const TailScan tail_scan,
                        ScanTail(file, {.from_offset = place->offset,
                                        .sequence = segment.header.sequence,
                                        .incarnation = segment.header.incarnation,
                                        .ends_at_proof = may_skip}));
  KEEL_ASSIGN_OR_RETURN(const auto point, FindResumePoint(at, file, *place, tail_scan));
  if (may_skip && point && point->last.index >= recovered_.map.base().index) {
    SkipTo(*point);
    place->offset = segment.end_offset = segment.proven_offset = point->offset;
    place->chain.checksum = segment.end_checksum = point->checksum;
    return has_reached_next() ? Outcome::kWhole : Outcome::kResumes;
  }
  if (is_newest) {
    ReportTail(tail_scan);
  } else {
    KEEL_RETURN_IF_ERROR(ReportBroken(at, file));
  }
  return Outcome::kEndsHere;
}

// Returns nothing unless a mark or the next segment proves that the record at `place` was durable.
Result<std::optional<ResumePoint>> Recovery::FindResumePoint(size_t at, const ReadableFile& file,
                                                             const RecordScanner::Start& place,
                                                             const TailScan& tail_scan) const {
  std::optional<ResumePoint> proof = tail_scan.proof;
  if (proof && (proof->offset <= place.offset || proof->offset > place.end_offset)) proof.reset();
  if (!proof && at + 1 < chain_.size()) {
    const SegmentHeader& next = *inventory_.segments.at(chain_[at + 1]).header;
    proof = ResumePoint{
        .offset = next.previous.offset, .checksum = next.previous.checksum, .last = next.last};
  }
  if (!proof) return proof;
  KEEL_ASSIGN_OR_RETURN(
      const std::optional<ResumePoint> entry,
      FindNextEntry(file, {.offset = place.offset,
                           .chain = place.chain,
                           .end_offset = std::min(proof->offset, place.end_offset)}));
  return entry ? entry : proof;
}

void Recovery::SkipTo(const ResumePoint& point) {
  const RecoveredSegment& segment = recovered_.segments.back();
  recovered_.report.skipped.push_back({.path = segment.path, .offset = segment.end_offset});
  if (point.mark) newest_mark_ = point.mark;
  SparseIndex& map = recovered_.map;
  // Logs that end with the same index and term are equal (Raft §5.3), so no entry is missing.
  if (point.last == map.last()) {
    skipped_holes_.emplace_back();
    return map.Interrupt();
  }
  // A skipped record may have replaced any earlier entry, so none of those counts any more.
  hole_ = skipped_holes_.emplace_back(point.last);
  map = SparseIndex({.base = map.base(), .last = hole_});
  visitor_->OnCleared(map.base());
}

Status Recovery::ReadRecords(RecordScanner* scanner, const std::string& path) {
  while (true) {
    const uint64_t offset = scanner->offset();
    const uint64_t checksum = scanner->chain().checksum;
    const Result<std::optional<Record>> record = scanner->Next();
    KEEL_RETURN_IF_ERROR(record.status());
    if (!*record) return {};
    if (!Fits(**record)) {
      return DataLoss(path + ": the record at offset " + std::to_string(offset) +
                      " does not follow its predecessor. Keel never writes such a log. "
                      "Replace this member: `keelctl member replace`");
    }
    if ((*record)->type == RecordType::kEntry) {
      recovered_.map.Append({(*record)->index, (*record)->term},
                            {recovered_.segments.back().header.sequence, offset, checksum});
    }
    KEEL_RETURN_IF_ERROR(TakeRecord(**record));
  }
}

bool Recovery::Fits(const Record& record) const {
  const SparseIndex& map = recovered_.map;
  switch (record.type) {
    case RecordType::kEntry:
      return record.index > map.base().index && record.index <= map.last().index.Next();
    case RecordType::kBase:
      return record.index >= map.base().index && record.index <= map.last().index;
    case RecordType::kMark:
      return true;
  }
  return false;
}

Status Recovery::TakeRecord(const Record& record) {
  ++recovered_.report.records;
  switch (record.type) {
    case RecordType::kEntry:
      ++recovered_.report.entries;
      if (record.index <= hole_.index) hole_ = {record.index.Prev(), record.term};
      return visitor_->OnEntry({.term = record.term,
                                .index = record.index,
                                .kind = record.kind,
                                .payload = record.payload});
    case RecordType::kBase:
      recovered_.map.SetBase({record.index, record.term});
      visitor_->OnBase({record.index, record.term});
      return {};
    case RecordType::kMark:
      newest_mark_ = MarkOf(record);
      return {};
  }
  return {};
}

Status Recovery::ReportBroken(size_t at, const ReadableFile& file) {
  const uint64_t end = recovered_.segments.back().end_offset;
  const SegmentHeader& header = recovered_.segments.back().header;
  KEEL_ASSIGN_OR_RETURN(const TailScan tail_scan,
                        ScanTail(file, {.from_offset = end,
                                        .sequence = header.sequence,
                                        .incarnation = header.incarnation}));
  NoteDamage(
      {.path = recovered_.segments.back().path,
       .offset = end,
       .reason = "the record there cannot be read, although a later segment continues after it"},
      tail_scan);
  // The later segments are not part of the log any more, but they show how far the log had reached.
  for (size_t later = at + 1; later < chain_.size(); ++later) {
    const SegmentFile& segment = inventory_.segments.at(chain_[later]);
    KEEL_ASSIGN_OR_RETURN(const auto later_file,
                          OpenForStart(files_, segment.path, AccessPattern::kSequential));
    KEEL_ASSIGN_OR_RETURN(TailScan behind,
                          ScanTail(*later_file, {.from_offset = kFirstRecordOffset,
                                                 .sequence = chain_[later],
                                                 .incarnation = segment.header->incarnation}));
    if (segment.header->last.index > behind.last.index) behind.last = segment.header->last;
    if (segment.header->base.index > behind.base.index) behind.base = segment.header->base;
    AddTailScan(behind);
  }
  return {};
}

void Recovery::ReportTail(const TailScan& tail_scan) {
  RecoveryReport& report = recovered_.report;
  const RecoveredSegment& segment = recovered_.segments.back();
  const uint64_t end = segment.end_offset;
  if (tail_scan.proof && !KEEL_MUTANT(kWalDamageTakenForTail44)) {
    NoteDamage(
        {.path = segment.path,
         .offset = end,
         .reason =
             "the record there cannot be read, although a later mark proves that it was durable"},
        tail_scan);
    return;
  }
  const uint64_t batch_end =
      newest_mark_ ? newest_mark_->own_offset + newest_mark_->batch_bytes : end;
  if (batch_end > end) {
    report.torn_tail = TornTail{.path = segment.path, .offset = end, .bytes = batch_end - end};
  } else if (tail_scan.has_trace) {
    report.torn_tail = TornTail{.path = segment.path, .offset = end, .bytes = 0};
  }
}

Status Recovery::LookBehind() {
  for (const auto& [sequence, segment] : inventory_.segments) {
    if (segment.header || (!chain_.empty() && sequence < chain_.back())) continue;
    KEEL_ASSIGN_OR_RETURN(const auto file,
                          OpenForStart(files_, segment.path, AccessPattern::kSequential));
    KEEL_ASSIGN_OR_RETURN(const TailScan tail_scan, ScanTail(*file, {.sequence = sequence}));
    if (!tail_scan.proof) continue;
    NoteDamage({.path = segment.path,
                .offset = 0,
                .reason = "both copies of the segment's header are unreadable"},
               tail_scan);
  }
  return {};
}

// Returns whether the member needs no entry up to `hole`. A state that ends exactly there must have
// the same term, because it may come from a snapshot that contradicts the log.
bool Recovery::IsCovered(const Position& hole) const {
  return hole.index <= recovered_.map.base().index || hole.index < state_.index || hole == state_;
}

// Raises the base to the first position from the end of the hole on whose term is certain.
void Recovery::CloseHole() {
  const SparseIndex& map = recovered_.map;
  const Index next = hole_.index.Next();
  RaiseBase(hole_.index < state_.index && next <= map.last().index
                ? Position{next, *map.TermAt(next)}
                : hole_);
  recovered_.report.relies_on_state = true;
  if (skipped_holes_.empty()) recovered_.report.skipped.push_back({.path = PathOfMissingSegment()});
}

std::string Recovery::PathOfMissingSegment() const {
  const SegmentHeader& oldest = recovered_.segments.front().header;
  return options_.directory + "/" + SegmentName(oldest.previous.sequence);
}

// Checks that the missing front of the log was compacted or applied. If not, its entries are lost.
void Recovery::CheckHole() {
  const SparseIndex& map = recovered_.map;
  if (hole_.index <= map.base().index) return;
  if (IsCovered(hole_)) return CloseHole();
  for (size_t i = 0; i < skipped_holes_.size(); ++i) {
    if (IsCovered(skipped_holes_[i])) continue;
    harmless_skips_ = i;
    return;
  }
  const std::optional<Damage>& known = recovered_.report.damage;
  const Index last = known ? std::max(known->last, map.last().index) : map.last().index;
  NoteDamage(
      {.path = PathOfMissingSegment(),
       .reason = "the segment is missing or its header is unreadable, and entries after the log's "
                 "base were in it"},
      {});
  recovered_.report.damage->first = map.base().index.Next();
  recovered_.report.damage->last = last;
  // Entries after a gap cannot be used.
  recovered_.segments.clear();
  Clear(map.base());
}

// Reports the first damage; the scans of all damaged places determine how many entries are lost.
void Recovery::NoteDamage(Damage damage, const TailScan& tail_scan) {
  if (!recovered_.report.damage) recovered_.report.damage = std::move(damage);
  AddTailScan(tail_scan);
}

// Returns whether the entries that were read cannot follow `base`. They were then replaced by
// records that are lost. Terms inside the hole are unknown, and CheckHole deals with a base there.
bool Recovery::IsContradictedBy(const Position& base) const {
  const auto term_at = [&](Index at) { return recovered_.map.TermAt(at).value_or(base.term); };
  if (base.index > hole_.index) return term_at(base.index) != base.term;
  return base.index == hole_.index && term_at(base.index.Next()) < base.term;
}

void Recovery::RaiseBase(const Position& base) {
  if (base.index <= recovered_.map.base().index) return;
  if (IsContradictedBy(base)) return Clear(base);
  recovered_.map.SetBase(base);
  visitor_->OnBase(base);
}

void Recovery::Clear(Position base) {
  recovered_.map = SparseIndex({.base = base, .last = base});
  hole_ = {};
  visitor_->OnCleared(base);
}

void Recovery::AddTailScan(const TailScan& tail_scan) {
  RaiseBase(tail_scan.base);
  Damage& damage = *recovered_.report.damage;
  damage.first = recovered_.map.last().index.Next();
  damage.last = std::max({damage.first, damage.last, tail_scan.last.index});
}

void Recovery::Finish() {
  recovered_.report.base = recovered_.map.base();
  recovered_.report.last = recovered_.map.last();
  recovered_.spares = std::move(inventory_.spares);
  recovered_.unusable_spares = std::move(inventory_.unusable_spares);
  for (const auto& [sequence, segment] : inventory_.segments) {
    const bool is_used = std::any_of(
        recovered_.segments.begin(), recovered_.segments.end(),
        [sequence = sequence](const auto& used) { return used.header.sequence == sequence; });
    if (!is_used) recovered_.garbage.push_back(sequence);
  }
}

}  // namespace

std::string Damage::ToString() const {
  return path + ": damage at offset " + std::to_string(offset) + ": " + reason + ". Entries " +
         std::to_string(first.value()) + " to at least " + std::to_string(last.value()) +
         " are lost here, unless the member's state has the damaged ones. The member may start as "
         "damaged and be repaired by its peers; if the disk is failing, replace it: `keelctl "
         "member "
         "replace`";
}

std::string TornTail::ToString() const {
  std::string text = path + ": cut at offset " + std::to_string(offset) +
                     ": the last batch is incomplete and was never proven durable";
  if (bytes != 0) text += ", " + std::to_string(bytes) + " bytes of it were dropped";
  return text;
}

StateFit Recovered::Fit(const Position& state) const {
  if (state.index < report.base.index) {
    return KEEL_MUTANT(kWalGapIgnored38) ? StateFit::kFits : StateFit::kGap;
  }
  return map.TermAt(state.index) == state.term ? StateFit::kFits : StateFit::kLogBehind;
}

// Only the end of the log shows whether skipped entries are needed. If they are, the log is read
// again, and ends before them.
Result<Recovered> Recover(FileSystem* files, const LogOptions& options, LogVisitor* visitor,
                          const Position& state) {
  for (size_t skips_max = SIZE_MAX;;) {
    Recovery recovery(files, options, visitor, state, skips_max);
    Result<Recovered> recovered = recovery.Run();
    if (!recovered.ok() || !recovery.harmless_skips()) return recovered;
    skips_max = *recovery.harmless_skips();
    visitor->OnCleared({});
  }
}

Status MakeDurable(FileSystem* files, const RecoveredSegment& newest) {
  std::string bytes(newest.end_offset - std::min(newest.proven_offset, newest.end_offset), '\0');
  const uint64_t offset = newest.end_offset - bytes.size();
  KEEL_ASSIGN_OR_RETURN(const auto found,
                        files->OpenReadable(newest.path, AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const size_t count, found->ReadAt(offset, bytes));
  if (count != bytes.size()) {
    return DataLoss(
        newest.path +
        " became shorter after it was read: make sure that no other process uses the directory");
  }
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenWritable(newest.path, OpenMode::kExisting));
  const std::string_view piece = bytes;
  if (!bytes.empty()) KEEL_RETURN_IF_ERROR(file->WriteAt(offset, {&piece, 1}));
  return file->Sync();
}

}  // namespace keel::wal
