// The state of a watch, which connects the reader's thread to the stream on the I/O thread.
//
// The Watcher, the observer of its stream and its timers share it. `mutex_` guards the part that
// the reader's thread uses; it is never held during a callback.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/etcdserverpb/watch.pb.h"
#include "base/mutex.h"
#include "client/cpp/core/callback.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/home_cluster.h"
#include "keel/watch.h"

namespace keel {

struct Watcher::State final : public Cancellable, public std::enable_shared_from_this<State> {
 public:
  State(const View& view, WatchRequest request, OnBatch on_batch);

  // ---- any thread ----
  void Start();
  void End(const Status& status);
  // After this has returned, no callback runs, except one that made this call itself.
  void CloseCallback() {
    if (!core_->process().IsForked()) on_batch_.Close();
    pin_ = nullptr;
  }
  void RequestProgress();
  [[nodiscard]] Operation StartNext(std::optional<Milliseconds> timeout, Done<MaybeBatch> done);
  void CancelOperation() override;
  [[nodiscard]] Result<Optional<WatchBatch>> WaitNext(const Milliseconds* timeout);
  // Waits until the watch is created.
  Operation StartWait(Milliseconds timeout, Done<Status> done);

  [[nodiscard]] Status status() const;
  [[nodiscard]] Revision next() const;
  [[nodiscard]] Revision compacted() const;
  [[nodiscard]] Header end_header() const;
  [[nodiscard]] uint64_t reconnects() const;
  [[nodiscard]] Dispatcher* core() const { return core_; }

  std::atomic<bool> is_cancelled_by_owner = false;

 private:
  class Observer;

  // ---- the executor ----
  void Open();
  // Called when the stream has ended. Opens the next one, or ends the watch if that would not help.
  void OnFailure(const Status& status);
  // Ends the watch if a member says that no retry can help, and otherwise calls OnFailure.
  void OnRefusal(const Status& status);
  void OpenLater();
  [[nodiscard]] Payload CreateRequest() const;
  [[nodiscard]] net::Flow OnMessage(std::string_view message);
  // Returns false if the stream cannot be used any more.
  [[nodiscard]] bool OnResponse(etcdserverpb::WatchResponse* response);
  [[nodiscard]] bool OnCanceled(const etcdserverpb::WatchResponse& response);
  void OnStreamDone(const Status& status, bool never_sent);
  // Continues at another member, because this one is silent.
  void Move();
  void LeaveStream();
  void SendProgressRequest();
  void RepeatProgressRequest();

  [[nodiscard]] bool Deliver(WatchBatch batch);
  // Records that all events of this watch before `next` have been delivered.
  void Advance(Revision next);
  void Resume();
  [[nodiscard]] bool has_ended() const KEEL_REQUIRES(mutex_) { return !end_.ok(); }
  void EndCreationWaits() KEEL_REQUIRES(mutex_);
  [[nodiscard]] WatchBatch TakeFirst() KEEL_REQUIRES(mutex_);

  Dispatcher* const core_;
  Dispatcher::Pin pin_ = core_->pin();
  const uint64_t begun_us_;
  const std::string prefix_;
  const WatchRequest request_;
  const Route route_;
  Callback<Result<WatchBatch>> on_batch_;

  // ---- the executor ----
  HomeCluster home_{request_.cluster_id};
  Stream stream_;
  TimerId progress_timer_;
  bool is_progress_wanted_ = false;  // the user has requested progress and has no reply yet
  uint64_t generation_ = 0;  // number of the current stream; events of older ones are ignored
  // Counts of the trouble since the last event or progress notice.
  struct Setbacks {
    uint32_t failures = 0;
    uint32_t refusals = 0;  // how many of these failures were not broken connections
    uint32_t moves = 0;     // how often the watch has left a silent member
    EndpointPool::Endpoint* last_at = nullptr;
  };
  Setbacks setbacks_;
  std::vector<Event> pieces_;  // events of a revision that is not complete yet
  Revision delivered_;
  size_t arriving_bytes_ = 0;

  // ---- any thread ----
  mutable ForkSafeMutex mutex_;
  ConditionVariable changed_;
  std::deque<std::pair<WatchBatch, size_t>> batches_ KEEL_GUARDED_BY(mutex_);  // with their sizes
  size_t bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  bool paused_ KEEL_GUARDED_BY(mutex_) = false;
  Done<MaybeBatch> waiter_ KEEL_GUARDED_BY(mutex_);
  uint64_t waiters_ KEEL_GUARDED_BY(mutex_) = 0;  // counts them, so that a timer knows its own
  struct Creation {
    bool is_done = false;
    std::vector<Operation> waits;
  };
  Creation creation_ KEEL_GUARDED_BY(mutex_);
  Status end_ KEEL_GUARDED_BY(mutex_);  // OK while the watch runs
  Revision next_ KEEL_GUARDED_BY(mutex_);
  Revision compacted_ KEEL_GUARDED_BY(mutex_);
  Header end_header_ KEEL_GUARDED_BY(mutex_);
  uint64_t streams_ KEEL_GUARDED_BY(mutex_) = 0;
};

}  // namespace keel
