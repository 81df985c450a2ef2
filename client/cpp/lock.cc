#include "keel/lock.h"

#include "api/v3lockpb/v3lock.pb.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/lock_queue.h"
#include "client/cpp/core/view_call.h"

namespace keel::client {

namespace {

// The session keeps a late copy from deleting the key of a later request with the same lease.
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
  KEEL_ASSIGN_OR_RETURN(HeldLease holding,
                        LeaseFor(client, options.lease, options.ttl, std::move(options.on_lost)));
  // If waiting fails, the lease that was granted here is revoked with `holding`, which also deletes
  // the key in the queue.
  KEEL_ASSIGN_OR_RETURN(Turn turn, WaitInQueue(client, options.view,
                                               {.name = std::move(name),
                                                .lease = holding.id,
                                                .keeps_lease = !options.lease.IsNone(),
                                                .timeout = options.timeout}));
  KEEL_RETURN_IF_ERROR(holding.CheckAlive());
  Lock lock;
  lock.client_ = client;
  lock.view_ = std::move(options.view);
  lock.key_ = std::move(turn.key);
  lock.revision_ = turn.revision;
  lock.lease_id_ = holding.id;
  lock.lease_ = std::move(holding.own);
  return lock;
}

Lock::Lock(Lock&& other) noexcept
    : client_(std::exchange(other.client_, nullptr)),
      view_(std::move(other.view_)),
      key_(std::move(other.key_)),
      revision_(other.revision_),
      lease_id_(other.lease_id_),
      lease_(std::move(other.lease_)) {}

Lock& Lock::operator=(Lock&& other) noexcept {
  if (this != &other) {
    (void)End(kReleaseTimeout);
    client_ = std::exchange(other.client_, nullptr);
    view_ = std::move(other.view_);
    key_ = std::move(other.key_);
    revision_ = other.revision_;
    lease_id_ = other.lease_id_;
    lease_ = std::move(other.lease_);
  }
  return *this;
}

Lock::~Lock() { (void)End(kReleaseTimeout); }

bool Lock::alive() const { return client_ != nullptr && (!lease_.has_value() || lease_->alive()); }

Status Lock::Unlock() {
  if (client_ == nullptr) return {};
  return End(client_->core()->options().timeout);
}

Status Lock::End(Milliseconds timeout) {
  const Client* const client = std::exchange(client_, nullptr);
  if (client == nullptr) return {};
  const View view(client, WithTimeout(view_, timeout));
  Status status;
  if (client->core()->IsCurrent()) {
    StartUnlock(view, key_, [](const Status& /*status*/) {});
  } else {
    status = internal::Await<Status>(
        *view.core, [&](Done<Status> done) { StartUnlock(view, key_, std::move(done)); });
  }
  lease_.reset();
  return status;
}

}  // namespace keel::client
