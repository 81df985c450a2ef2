#include "keel/lock.h"

#include "api/v3lockpb/v3lock.pb.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/loss_monitor.h"
#include "client/cpp/core/view_call.h"

namespace keel::client {

namespace {

constexpr Method kUnlock{.path = "/v3lockpb.Lock/Unlock",
                         .retry = Retry::kOnce,
                         .retry_without_session = Retry::kIdempotent};

Route ForLocks() { return {.kind = Route::Kind::kPreferLeader}; }

Operation StartUnlock(const View& view, const std::string& key, Done<Status> done) {
  v3lockpb::UnlockRequest request;
  request.set_key(view.prefix + key);
  return StartCall<v3lockpb::UnlockResponse>(
      view, kUnlock, ForLocks(), request, std::move(done),
      [](const v3lockpb::UnlockResponse* /*response*/) { return Status(); });
}

}  // namespace

Result<Lock> Lock::Acquire(const Client* client, std::string name) {
  return Acquire(client, std::move(name), Options{});
}

Result<Lock> Lock::Acquire(const Client* client, std::string name, Options options) {
  return AwaitTurn(client, std::move(name), "", std::move(options));
}

Result<Lock> Lock::AwaitTurn(const Client* client, std::string name, std::string value,
                             Options options) {
  name = QueueName(name, client->core()->options().etcd_locks);
  auto monitor = std::make_shared<LossMonitor>(client, options.view, std::move(options.on_lost));
  KEEL_ASSIGN_OR_RETURN(HeldLease holding,
                        LeaseFor(client, options.lease, options.ttl,
                                 [monitor](const Status& why) { monitor->Lose(why); }));
  // If waiting fails, the lease that was granted here is revoked with `holding`, which also deletes
  // the key in the queue.
  Result<Turn> turn = WaitInQueue(client, options.view,
                                  {.name = name,
                                   .lease = holding.id,
                                   .keeps_lease = !options.lease.IsNone(),
                                   .value = std::move(value),
                                   .timeout = options.timeout});
  if (!turn.ok()) {
    return ExplainQueueDenial(turn.status(), View(client, options.view).prefix + name);
  }
  KEEL_RETURN_IF_ERROR(holding.CheckAlive());
  Lock lock;
  lock.client_ = client;
  lock.view_ = std::move(options.view);
  lock.key_ = std::move(turn->key);
  lock.revision_ = turn->revision;
  lock.lease_id_ = holding.id;
  lock.lease_ = std::move(holding.own);
  lock.monitor_ = std::move(monitor);
  lock.monitor_->Start(lock.key_, lock.revision_, turn->home);
  return lock;
}

Lock::Lock(Lock&& other) noexcept
    : client_(std::exchange(other.client_, nullptr)),
      view_(std::move(other.view_)),
      key_(std::move(other.key_)),
      revision_(other.revision_),
      lease_id_(other.lease_id_),
      lease_(std::move(other.lease_)),
      monitor_(std::move(other.monitor_)) {}

Lock& Lock::operator=(Lock&& other) noexcept {
  if (this != &other) {
    (void)End(kReleaseTimeout);
    client_ = std::exchange(other.client_, nullptr);
    view_ = std::move(other.view_);
    key_ = std::move(other.key_);
    revision_ = other.revision_;
    lease_id_ = other.lease_id_;
    lease_ = std::move(other.lease_);
    monitor_ = std::move(other.monitor_);
  }
  return *this;
}

Lock::~Lock() { (void)End(kReleaseTimeout); }

bool Lock::alive() const {
  return client_ != nullptr && !monitor_->is_lost() && (!lease_.has_value() || lease_->alive());
}

Status Lock::Unlock() {
  if (client_ == nullptr) return {};
  return End(client_->core()->options().timeout);
}

Status Lock::End(Milliseconds timeout) {
  const Client* const client = std::exchange(client_, nullptr);
  if (client == nullptr) return {};
  monitor_->Close();
  View view(client, WithTimeout(view_, timeout));
  const bool may_wait = !view.core->IsCurrent();
  Status status;
  if (may_wait) {
    status = internal::Await<Status>(
        *view.core, [&](Done<Status> done) { StartUnlock(view, key_, std::move(done)); });
  }
  // The caller's own lease would keep the key, and so keep all others out.
  if (!lease_.has_value()) view.timeout = Milliseconds(0);
  if (!may_wait || !status.ok()) StartUnlock(view, key_, [](const Status& /*status*/) {});
  lease_.reset();
  return UnconfirmedRelease(status);
}

}  // namespace keel::client
