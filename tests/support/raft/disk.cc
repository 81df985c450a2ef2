#include "tests/support/raft/disk.h"

#include <string>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::raft {

Disk::Disk(Vote vote, SnapshotMeta base, const std::vector<Entry>& entries)
    : vote_(vote), base_(std::move(base)), entries_(entries.begin(), entries.end()) {}

std::optional<Term> Disk::TermAt(Index index) const {
  if (index == base_.last.index) return base_.last.term;
  if (index < base_.last.index || index > last()) return std::nullopt;
  return At(index).term;
}

std::vector<Entry> Disk::Read(Index first, size_t size_bytes_max) const {
  std::vector<Entry> entries;
  size_t size_bytes = 0;
  for (Index i = first; i > base_.last.index && i <= last(); i = i.Next()) {
    size_bytes += CostBytes(At(i));
    if (size_bytes > size_bytes_max && !entries.empty()) break;
    entries.push_back(At(i));
  }
  return entries;
}

std::string Disk::Defect() const {
  Position before = base_.last;
  for (const Entry& entry : entries_) {
    if (entry.index != before.index.Next()) {
      return "a gap in the log before entry " + std::to_string(entry.index.value());
    }
    if (entry.term < before.term) {
      return "the term falls at entry " + std::to_string(entry.index.value());
    }
    before = {entry.index, entry.term};
  }
  return before.term > vote_.term ? "the log's last term is later than the term of the stored vote"
                                  : "";
}

InitialState Disk::Restore(Index applied, size_t cache_bytes_max) const {
  InitialState past(base_);
  for (const Entry& entry : entries_) past.Add(entry, cache_bytes_max);
  past.vote = vote_;
  past.applied = applied;
  past.damaged = is_damaged_;
  return past;
}

// ---- writing ----

void Disk::Write(const Persist& persist) {
  if (persist.vote.has_value()) vote_ = *persist.vote;
  if (persist.snapshot.has_value()) {
    persist.keeps_log ? CompactTo(*persist.snapshot) : BeginLogAfter(*persist.snapshot);
  }
  for (const Entry& entry : persist.entries) {
    KEEL_CHECK(entry.index > base_.last.index && entry.index <= last().Next())
        << "a write must start inside the log or directly after it";
    const size_t at = entry.index - base_.last.index - 1;
    if (KEEL_MUTANT(kTailNotTruncated9) && at < entries_.size()) {
      entries_[at] = entry;
      continue;
    }
    entries_.resize(at);
    entries_.push_back(entry);
  }
}

Persist Disk::CompleteNext() {
  KEEL_CHECK(HasWaiting()) << "CompleteNext needs a waiting write";
  Persist done = std::move(waiting_.front());
  waiting_.pop_front();
  Write(done);
  return done;
}

void Disk::CompactTo(const SnapshotMeta& base) {
  if (base.last.index <= base_.last.index) return;
  KEEL_CHECK(base.last.index <= last()) << "only durable entries can be compacted";
  const auto covered = static_cast<std::ptrdiff_t>(base.last.index - base_.last.index);
  entries_.erase(entries_.begin(), entries_.begin() + covered);
  base_ = base;
}

void Disk::BeginLogAfter(const SnapshotMeta& state) {
  entries_.clear();
  base_ = state;
}

// ---- faults ----

void Disk::Crash(Prng* prng, const OnDurable& on_durable) {
  const bool keeps_some = prng != nullptr && prng->Chance(1, 2);
  size_t whole = keeps_some ? prng->Below(waiting_.size() + 1) : 0;
  while (whole-- > 0) on_durable(CompleteNext());
  if (keeps_some && HasWaiting()) {
    // The crash happened in the middle of the next write.
    Persist part = std::move(waiting_.front());
    const uint64_t steps = 2 + part.entries.size();
    const uint64_t done = prng->Below(steps + 1);
    if (done < 1) part.vote.reset();
    if (done < 2) part.snapshot.reset();
    part.entries.resize(done < 2 ? 0 : done - 2);
    Write(part);
    on_durable(part);
  }
  waiting_.clear();
}

void Disk::LoseEntriesFrom(Index from, bool is_marked) {
  if (is_marked) {
    is_damaged_ = true;
  } else {
    confirmed_ = last();
  }
  if (from <= last()) entries_.resize(from - base_.last.index - 1);
}

void Disk::Wipe() {
  *this = Disk();
  is_wiped_ = true;
}

}  // namespace keel::raft
