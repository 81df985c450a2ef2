// Passes wake-ups from the watch hub, which runs on the apply role, to the watch streams, which
// belong to the client thread. All wake-ups that arrive before the client thread runs are handled
// in one task.
//
// Events count towards the limit on memory only when they reach a connection, and a later task
// enforces that limit. So the dispatcher bounds what is read and encoded in between. Neither bound
// waits for a client. Nobody knows the size of a read from disk in advance, and the memory has room
// for only one large revision. So the dispatchers of all client threads read in turns.
//
// The dispatcher owns the registrations in the hub. A watcher that is being read on the pool is
// removed only after that read. The dispatcher is shared by all objects that may still refer to a
// watcher. Its methods belong to the client thread unless the comment says otherwise.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "kv/watch/watch_hub.h"
#include "server/api/call/context.h"
#include "server/api/limits/serial_tasks.h"
#include "server/api/watch/pull_order.h"
#include "server/api/watch/watch_encoder.h"

namespace keel::server_api {

// Receives the wake-ups of its watchers, such as a watch stream.
class WatchTarget {
 public:
  WatchTarget() = default;
  WatchTarget(const WatchTarget&) = delete;
  WatchTarget& operator=(const WatchTarget&) = delete;
  virtual ~WatchTarget() = default;

  // The watcher has new events. Pump() is called after all watchers that woke up together have been
  // reported.
  virtual void OnReady(int64_t watch_id) = 0;
  virtual void OnPulled(int64_t watch_id, Result<kv::Pulled> pulled) = 0;
  virtual void Pump() = 0;
  // Returns false if its connection is full. A read that has waited for the pool is then given up,
  // and OnPulled() gets no events.
  [[nodiscard]] virtual bool CheckRoom() { return true; }

 private:
  friend class WatchDispatcher;
  const std::shared_ptr<void> exists_ = std::make_shared<char>();
  bool is_queued_ = false;  // it waits for a call of Pump
};

class WatchDispatcher final : public kv::WatchListener,
                              public std::enable_shared_from_this<WatchDispatcher> {
 public:
  WatchDispatcher(ContextPtr context, std::shared_ptr<SerialTasks> turns);
  ~WatchDispatcher() override;

  [[nodiscard]] const ContextPtr& context() const { return context_; }
  [[nodiscard]] kv::WatchHub& hub() const { return context_->node().hub(); }
  [[nodiscard]] WatchEncoder& encoder() { return encoder_; }

  [[nodiscard]] kv::WatcherId Add(const kv::WatchRequest& request, WatchTarget* target,
                                  int64_t watch_id);
  // `memory` stays reserved until the watcher has left the hub.
  void Drop(kv::WatcherId watcher, std::unique_ptr<Reservation> memory = nullptr);
  // Reads the watcher's events on the pool. OnPulled() is called later.
  void PullOnPool(kv::WatcherId watcher, size_t bytes_max);
  void CountEncoded(size_t size_bytes) { turn_bytes_ += size_bytes; }
  // Runs `encode` on the pool, and then `done` on the client thread.
  void EncodeOnPool(std::function<std::vector<Payload>()> encode,
                    OnceCallback<std::vector<Payload>> done);
  void LogTooLarge(Revision revision, std::string_view reason);
  // Returns false if the targets have encoded enough for one turn. Pump() is then called later.
  [[nodiscard]] bool CheckTurn(WatchTarget* target);

  // Called by the hub, on any role, while the hub holds its lock.
  void OnReady(kv::WatcherId watcher) override;

 private:
  struct Entry {
    WatchTarget* target = nullptr;  // null: the watcher was dropped
    int64_t watch_id = 0;
    bool pulling = false;
    size_t pull_bytes_max = 0;
    std::unique_ptr<Reservation> memory = nullptr;
  };
  struct Hash {
    size_t operator()(kv::WatcherId id) const { return std::hash<uint64_t>()(id.value()); }
  };
  static constexpr uint64_t kPumpUsMax = 5'000;
  // A turn, or a batch of pulls, ends with the pull that reaches this size.
  static constexpr size_t kTurnBytes = size_t{4} << 20;
  static constexpr size_t kBatchPullsMax = 64;
  static constexpr uint64_t kBatchUs = 2'000;

  // One huge response on the pool stops no other watcher, but thousands must not queue there.
  [[nodiscard]] bool is_pool_full() const { return pool_encodings_ >= 4; }
  void Wake();
  void PumpSome();
  void PostPump();
  [[nodiscard]] bool WantsEvents(kv::WatcherId watcher);
  void PullRecent();
  void PullNextOld();
  // Pulls some watchers of the batch, at least the first one. Calls `done` on the client thread.
  using Batch = std::vector<std::pair<kv::WatcherId, size_t>>;
  using Results = std::vector<Result<kv::Pulled>>;
  void PullInTurn(Batch batch, OnceCallback<Results> done);
  void PullBatch(const Batch& batch, OnceCallback<Results> done);
  void StartPull(kv::WatcherId watcher);
  void FinishPull(kv::WatcherId watcher, Result<kv::Pulled> pulled);

  const ContextPtr context_;
  const std::shared_ptr<SerialTasks> turns_;
  WatchEncoder encoder_;
  std::unordered_map<kv::WatcherId, Entry, Hash> entries_;
  std::deque<std::pair<WatchTarget*, std::weak_ptr<void>>> to_pump_;
  bool is_pump_posted_ = false;
  size_t turn_bytes_ = 0;
  size_t pool_encodings_ = 0;
  Revision logged_too_large_;
  // One batch runs at a time. Its watchers stay at the front until they have their results.
  std::deque<kv::WatcherId> recent_pulls_;
  PullOrder<kv::WatcherId> old_pulls_;  // of old revisions; they run one at a time
  kv::WatcherId old_pull_;              // the one that runs

  Mutex mutex_;
  std::vector<kv::WatcherId> ready_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server_api
