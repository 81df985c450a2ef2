// States what holds between the fields of a log after every call, also after one that a full disk
// has refused. Only tests call these functions; see "Invariants" in docs/design/testing.md.
#include <algorithm>
#include <iterator>

#include "base/check.h"
#include "wal/log.h"

namespace keel::wal {

void Log::CheckInvariants() const {
  KEEL_CHECK(thread_.IsCurrent());
  // A final failure may have stopped any change halfway.
  if (has_failed()) return;
  map_.CheckInvariants();

  // A recovery follows the links back from the newest segment, and drops every file that it does
  // not reach. So each header names its predecessor, and an end that lies within that file.
  KEEL_CHECK(!segments_.empty());
  for (size_t i = 1; i < segments_.size(); ++i) {
    const Segment& previous = segments_[i - 1];
    const SegmentHeader& header = segments_[i].header;
    KEEL_CHECK(header.sequence > previous.header.sequence);
    KEEL_CHECK(header.previous.sequence == previous.header.sequence);
    KEEL_CHECK(header.previous.offset <= previous.size_bytes);
    KEEL_CHECK(header.base.index >= previous.header.base.index);
  }

  // Records go to the newest segment, and everything before the next one is synced. The mark of
  // the next batch says so, and a recovery relies on it to tell damage from a torn tail.
  const Segment& newest = segments_.back();
  KEEL_CHECK(tail_.sequence == newest.header.sequence);
  KEEL_CHECK(tail_.chain.incarnation == newest.header.incarnation);
  KEEL_CHECK(tail_.offset >= kFirstRecordOffset && tail_.offset <= newest.size_bytes);
  KEEL_CHECK(tail_.durable_offset == tail_.offset);
  KEEL_CHECK(newest.header.base.index <= base().index);
  // With a sequence that is used twice, old records in a recycled file would pass for new ones.
  KEEL_CHECK(next_sequence_ > tail_.sequence);

  // Every entry after the base is in the written part of a segment that the log still has.
  if (base().index == last().index) return;
  auto segment = segments_.begin();
  for (const SparseIndexEntry& point :
       map_.FindRange({.first = base().index.Next(), .last = last().index})) {
    while (segment != segments_.end() && segment->header.sequence != point.sequence) ++segment;
    KEEL_CHECK(segment != segments_.end()) << "segment " << point.sequence << " is gone";
    const auto next = std::next(segment);
    const uint64_t end = next == segments_.end() ? tail_.offset : next->header.previous.offset;
    KEEL_CHECK(point.offset >= kFirstRecordOffset && point.offset < end);
  }
}

void SparseIndex::CheckInvariants() const {
  // The runs reach from the base to the last entry, so that TermAt agrees with both.
  KEEL_CHECK(!runs_.empty() && runs_.front() == base_);
  KEEL_CHECK(runs_.back().index <= last_.index && runs_.back().term == last_.term);
  KEEL_CHECK(std::ranges::adjacent_find(runs_, [](const Position& run, const Position& next) {
               return next.index <= run.index || next.term < run.term;
             }) == runs_.end());

  // A reader can find every entry of the log, and none that was replaced.
  if (base_.index < last_.index) {
    KEEL_CHECK(!entries_.empty() && entries_.front().index <= base_.index.Next());
  }
  KEEL_CHECK(entries_.empty() || entries_.back().index <= last_.index);

  // Later entries lie later in the files. A reader runs on only within one file.
  for (size_t i = 1; i < entries_.size(); ++i) {
    const SparseIndexEntry& previous = entries_[i - 1];
    const SparseIndexEntry& entry = entries_[i];
    const bool is_same_file = entry.sequence == previous.sequence;
    KEEL_CHECK(entry.index > previous.index);
    KEEL_CHECK(is_same_file ? entry.offset > previous.offset : entry.sequence > previous.sequence);
    KEEL_CHECK(is_same_file || !entry.is_contiguous);
  }
  // Append measures the distance of the next record from the last index entry.
  KEEL_CHECK(!is_contiguous_ || (!entries_.empty() && entries_.back().sequence == sequence_));
}

}  // namespace keel::wal
