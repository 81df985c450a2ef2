#include "keel/lock.h"

#include "api/v3lockpb/v3lock.pb.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/loss_monitor.h"
#include "client/cpp/core/view_call.h"

namespace keel {

namespace {

constexpr Method kUnlock{.path = "/v3lockpb.Lock/Unlock",
                         .retry = Retry::kOnce,
                         .retry_without_session = Retry::kIdempotent};

Operation SendUnlock(const View& view, const std::string& key, Done<Status> done) {
  v3lockpb::UnlockRequest request;
  request.set_key(view.prefix + key);
  return StartCall<v3lockpb::UnlockResponse>(
      view, kUnlock, {.kind = Route::Kind::kPreferLeader}, request, std::move(done),
      [](const v3lockpb::UnlockResponse* /*response*/) { return Status(); });
}

}  // namespace

class Lock::Holder {
 public:
  Holder(const Kv& kv, Turn turn)
      : kv_(kv),
        key_(std::move(turn.key)),
        lease_(std::move(turn.own_lease)),
        monitor_(std::make_shared<LossMonitor>(kv)) {
    if (lease_.has_value())
      lease_->OnLost([monitor = monitor_](const Status& why) { monitor->Lose(why); });
    monitor_->Start(key_, turn.revision, turn.home);
  }
  Holder(const Holder&) = delete;
  Holder& operator=(const Holder&) = delete;
  ~Holder() {
    if (!is_released_) (void)Release(/*is_destructor=*/true);
  }

  [[nodiscard]] const Dispatcher* core() const { return kv_.view().core; }
  [[nodiscard]] Milliseconds timeout() const { return kv_.view().timeout; }
  [[nodiscard]] LossMonitor& monitor() const { return *monitor_; }
  [[nodiscard]] bool alive() const {
    return !process().IsForked() && !monitor_->is_lost() && (!lease_ || lease_->alive());
  }

  Status Release(bool is_destructor) {
    return AwaitRelease(*kv_.view().core, is_destructor, [&](Done<Status> done) {
      StartRelease(is_destructor ? kReleaseTimeout : timeout(), std::move(done));
    });
  }

  Operation StartRelease(Milliseconds timeout, Done<Status> done) {
    is_released_ = true;
    if (process().IsForked()) {
      done(process().Check());
      return {};
    }
    monitor_->Close();
    const View view = kv_.WithTimeout(timeout).view();
    return SendUnlock(view, key_,
                      [view = view, key = key_, lease = std::move(lease_),
                       done = std::move(done)](const Status& status) mutable {
                        // The caller's own lease would keep the key, and so keep all others out.
                        if (!lease.has_value()) view.timeout = Milliseconds(0);
                        if (!status.ok()) SendUnlock(view, key, [](const Status& /*status*/) {});
                        RevokeAndThen(std::move(lease), [status, done = std::move(done)]() mutable {
                          done(UnconfirmedRelease(status));
                        });
                      });
  }

 private:
  [[nodiscard]] const HomeProcess& process() const { return kv_.view().core->process(); }

  const Kv kv_;
  const Dispatcher::Pin pin_ = kv_.view().core->pin();
  const std::string key_;
  std::optional<Lease> lease_;
  const std::shared_ptr<LossMonitor> monitor_;
  bool is_released_ = false;
};

Operation Lock::StartAcquire(const Kv& kv, const std::string& name, std::string value,
                             AcquireOptions options, Done<Result<Lock>> done) {
  const std::string queue = QueueName(name, kv.view().core->options().etcd_locks);
  return StartWaitInQueue(
      kv, {.name = queue, .value = std::move(value), .options = options},
      [kv, queue, done = std::move(done)](Result<Turn> turn) mutable {
        if (!turn.ok()) return done(ExplainQueueDenial(turn.status(), kv.view().prefix + queue));
        Lock lock;
        lock.key_ = turn->key;
        lock.revision_ = turn->revision;
        lock.lease_ = turn->lease;
        lock.holder_ = std::make_shared<Holder>(kv, std::move(*turn));
        done(std::move(lock));
      });
}

const Dispatcher* Lock::core() const { return holder_ == nullptr ? nullptr : holder_->core(); }

bool Lock::alive() const { return holder_ != nullptr && holder_->alive(); }

void Lock::OnLost(std::function<void(const Status&)> on_lost) {
  if (holder_ != nullptr) holder_->monitor().OnLost(std::move(on_lost));
}

Status Lock::Unlock() {
  const std::shared_ptr<Holder> holder = std::move(holder_);
  return holder == nullptr ? Status() : holder->Release(/*is_destructor=*/false);
}

Operation Lock::StartUnlock(Holder* holder, Done<Status> done) {
  if (holder != nullptr) return holder->StartRelease(holder->timeout(), std::move(done));
  done({});
  return {};
}

}  // namespace keel
