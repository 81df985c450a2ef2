#include "keel/config_snapshot.h"

#include <algorithm>
#include <deque>
#include <set>
#include <vector>

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"
#include "keel/pages.h"
#include "keel/watch.h"

namespace keel::client {

struct ConfigSnapshot::State {
  [[nodiscard]] bool IsListed(const std::string& key) const {
    return std::any_of(prefixes.begin(), prefixes.end(),
                       [&](const std::string& prefix) { return key.starts_with(prefix); });
  }

  Status Read(const KeyRange& range) {
    constexpr uint64_t kPageKeys = 500;
    Pages pages = Kv(client).List({.range = range, .revision = revision}, kPageKeys);
    for (const KeyValue& kv : pages) values[kv.key] = kv.value;
    if (status.ok()) status = pages.status();
    KEEL_RETURN_IF_ERROR(pages.status());
    revision = pages.revision();
    unwatched.push_back(range);
    return {};
  }

  const Client* client = nullptr;
  Revision revision;
  Status status;
  std::map<std::string, std::string> values;
  // The keys and prefixes that have been read.
  std::set<std::string> keys;
  std::vector<std::string> prefixes;
  std::vector<KeyRange> unwatched;

  Mutex mutex;
  ConditionVariable wake;
  bool has_changed KEEL_GUARDED_BY(mutex) = false;
  // The watchers are destroyed first, because their callbacks use the members above.
  std::deque<Watcher> watchers;
};

ConfigSnapshot::ConfigSnapshot(const Client* client) : state_(std::make_unique<State>()) {
  state_->client = client;
}
ConfigSnapshot::~ConfigSnapshot() = default;

Revision ConfigSnapshot::revision() const { return state_->revision; }
Status ConfigSnapshot::status() const { return state_->status; }

Result<std::optional<std::string>> ConfigSnapshot::Get(const std::string& key) {
  // No key is empty, and a server would refuse the request.
  if (!key.empty() && !state_->keys.contains(key) && !state_->IsListed(key)) {
    KEEL_RETURN_IF_ERROR(state_->Read(KeyRange::One(key)));
    state_->keys.insert(key);
  }
  const auto found = state_->values.find(key);
  return found == state_->values.end() ? std::nullopt : std::optional(found->second);
}

Result<std::map<std::string, std::string>> ConfigSnapshot::List(const std::string& prefix) {
  if (!state_->IsListed(prefix)) {
    KEEL_RETURN_IF_ERROR(state_->Read(KeyRange::Prefix(prefix)));
    state_->prefixes.push_back(prefix);
  }
  std::map<std::string, std::string> listed;
  for (auto at = state_->values.lower_bound(prefix);
       at != state_->values.end() && at->first.starts_with(prefix); ++at) {
    listed.emplace_hint(listed.end(), at->first.substr(prefix.size()), at->second);
  }
  return listed;
}

bool ConfigSnapshot::WaitForChange(Milliseconds timeout) {
  State& state = *state_;
  const auto on_batch = [&state](const Result<WatchBatch>& batch) {
    if (batch.ok() && batch->events.empty()) return;
    const MutexLock lock(&state.mutex);
    state.has_changed = true;
    state.wake.NotifyOne();
  };
  for (const KeyRange& range : state.unwatched) {
    state.watchers.emplace_back(state.client,
                                WatchRequest{.range = range, .start = state.revision.Next()},
                                ViewOptions(), on_batch);
  }
  state.unwatched.clear();
  const MutexLock lock(&state.mutex);
  const auto deadline = ConditionVariable::After(ClampDuration(timeout));
  while (!state.has_changed && state.wake.WaitUntil(&state.mutex, deadline)) continue;
  return state.has_changed || !state.status.ok();
}

}  // namespace keel::client
