#include "kv/engine/sorted_runs.h"

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace keel::kv {

namespace {

using SortedRecords = std::span<const SortedRuns::Record>;

// Ascending keys and versions of one key form long series. After this many records from one run, a
// merge searches for the end of the series.
constexpr int kSeriesMin = 8;

SortedRecords RecordsFrom(SortedRecords records, std::string_view key) {
  return {std::ranges::lower_bound(records, key, {}, &SortedRuns::Record::key), records.end()};
}

// Its steps double, so that it reads only a few keys of a short series.
void MoveRecordsBelow(std::string_view key, SortedRecords* from,
                      std::vector<SortedRuns::Record>* to) {
  size_t step = 2;
  while (step < from->size() && (*from)[step].key < key) step *= 2;
  const SortedRecords near = from->first(std::min(step, from->size()));
  const size_t count = near.size() - RecordsFrom(near, key).size();
  to->insert(to->end(), from->begin(), from->begin() + static_cast<ptrdiff_t>(count));
  *from = from->subspan(count);
}

}  // namespace

struct SortedRuns::Run {
  std::vector<Record> records;                             // each key once
  std::vector<std::shared_ptr<const WriteBatch>> batches;  // the records point into these
  size_t size_bytes = 0;
};

SortedRuns::RunPtr SortedRuns::Sort(const WriteBatch& batch) {
  auto run = std::make_shared<Run>();
  const WriteBatch& copy = *run->batches.emplace_back(std::make_shared<const WriteBatch>(batch));
  std::vector<Record>& records = run->records;
  records.reserve(batch.count());
  copy.ForEach(
      [&](std::string_view key, std::string_view value) { records.push_back({key, value}); },
      [&](std::string_view key) { records.push_back({key, {}}); });
  // The last operation for a key wins, so it must come first.
  std::ranges::reverse(records);
  std::ranges::stable_sort(records, {}, &Record::key);
  const auto has_same_key = [](const Record& a, const Record& b) { return a.key == b.key; };
  records.erase(std::unique(records.begin(), records.end(), has_same_key), records.end());
  run->size_bytes = batch.size_bytes();
  return run;
}

SortedRuns::RunPtr SortedRuns::Merge(const Run& older, const Run& newer) {
  auto run = std::make_shared<Run>();
  run->size_bytes = older.size_bytes + newer.size_bytes;
  run->batches = older.batches;
  run->batches.insert(run->batches.end(), newer.batches.begin(), newer.batches.end());
  run->records.reserve(older.records.size() + newer.records.size());
  SortedRecords old_rest = older.records;
  SortedRecords new_rest = newer.records;
  int series = 0;  // how many records in a row came from one run; negative for the older one
  while (!old_rest.empty() && !new_rest.empty()) {
    if (series <= -kSeriesMin) MoveRecordsBelow(new_rest.front().key, &old_rest, &run->records);
    if (series >= kSeriesMin) MoveRecordsBelow(old_rest.front().key, &new_rest, &run->records);
    if (old_rest.empty() || new_rest.empty()) break;
    const int order = old_rest.front().key.compare(new_rest.front().key);
    run->records.push_back(order < 0 ? old_rest.front() : new_rest.front());
    if (order <= 0) old_rest = old_rest.subspan(1);
    if (order >= 0) new_rest = new_rest.subspan(1);
    series = order < 0 ? std::min(series, 0) - 1 : std::max(series, 0) + 1;
  }
  const SortedRecords rest = old_rest.empty() ? new_rest : old_rest;
  run->records.insert(run->records.end(), rest.begin(), rest.end());
  return run;
}

SortedRuns SortedRuns::With(const WriteBatch& batch) const {
  SortedRuns result = *this;
  RunPtr run = Sort(batch);
  // Sizes count hidden records too. Otherwise each write of one key would merge all runs.
  while (result.runs_.size() > marked_ && result.runs_.back()->size_bytes < 2 * run->size_bytes) {
    run = Merge(*result.runs_.back(), *run);
    result.runs_.pop_back();
  }
  result.runs_.push_back(std::move(run));
  return result;
}

SortedRuns SortedRuns::Marked() const {
  SortedRuns result = *this;
  result.marked_ = runs_.size();
  return result;
}

SortedRuns SortedRuns::WithoutMarked() const {
  SortedRuns result;
  result.runs_.assign(runs_.begin() + static_cast<ptrdiff_t>(marked_), runs_.end());
  return result;
}

const SortedRuns::Record* SortedRuns::Find(std::string_view key) const {
  for (auto run = runs_.rbegin(); run != runs_.rend(); ++run) {
    const SortedRecords rest = RecordsFrom((*run)->records, key);
    if (!rest.empty() && rest.front().key == key) return &rest.front();
  }
  return nullptr;
}

void SortedRuns::AddTo(WriteBatch* batch) const {
  if (runs_.empty()) return;
  RunPtr all = runs_.back();
  for (auto run = runs_.rbegin() + 1; run != runs_.rend(); ++run) all = Merge(**run, *all);
  const SortedRecords records = all->records;
  for (size_t i = records.size(); i-- > 0;) {
    const Record& record = records[i];
    record.is_deletion() ? batch->Delete(record.key) : batch->Put(record.key, record.value);
  }
}

size_t SortedRuns::size_bytes() const {
  size_t sum = 0;
  for (const RunPtr& run : runs_) sum += run->size_bytes;
  return sum;
}

namespace {

// Repeats no search whose result it knows. Once the runs have reached LevelDB, an older snapshot
// must step over all their records in each search among them, which would take quadratic time.
class GapIterator final : public EngineIterator {
 public:
  explicit GapIterator(SortedRuns::IteratorFactory iterate) : iterate_(std::move(iterate)) {}

  void Seek(std::string_view key) override {
    Use(&up_);
    const bool is_known =
        up_.IsInGap(key) &&
        (*up_.sought <= key || (down_.IsInGap(key) && *up_.sought <= *down_.sought));
    if (!is_known) up_.iterator->Seek(key);
    if (!is_known || key < *up_.sought) up_.sought = key;
  }
  void SeekBefore(std::string_view key) override {
    Use(&down_);
    if (down_.IsInGap(key) && key <= *down_.sought) return;
    down_.iterator->SeekBefore(key);
    down_.sought = key;
  }
  void Next() override {
    up_.sought.reset();
    current_->Next();
  }
  void Prev() override {
    down_.sought.reset();
    current_->Prev();
  }
  [[nodiscard]] uint64_t hidden() const override { return up_.hidden() + down_.hidden(); }
  [[nodiscard]] bool Valid() const override { return current_ != nullptr && current_->Valid(); }
  [[nodiscard]] std::string_view key() const override { return current_->key(); }
  [[nodiscard]] std::string_view value() const override { return current_->value(); }
  Status status() const override { return current_ == nullptr ? Status() : current_->status(); }

 private:
  struct Side {
    const bool is_forward;
    std::unique_ptr<EngineIterator> iterator = nullptr;
    std::optional<std::string> sought = {};  // no record lies between it and the iterator

    // Returns whether the iterator has not moved since a search, and has not yet passed the key.
    [[nodiscard]] bool IsInGap(std::string_view key) const {
      if (!sought.has_value()) return false;
      return iterator->Valid() ? (key <= iterator->key()) == is_forward : iterator->status().ok();
    }
    [[nodiscard]] uint64_t hidden() const { return iterator == nullptr ? 0 : iterator->hidden(); }
  };
  void Use(Side* side) {
    if (side->iterator == nullptr) side->iterator = iterate_();
    current_ = side->iterator.get();
  }

  const SortedRuns::IteratorFactory iterate_;
  Side up_{.is_forward = true};
  Side down_{.is_forward = false};
  EngineIterator* current_ = nullptr;
};

}  // namespace

class SortedRuns::Iterator final : public EngineIterator {
 public:
  Iterator(std::vector<RunPtr> runs, std::unique_ptr<EngineIterator> older)
      : runs_(std::move(runs)), older_(std::move(older)), rests_(runs_.size()) {}
  ~Iterator() override { records_visited += dropped_; }

  void Seek(std::string_view key) override {
    older_->Seek(key);
    Begin(key, /*is_forward=*/true);
  }
  void SeekBefore(std::string_view key) override {
    older_->SeekBefore(key);
    Begin(key, /*is_forward=*/false);
  }
  void Next() override { Step(); }
  void Prev() override { Step(); }
  [[nodiscard]] uint64_t hidden() const override { return deletions_ + older_->hidden(); }
  [[nodiscard]] bool Valid() const override { return shows_first_ || older_->Valid(); }
  [[nodiscard]] std::string_view key() const override {
    return shows_first_ ? first_->key : older_->key();
  }
  [[nodiscard]] std::string_view value() const override {
    return shows_first_ ? first_->value : older_->value();
  }
  Status status() const override { return older_->status(); }

 private:
  void Begin(std::string_view key, bool is_forward) {
    is_forward_ = is_forward;
    for (size_t i = 0; i < runs_.size(); ++i) {
      const SortedRecords all = runs_[i]->records;
      const SortedRecords higher = RecordsFrom(all, key);
      rests_[i] = is_forward ? higher : all.first(all.size() - higher.size());
    }
    FindFirst();
    Choose();
  }
  void Step() {
    if (!shows_first_ || hides_older_) StepOlder();
    if (shows_first_) DropFirst();
    Choose();
  }
  void StepOlder() { is_forward_ ? older_->Next() : older_->Prev(); }
  [[nodiscard]] const Record& FirstOf(const SortedRecords& rest) const {
    return is_forward_ ? rest.front() : rest.back();
  }
  // Returns a negative number if `a` comes first in the direction of reading.
  [[nodiscard]] int Compare(std::string_view a, std::string_view b) const {
    return is_forward_ ? a.compare(b) : b.compare(a);
  }
  void FindFirst() {
    first_ = nullptr;
    for (const SortedRecords& rest : rests_) {
      if (rest.empty() || (first_ != nullptr && Compare(first_->key, FirstOf(rest).key) < 0))
        continue;
      first_ = &FirstOf(rest);
    }
  }
  void DropFirst() {
    for (SortedRecords& rest : rests_) {
      if (rest.empty() || FirstOf(rest).key != first_->key) continue;
      rest = rest.subspan(is_forward_ ? 1 : 0, rest.size() - 1);
    }
    ++dropped_;
    FindFirst();
  }
  // Skips what is hidden or deleted, and decides which of the two sides has the next key.
  void Choose() {
    shows_first_ = false;
    while (first_ != nullptr) {
      // After a failure, the keys that come before first_ are unknown.
      if (!older_->Valid() && !older_->status().ok()) return;
      const int order = older_->Valid() ? Compare(older_->key(), first_->key) : 1;
      if (order < 0) return;
      hides_older_ = order == 0;
      shows_first_ = !first_->is_deletion();
      if (shows_first_) return;
      if (hides_older_) StepOlder();
      ++deletions_;
      DropFirst();
    }
  }

  const std::vector<RunPtr> runs_;
  const std::unique_ptr<EngineIterator> older_;
  std::vector<SortedRecords> rests_;  // the unread records of each run
  const Record* first_ = nullptr;     // the newest record of the next key in rests_
  bool shows_first_ = false;
  // older_ is at the key of first_. It moves on only if the reader does, because that step passes
  // all overwritten versions of the key, and most reads end at a record that they do not want.
  bool hides_older_ = false;
  bool is_forward_ = true;
  uint64_t dropped_ = 0;    // the records of the runs that it has passed
  uint64_t deletions_ = 0;  // among them
};

std::unique_ptr<EngineIterator> SortedRuns::Over(IteratorFactory iterate_older) const {
  if (runs_.empty()) return iterate_older();
  return std::make_unique<Iterator>(runs_, std::make_unique<GapIterator>(std::move(iterate_older)));
}

}  // namespace keel::kv
