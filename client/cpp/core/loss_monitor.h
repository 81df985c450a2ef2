// Tells the holder of a lock or an election that it has lost its turn.
//
// It watches the holder's key, which anybody may delete while the lease lives on. The work runs on
// the I/O thread. The owner must call Close() before the client is destroyed.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "client/cpp/core/callback.h"
#include "client/cpp/core/home_cluster.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel {

class LossMonitor : public std::enable_shared_from_this<LossMonitor> {
 public:
  explicit LossMonitor(const Kv& kv);

  void OnLost(std::function<void(const Status&)> on_lost) { on_lost_->Set(std::move(on_lost)); }
  // Starts to watch the key that the client has held at this revision of this cluster.
  void Start(std::string key, Revision held_at, HomeCluster home);
  // Reports the loss, unless that has been done. Call it on the I/O thread.
  void Lose(const Status& why);
  // Ends the watch, and waits for a running `on_lost`.
  void Close();
  [[nodiscard]] bool is_lost() const { return is_lost_; }

 private:
  void ReadAfter(Milliseconds delay);
  void OnRead(const Result<GetResult>& read);
  void LoseKey();

  const Kv kv_;
  const std::shared_ptr<LossCallback> on_lost_;
  std::string key_;
  Revision held_at_;
  HomeCluster home_;
  std::atomic<bool> is_lost_ = false;
  std::atomic<bool> is_closed_ = false;
  Mutex mutex_;
  std::unique_ptr<Watcher> watcher_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel
