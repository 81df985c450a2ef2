// The part of ModelWorld that runs the store's background work between the other operations.
#include <utility>

#include "kv/snapshot/snapshot_reader.h"
#include "tests/support/kv/model_world.h"

namespace keel::kv {

namespace {

std::string TextOf(const Status& status) { return status.ok() ? "" : status.ToString(); }

}  // namespace

std::string ModelWorld::CollectSome() {
  ValueFiles* const values = world_.engine().values();
  if (values == nullptr) return {};
  ValueCollector& collector = store_->collector();
  if (!collector.is_running()) {
    using Effort = ValueCollector::Effort;
    if (crashes_.OneIn(3)) store_->CloseValueFiles();
    const Status begun = collector.Begin(crashes_.OneIn(2) ? Effort::kThorough : Effort::kOrdinary);
    if (!begun.ok()) return begun.ToString();
  }
  if (const Status stepped = collector.Step(1 + crashes_.Below(200)); !stepped.ok()) {
    return stepped.ToString();
  }
  store_->RenewView();
  while (values->CanDelete()) {
    if (const Status deleted = values->DeleteRetired(); !deleted.ok()) return deleted.ToString();
  }
  return {};
}

// A view must keep its data, whatever is compacted and collected later.
std::string ModelWorld::CheckOldView() {
  const RangeRequest all{.keys = {.begin = std::string(1, '\0'), .end = std::string(1, '\0')}};
  if (old_view_ == nullptr) {
    old_view_ = store_->view();
    old_range_ = model_.Range(all);
    return {};
  }
  const auto view = std::exchange(old_view_, nullptr);
  const auto range = view->Range(all);
  if (!range.ok()) return "an old view: " + range.status().ToString();
  if (*range != old_range_) return "an old view has changed";
  RangeRequest descending = all;
  descending.sort_order = SortOrder::kDescend;
  const auto reversed = view->Range(descending);
  if (!reversed.ok() || reversed->kvs != std::vector(range->kvs.rbegin(), range->kvs.rend())) {
    return "an old view has changed in descending order";
  }
  for (const KeyValue& kv : old_range_.kvs) {
    const auto found = view->Get(kv.key, view->revision());
    if (!found.ok() || *found != kv) return "a key of an old view has changed";
  }
  const auto counted = view->Range({.keys = all.keys, .count_only = true});
  if (!counted.ok() || counted->count != old_range_.count) return "an old view's count is wrong";
  return ReadSnapshot(view);
}

// A snapshot has every value of the history.
std::string ModelWorld::ReadSnapshot(const std::shared_ptr<const ReadView>& view) {
  SnapshotReader reader(view, {.chunk_bytes = 4096});
  while (true) {
    const Result<std::string> chunk = reader.Next();
    if (!chunk.ok() || chunk->empty()) return TextOf(chunk.status());
  }
}

std::string ModelWorld::CheckCount() {
  const auto view = store_->view();
  const RangeRequest request{
      .keys = random_.NextKeys(), .revision = random_.NextRevision(hints()), .count_only = true};
  const RangeResult expected = model_.Range(request);
  if (expected.error != KvError::kNone) return {};
  const auto count = view->Range(request);
  if (!count.ok()) return count.status().ToString();
  if (count->count == expected.count) return {};
  return "the count at revision " + std::to_string(request.revision.value()) + " is " +
         std::to_string(count->count) + ", the model says " + std::to_string(expected.count);
}

}  // namespace keel::kv
