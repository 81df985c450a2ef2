#include "client/cpp/live/snapshot.h"

#include <algorithm>

#include "client/cpp/live/worker.h"

namespace keel {

std::map<std::string, std::string> EntriesUnder(const std::map<std::string, std::string>& entries,
                                                const std::string& prefix) {
  std::map<std::string, std::string> found;
  for (auto at = entries.lower_bound(prefix); at != entries.end() && at->first.starts_with(prefix);
       ++at) {
    found.emplace_hint(found.end(), at->first.substr(prefix.size()), at->second);
  }
  return found;
}

bool Snapshot::IsListed(const std::string& key) const {
  return std::any_of(prefixes_.begin(), prefixes_.end(),
                     [&](const std::string& prefix) { return key.starts_with(prefix); });
}

Status Snapshot::Read(const KeyRange& range) {
  constexpr uint64_t kPageKeys = 500;
  KEEL_RETURN_IF_ERROR(internal::CheckMayWait(*kv_.view().core));
  GetRequest request(range, {.limit = kPageKeys, .revision = revision_});
  while (true) {
    KEEL_ASSIGN_OR_RETURN(
        GetResult page, waiter_->Call<GetResult>(kv_, &Kv::StartGet, request, kv_.view().timeout));
    if (request.revision.IsNone()) request.revision = page.header.revision;
    cluster_id_ = page.header.cluster_id;
    for (KeyValue& kv : page.kvs) values_[kv.key] = std::move(kv.value);
    if (!page.more || page.kvs.empty()) break;
    request.range.begin = page.kvs.back().key + '\0';
  }
  ForgetOutage(kv_);
  revision_ = request.revision;
  unwatched_.push_back(range);
  return {};
}

Result<std::optional<std::string>> Snapshot::Get(const std::string& key) {
  filters_.erase(key);
  // No key is empty, and a server would refuse the request.
  if (!key.empty() && !keys_.contains(key) && !IsListed(key)) {
    KEEL_RETURN_IF_ERROR(Read(KeyRange::One(key)));
    keys_.insert(key);
  }
  const auto found = values_.find(key);
  return found == values_.end() ? std::nullopt : std::optional(found->second);
}

Result<std::map<std::string, std::string>> Snapshot::List(const std::string& prefix) {
  if (!IsListed(prefix)) {
    KEEL_RETURN_IF_ERROR(Read(KeyRange::Prefix(prefix)));
    prefixes_.push_back(prefix);
  }
  return EntriesUnder(values_, prefix);
}

void Snapshot::OnBatch(const Result<WatchBatch>& batch, bool is_filtered) {
  if (batch.ok() && batch->events.empty()) return;
  if (batch.ok() && is_filtered) {
    const KeyValue& newest = batch->events.back().kv;
    const MutexLock lock(&mutex_);
    unfiltered_[newest.key] = newest.value;
  } else {
    if (!batch.ok()) has_lost_watch_ = true;
    has_changed_ = true;
  }
  waiter_->Wake();
}

bool Snapshot::HasChanged() {
  std::map<std::string, std::string> values;
  {
    const MutexLock lock(&mutex_);
    values.swap(unfiltered_);
  }
  for (const auto& [key, value] : values) {
    const auto filter = filters_.find(key);
    if (filter == filters_.end() || filter->second(value)) has_changed_ = true;
  }
  return has_changed_;
}

bool Snapshot::WaitForChange(Waiter::Clock::time_point deadline) {
  for (const KeyRange& range : std::exchange(unwatched_, {})) {
    const bool is_filtered = range.IsOne() && filters_.contains(range.begin);
    watchers_.emplace_back(
        kv_, WatchRequest{.range = range, .start = revision_.Next()},
        [this, is_filtered](const Result<WatchBatch>& batch) { OnBatch(batch, is_filtered); });
  }
  // A stream of changes that do not matter must not keep the caller past the deadline or a stop.
  while (!HasChanged() && Waiter::Clock::now() < deadline && !waiter_->is_stopped()) {
    waiter_->WaitUntil(deadline);
  }
  return has_changed_;
}

}  // namespace keel
