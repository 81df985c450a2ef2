// Waits for the next change of a key or a range after a given revision.
//
// It reports only that something has changed; the caller must read the new state itself. It belongs
// to the client thread, as its owner does.
#pragma once

#include <functional>
#include <memory>

#include "server/api/watch/watch_dispatcher.h"

namespace keel::server_api {

class KeyWatcher final : public WatchTarget {
 public:
  KeyWatcher(std::shared_ptr<WatchDispatcher> dispatcher, std::function<void()> on_change)
      : dispatcher_(std::move(dispatcher)), on_change_(std::move(on_change)) {}
  ~KeyWatcher() override { Stop(); }

  // Starts to wait, or starts again. `on_change` is called once, later, and may call Await() again.
  // It must not destroy this object.
  void Await(const kv::WatchRequest& request);
  void Stop();

  // ---- WatchTarget ----
  void OnReady(int64_t watch_id) override;
  void OnPulled(int64_t watch_id, Result<kv::Pulled> pulled) override;
  void Pump() override;

 private:
  void OnPullResult(const Result<kv::Pulled>& pulled);

  const std::shared_ptr<WatchDispatcher> dispatcher_;
  const std::function<void()> on_change_;
  kv::WatcherId watcher_;
  int64_t number_ = 0;  // of the current Await(); events of an earlier one are ignored
  bool pulling_ = false;
  bool ready_ = false;
};

}  // namespace keel::server_api
