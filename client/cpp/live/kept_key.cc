#include "client/cpp/live/kept_key.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace keel {

namespace {

constexpr Milliseconds kKeptKeyTimeout{3'000};
constexpr Milliseconds kHealthInterval{3'400};
// A lease of ten seconds outlasts this delay of its renewal.
constexpr Milliseconds kHealthTimeout{5'000};
constexpr Milliseconds kFinalRevokeTimeout{2'000};
// The pause after a failure that the cluster has answered, such as a missing permission.
constexpr Milliseconds kPauseAfterRefusal{2'000};

}  // namespace

KeptKey::KeptKey(const Client* client, Options options)
    : client_(client), options_(std::move(options)), values_(options_.values) {
  worker_.Start([this] { Run(); });
}

Status KeptKey::AwaitStart() {
  if (IsOutageKnown(*client_)) return worker_.AwaitStart(Milliseconds(0));
  const auto deadline = Waiter::Clock::now() + kStartTimeout;
  Status status = worker_.AwaitStart(kStartTimeout);
  if (status.ok() && !is_stored_ && Waiter::Clock::now() >= deadline) RememberOutage(*client_);
  return status;
}

void KeptKey::Set(Values values) {
  const MutexLock lock(&mutex_);
  if (values == values_) return;
  values_ = std::move(values);
  worker_.waiter().Wake();
}

void KeptKey::Close() {
  worker_.Stop();
  health_worker_.Stop();
}

void KeptKey::Run() {
  Waiter& waiter = worker_.waiter();
  while (!waiter.is_stopped()) {
    const std::optional<std::string> value = ChooseValue();
    if (!value.has_value()) {
      Withdraw();
      worker_.FinishStart({});
      waiter.Pause(kHealthInterval);
      continue;
    }
    Status status = RefreshLease();
    if (status.ok()) status = PutIfNeeded(*value);
    is_stored_ = status.ok();
    if (status.ok()) {
      worker_.FinishStart({});
      waiter.WaitUntil(std::min(renewal_due_, Waiter::Clock::now() + kHealthInterval));
    } else if (!waiter.is_stopped()) {
      OnFailure(status);
    }
  }
  Withdraw();
}

std::optional<std::string> KeptKey::ChooseValue() {
  // The values come first, so that a new version is never reported with the health of the old one.
  Values values;
  {
    const MutexLock lock(&mutex_);
    values = values_;
  }
  if (CheckHealth()) return std::move(values.healthy);
  return std::move(values.unhealthy);
}

// A function that hangs counts as false, and is not called again until it has returned.
bool KeptKey::CheckHealth() {
  if (!options_.is_healthy) return true;
  const auto has_returned = [this](Milliseconds timeout) {
    return health_.wait_for(timeout) == std::future_status::ready;
  };
  if (health_.valid() && !has_returned(Milliseconds(0))) return false;
  const auto answer = std::make_shared<std::promise<bool>>();
  health_ = answer->get_future();
  health_worker_.Stop();
  health_worker_.Start([this, answer] {
    bool is_healthy = false;
    CallSafely(*client_, "is_healthy", [&] { is_healthy = options_.is_healthy(); });
    answer->set_value(is_healthy);
  });
  return has_returned(kHealthTimeout) && health_.get();
}

void KeptKey::Withdraw() {
  is_stored_ = false;
  watcher_.reset();
  if (lease_.IsNone()) return;
  const Leases leases(client_->WithTimeout(kFinalRevokeTimeout));
  (void)Waiter().Call<RevokeResult>(leases, &Leases::StartRevoke,
                                    RevokeRequest{std::exchange(lease_, {})}, kFinalRevokeTimeout);
}

Status KeptKey::RefreshLease() {
  const auto now = Waiter::Clock::now();
  if (!lease_.IsNone() && now < renewal_due_) return {};
  const Leases leases(client_->WithTimeout(kKeptKeyTimeout));
  if (!lease_.IsNone()) {
    const Result<RenewResult> renewed = worker_.waiter().Call<RenewResult>(
        leases, &Leases::StartRenew, RenewRequest{lease_}, kKeptKeyTimeout);
    if (!renewed.ok() && renewed.status().code() != Code::kNotFound) return renewed.status();
    if (!renewed.ok() || renewed->ttl.count() <= 0) lease_ = {};
    // A cluster that was restored may have the lease, but not the newest value.
    if (renewed.ok() && renewed->header.revision < put_revision_) must_put_ = true;
  }
  if (lease_.IsNone()) {
    KEEL_ASSIGN_OR_RETURN(
        const GrantResult granted,
        worker_.waiter().Call<GrantResult>(leases, &Leases::StartGrant,
                                           GrantRequest{.ttl = options_.ttl}, kKeptKeyTimeout));
    lease_ = granted.id;
    must_put_ = true;
  }
  renewal_due_ = now + Milliseconds(options_.ttl) / 3;
  return {};
}

Status KeptKey::PutIfNeeded(const std::string& value) {
  if (!must_put_ && value == put_value_) return {};
  watcher_.reset();
  must_put_ = false;
  put_value_ = value;
  const PutRequest put(options_.key(lease_), value, {.lease = lease_});
  const Kv kv = client_->WithTimeout(kKeptKeyTimeout);
  KEEL_ASSIGN_OR_RETURN(const PutResult result,
                        worker_.waiter().Call<PutResult>(kv, &Kv::StartPut, put, kKeptKeyTimeout));
  ForgetOutage(*client_);
  put_revision_ = result.header.revision;
  const WatchRequest deletes{
      .range = KeyRange::One(put.key), .start = put_revision_.Next(), .puts = false};
  watcher_.emplace(*client_, deletes, [this](const Result<WatchBatch>& batch) {
    // A user that may only write the key keeps it without a watch.
    if (batch.status().code() == Code::kPermissionDenied) return;
    must_put_ = true;
    // After a failure of the watch, the put waits for the next renewal, so that it cannot loop.
    if (batch.ok()) worker_.waiter().Wake();
  });
  return {};
}

void KeptKey::OnFailure(const Status& status) {
  must_put_ = true;
  const ErrorKind kind = ErrorKindOf(status);
  if (kind == ErrorKind::kLeaseNotFound) lease_ = {};
  if (kind == ErrorKind::kLeaseNotFound || kind == ErrorKind::kUnavailable ||
      kind == ErrorKind::kOutcomeUnknown) {
    return worker_.waiter().Pause(kPauseAfterFailure);
  }
  const bool is_returned =
      options_.is_awaited && IsLastingFailure(status) && worker_.FinishStart(status);
  if (!is_returned && !std::exchange(has_warned_, true)) {
    Warn(client_->view(), "cannot write " + options_.description, status);
  }
  worker_.waiter().Pause(kPauseAfterRefusal);
}

}  // namespace keel
