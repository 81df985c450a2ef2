#include "server/api/watch/key_watcher.h"

#include <optional>
#include <utility>

namespace keel::server_api {

namespace {

constexpr size_t kPullBytesMax = size_t{16} << 10;

}  // namespace

void KeyWatcher::Await(const kv::WatchRequest& request) {
  Stop();
  watcher_ = dispatcher_->Add(request, this, ++number_);
  // The change may have happened already. As always, the check runs as a later task.
  dispatcher_->OnReady(watcher_);
}

void KeyWatcher::Stop() {
  if (!watcher_.IsNone()) dispatcher_->Drop(watcher_);
  watcher_ = kv::WatcherId();
  pulling_ = false;
  ready_ = false;
}

void KeyWatcher::OnReady(int64_t watch_id) { ready_ |= watch_id == number_; }

void KeyWatcher::Pump() {
  while (ready_ && !pulling_ && !watcher_.IsNone()) {
    ready_ = false;
    std::optional<kv::Pulled> pulled =
        dispatcher_->hub().PullFromMemory(watcher_, *dispatcher_->context()->view(), kPullBytesMax);
    if (!pulled.has_value()) {
      pulling_ = true;
      return dispatcher_->PullOnPool(watcher_, kPullBytesMax);
    }
    OnPullResult(std::move(*pulled));
  }
}

void KeyWatcher::OnPulled(int64_t watch_id, Result<kv::Pulled> pulled) {
  if (watch_id != number_ || watcher_.IsNone()) return;
  pulling_ = false;
  OnPullResult(pulled);
}

void KeyWatcher::OnPullResult(const Result<kv::Pulled>& pulled) {
  // If the disk has failed, the caller sees the error when it reads the key.
  const bool changed = !pulled.ok() || !pulled->revisions.empty() || pulled->compacted.has_value();
  if (!changed) {
    ready_ = !pulled->synced;
    return;
  }
  Stop();
  on_change_();
}

}  // namespace keel::server_api
