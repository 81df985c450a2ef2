#include "wal/sparse_index.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::wal {

namespace {

constexpr auto kByIndex = [](Index index, const auto& element) { return index < element.index; };

}  // namespace

SparseIndex::SparseIndex(const Start& start) : base_(start.base), last_(start.base) {
  runs_.push_back(base_);
  // An empty log ends with the term of its base, whatever term `start.last` has.
  if (start.last.index <= base_.index) return;
  last_ = start.last;
  runs_.push_back(last_);
}

void SparseIndex::CutFrom(Index index) {
  while (!entries_.empty() && entries_.back().index >= index) entries_.pop_back();
  while (runs_.size() > 1 && runs_.back().index >= index) runs_.pop_back();
  is_contiguous_ = false;
}

void SparseIndex::Append(const Position& at, const Place& place) {
  KEEL_CHECK(at.index > base_.index && at.index <= last_.index.Next())
      << "entry " << at.index.value() << " after " << last_.index.value();
  if (KEEL_MUTANT(kWalTailKept9) && at.index < last_.index) return;
  if (at.index <= last_.index) CutFrom(at.index);
  const bool is_contiguous = is_contiguous_ && sequence_ == place.sequence;
  if (!is_contiguous || place.offset - entries_.back().offset >= kIntervalBytes) {
    entries_.push_back({at.index, place.sequence, place.offset, place.checksum, is_contiguous});
  }
  if (runs_.back().term != at.term || runs_.back().index > at.index) runs_.push_back(at);
  last_ = at;
  is_contiguous_ = true;
  sequence_ = place.sequence;
}

void SparseIndex::SetBase(const Position& base) {
  base_ = base;
  if (last_.index <= base.index) {
    last_ = base;
    runs_.assign(1, base);
    entries_.clear();
    is_contiguous_ = false;
    return;
  }
  while (runs_.size() > 1 && runs_[1].index <= base.index) runs_.pop_front();
  runs_.front().index = base.index;
  // The base may have another term than its run. A new run is inserted for the base then.
  if (runs_.front().term != base.term) {
    if (runs_.size() == 1 || runs_[1].index != base.index.Next()) {
      runs_.push_front(base);
      runs_[1].index = base.index.Next();
    } else {
      runs_.front().term = base.term;
    }
  }
  while (entries_.size() > 1 && entries_[1].index <= base.index.Next()) entries_.pop_front();
}

std::optional<Term> SparseIndex::TermAt(Index index) const {
  if (index < base_.index || index > last_.index) return std::nullopt;
  const auto after = std::upper_bound(runs_.begin(), runs_.end(), index, kByIndex);
  return after == runs_.begin() ? base_.term : std::prev(after)->term;
}

std::vector<SparseIndexEntry> SparseIndex::FindRange(const Range& range) const {
  auto from = std::upper_bound(entries_.begin(), entries_.end(), range.first, kByIndex);
  KEEL_CHECK(from != entries_.begin()) << range.first.value() << " is not in the index";
  const auto to = std::upper_bound(from, entries_.end(), range.last, kByIndex);
  --from;
  const size_t count = std::min(static_cast<size_t>(to - from), range.count_max);
  return {from, from + static_cast<ptrdiff_t>(count)};
}

}  // namespace keel::wal
