#include "kv/store/txn_keys.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "kv/read/version_iterator.h"

namespace keel::kv {

namespace {

// A count reads keys only at the ends of its range, so it pays for this many at most.
constexpr uint64_t kCountedKeysChargedMax = 1'000;
// A preview forgets the keys that it has looked up when they take this much memory.
constexpr size_t kFoundBytesMax = size_t{4} << 20;
constexpr size_t kFoundKeyOverheadBytes = 160;

}  // namespace

// Merges the keys of the engine with the newer versions in memory.
class TxnKeys::Cursor final : public KeyCursor {
 public:
  Cursor(const TxnKeys* source, const KeyRange& keys, Revision at, Direction direction)
      : source_(source),
        is_newest_(at == source->next_),
        pending_(source->pending_),
        stored_(pending_ != nullptr
                    ? pending_->key_map().Walk(keys, at, direction)
                    : source->view_->Walk(keys, source->next_.Prev(), direction, true)),
        keys_(keys),
        is_forward_(direction == Direction::kForward) {
    stored_->AllowPauses();
    if (is_newest_) FindNewer(std::nullopt);
  }

  [[nodiscard]] bool Next() override {
    while (Advance()) {
      if (pending_ != nullptr) pending_->CountPassedKeys(1);
      if (!record_.deleted && !(is_newest_ && source_->IsDeleted(key_))) return true;
      // A key that an earlier command of the batch has deleted is free, like any deleted key.
      if (record_.deleted && !is_stored_) continue;
      source_->skipped_bytes_ += PassCostBytes(key_);
      if (source_->budget_bytes_ != 0 && source_->skipped_bytes_ > source_->budget_bytes_) break;
    }
    return false;
  }
  [[nodiscard]] Status status() const override { return failure_; }
  [[nodiscard]] Result<std::string_view> value() override {
    if (is_stored_) return stored_->value();
    return record_.value;
  }

 private:
  [[nodiscard]] bool Precedes(std::string_view a, std::string_view b) const {
    return is_forward_ ? a < b : b < a;
  }

  // Returns the element of the range that follows `after`, or else the first one; null if none.
  template <class Map>
  [[nodiscard]] const typename Map::value_type* FindNext(
      const Map& map, std::optional<std::string_view> after) const {
    auto at = map.end();
    if (is_forward_) {
      at = after.has_value() ? map.upper_bound(*after) : map.lower_bound(keys_.begin);
    } else {
      if (after.has_value() || !keys_.IsOpen()) {
        at = after.has_value()  ? map.lower_bound(*after)
             : keys_.IsSingle() ? map.upper_bound(keys_.begin)
                                : map.lower_bound(keys_.end);
      }
      at = at == map.begin() ? map.end() : std::prev(at);
    }
    return at != map.end() && keys_.Contains(at->first) ? &*at : nullptr;
  }

  void FindNewer(std::optional<std::string_view> after) {
    const auto* const event =
        pending_ == nullptr ? nullptr : FindNext(pending_->SortEarlierEvents(), after);
    const auto* const put = FindNext(source_->puts_, after);
    newer_.reset();
    if (put != nullptr && (event == nullptr || !Precedes(event->first, put->first))) {
      const Result<KeyValueView> version = source_->VersionOf(*put->second);
      failure_ = version.status();
      if (version.ok()) newer_ = *version;
    } else if (event != nullptr) {
      newer_ = pending_->events()[event->second].kv;
    }
  }

  // Moves to the next key that has a version, even if that is a deletion.
  [[nodiscard]] bool Advance() {
    if (failure_.ok() && std::exchange(is_stored_used_, false)) {
      while ((has_stored_ = stored_->Next()) && stored_->is_paused()) {
        if (pending_ != nullptr) pending_->CountPassedKeys(kKeysPerPause);
      }
      if (!has_stored_) failure_ = stored_->status();
    }
    const bool has_newer = newer_.has_value();
    if (!failure_.ok() || (!has_stored_ && !has_newer)) return false;
    is_stored_used_ = has_stored_ && (!has_newer || !Precedes(newer_->key, stored_->key()));
    is_stored_ = is_stored_used_ && (!has_newer || stored_->key() != newer_->key);
    if (is_stored_) {
      key_ = stored_->key();
      mod_ = stored_->mod();
      record_ = stored_->record();
      return true;
    }
    const KeyValueView kv = *newer_;
    FindNewer(kv.key);
    key_ = kv.key;
    mod_ = kv.mod;
    record_ = {.deleted = kv.version == 0,
               .create = kv.create,
               .version = kv.version,
               .lease = kv.lease,
               .value = kv.value,
               .expires_at_ms = kv.expires_at_ms};
    return true;
  }

  const TxnKeys* const source_;
  const bool is_newest_;
  PendingWrites* const pending_;  // null in a preview
  const std::unique_ptr<KeyCursor> stored_;
  const KeyRange keys_;
  const bool is_forward_;
  std::optional<KeyValueView> newer_;  // the next version that is not in the engine
  bool has_stored_ = false;
  bool is_stored_used_ = true;  // `stored_` must move before it is read again
  bool is_stored_ = false;      // the current key comes from `stored_`
  Status failure_;
};

bool TxnKeys::MayRead(uint64_t value_bytes) const {
  if (budget_bytes_ == 0 || value_bytes <= budget_bytes_) return true;
  skipped_bytes_ += value_bytes;
  return false;
}

Result<std::optional<KeyMetadata>> TxnKeys::FindStored(std::string_view key) const {
  if (pending_ != nullptr) return pending_->FindHead(key);
  if (const auto found = found_.find(key); found != found_.end()) return found->second;
  const auto stored =
      view_->Walk({.begin = std::string(key)}, next_.Prev(), Direction::kForward, true);
  std::optional<KeyMetadata> head;
  if (stored->Next()) head = stored->record().MetadataAt(stored->mod());
  KEEL_RETURN_IF_ERROR(stored->status());
  if (found_bytes_ > kFoundBytesMax) {
    found_.clear();
    found_bytes_ = 0;
  }
  found_.emplace(key, head);
  found_bytes_ += kFoundKeyOverheadBytes + key.size();
  return head;
}

Result<KeyValueView> TxnKeys::VersionOf(const PutOp& op) const {
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> old, FindStored(op.key));
  return KeyValueView{.key = op.key,
                      .value = op.value,
                      .create = old.has_value() ? old->create : next_,
                      .mod = next_,
                      .version = old.has_value() ? old->version + 1 : 1,
                      .lease = op.lease,
                      .expires_at_ms = op.expires_at_ms};
}

Result<std::optional<KeyValue>> TxnKeys::Get(std::string_view key, Revision at, bool with_value,
                                             ReadEffort /*effort*/) const {
  std::optional<KeyValue> kv;
  if (at != next_) {
    const std::unique_ptr<KeyCursor> cursor =
        Walk({.begin = std::string(key)}, at, Direction::kForward, true);
    if (cursor->Next()) {
      with_value = with_value && MayRead(cursor->record().MetadataAt(cursor->mod()).value_bytes);
      KEEL_ASSIGN_OR_RETURN(kv, cursor->ToKeyValue(with_value));
    }
    KEEL_RETURN_IF_ERROR(cursor->status());
    return kv;
  }
  if (IsDeleted(key)) return kv;
  if (const auto put = puts_.find(key); put != puts_.end()) {
    KEEL_ASSIGN_OR_RETURN(KeyValueView version, VersionOf(*put->second));
    if (!with_value) version.value = {};
    return std::optional(CopyOf(version));
  }
  KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> head, FindStored(key));
  if (head.has_value()) kv = MetadataOf(key, *head);
  if (head.has_value() && with_value && MayRead(head->value_bytes)) {
    KEEL_ASSIGN_OR_RETURN(kv->value, ValueAt(key, head->mod));
  }
  return kv;
}

std::unique_ptr<KeyCursor> TxnKeys::Walk(const KeyRange& keys, Revision at, Direction direction,
                                         bool /*fill_cache*/) const {
  ++cursors_;
  return std::make_unique<Cursor>(this, keys, at, direction);
}

// Counts the stored keys outside the deleted ranges, and then looks up each key that has changed by
// itself. The members' blocks differ, so the price depends only on the results.
Result<CountedKeys> TxnKeys::Count(const KeyRange& keys, Revision at) const {
  if (at != next_) return CountedKeys{.rest = {keys}};
  ++cursors_;
  KeySet deleted_ranges;
  std::set<std::string> changed;
  for (const KeyRange& part : KeySet(deleted_.RemoveFrom(keys)).RemoveFrom(keys)) {
    if (part.IsSingle() || part.end == part.begin + '\0') {
      changed.insert(part.begin);
    } else {
      deleted_ranges.Add(part);
    }
  }
  for (auto put = puts_.lower_bound(keys.begin); put != puts_.end() && keys.Contains(put->first);
       ++put) {
    changed.emplace(put->first);
  }
  CountedKeys all;
  const std::vector<KeyRange> parts = deleted_ranges.RemoveFrom(keys);
  if (!parts.empty()) all.cost_bytes = (parts.size() - 1) * kSearchCostBytes;
  for (const KeyRange& part : parts) KEEL_RETURN_IF_ERROR(CountStored(part, &all));
  for (const std::string& key : changed) {
    if (all.IsInRest(key)) continue;
    all.cost_bytes += kKeyCostBytes;
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> old, FindStored(key));
    if (!IsDeleted(key)) ++all.count;
    if (old.has_value() && !deleted_ranges.Covers({.begin = key})) --all.count;
  }
  return all;
}

Status TxnKeys::CountStored(const KeyRange& keys, CountedKeys* all) const {
  uint64_t count = 0;
  if (pending_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(CountedKeys counted, view_->Count(keys, next_.Prev()));
    count = counted.count;
    std::ranges::move(counted.rest, std::back_inserter(all->rest));
  } else {
    KEEL_ASSIGN_OR_RETURN(count, pending_->key_map().Count(keys));
    for (const EventView& event : pending_->earlier_events()) {
      if (!keys.Contains(event.kv.key)) continue;
      count += (event.kind == EventKind::kPut ? 1 : 0) - (event.previous.IsNone() ? 0 : 1);
    }
    pending_->CountPassedKeys(std::min(count, kCountedKeysChargedMax));
  }
  all->count += count;
  all->cost_bytes += std::min(count, kCountedKeysChargedMax) * PassCostBytes({});
  return {};
}

void TxnKeys::PlanPut(const PutOp* op) {
  if (IsDeleted(op->key)) revived_.insert(op->key);
  puts_.insert_or_assign(op->key, op);
}

std::vector<KeyRange> TxnKeys::PlanDelete(const KeyRange& keys) {
  revived_.erase(keys.begin);  // only steps revive keys, and they delete no ranges
  std::vector<KeyRange> parts = deleted_.RemoveFrom(keys);
  deleted_.Add(keys);
  return parts;
}

Result<std::string> TxnKeys::ValueAt(std::string_view key, Revision mod) const {
  if (mod == next_) return puts_.at(key)->value;
  return pending_ != nullptr ? pending_->ValueAt(key, mod) : view_->ValueAt(key, mod);
}

}  // namespace keel::kv
