#include "keel/lease.h"

#include <algorithm>
#include <atomic>

#include "client/cpp/core/callback.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/home_cluster.h"

namespace keel::client {

namespace {

constexpr Milliseconds kRevokeTimeout{1'000};
constexpr uint64_t kRenewUsMin = 200'000;
// Before the first renewal has returned the lease's time to live, it is assumed to be no longer
// than this.
constexpr uint64_t kFirstTtlUs = 3'000'000;

ViewOptions AdaptiveTimeout(Milliseconds timeout) { return {.timeout = timeout}; }

}  // namespace

// Shared with the timers and with renewals that are still running.
struct Lease::State : std::enable_shared_from_this<Lease::State> {
  State(const Client* of, LeaseId name, std::function<void(const Status&)> callback)
      : client(of), id(name), on_lost(of->core(), std::move(callback)) {}

  const Client* const client;
  const LeaseId id;
  Callback<const Status&> on_lost;
  bool revokes = false;  // whether End() revokes the lease; used only by the owner's thread

  // ---- any thread ----
  std::atomic<bool> ended = false;  // once set, no further renewal or callback starts
  std::atomic<bool> lost = false;
  // The server has confirmed that the lease no longer exists.
  std::atomic<bool> gone = false;
  // Before this time, by the monotonic clock, the lease cannot expire.
  std::atomic<uint64_t> certain_until_us = 0;

  // ---- the executor ----
  HomeCluster home;
  uint64_t ttl_us = kFirstTtlUs;
  TimerId renewal_timer;
  TimerId expiry_timer;
  Status last_failure;

  void Start() {
    if (ended) return;
    AwaitExpiry();
    Renew();
  }

  void Stop() {
    client->core()->executor().Cancel(renewal_timer);
    client->core()->executor().Cancel(expiry_timer);
  }

  void AwaitExpiry() {
    const uint64_t now_us = client->core()->NowUs();
    if (now_us >= certain_until_us) {
      std::string why = "the lease was not renewed in time and may have expired";
      if (!last_failure.ok()) why += "; the last failure: " + last_failure.ToString();
      return Lose(DeadlineExceeded(std::move(why)));
    }
    expiry_timer = client->core()->executor().PostAfter(certain_until_us - now_us,
                                                        [self = shared_from_this()] {
                                                          // The lease may have been renewed since
                                                          // the timer was set.
                                                          if (!self->ended) self->AwaitExpiry();
                                                        });
  }

  void RenewAfter(uint64_t wait_us) {
    renewal_timer = client->core()->executor().PostAfter(wait_us, [self = shared_from_this()] {
      if (!self->ended) self->Renew();
    });
  }

  void Renew() {
    const uint64_t began_us = client->core()->NowUs();
    Leases(client, AdaptiveTimeout(Milliseconds(static_cast<int64_t>(PeriodUs() / 1000))))
        .StartRenew({.id = id}, [self = shared_from_this(), began_us](Result<RenewResult> answer) {
          self->OnRenewed(began_us, answer);
        });
  }

  void OnRenewed(uint64_t began_us, const Result<RenewResult>& answer) {
    if (ended || client->core()->closing()) return;
    if (answer.ok()) {
      if (const Status changed = home.CheckLease(answer->header); !changed.ok())
        return Lose(changed);
    }
    if (answer.ok() ? answer->ttl.count() <= 0 : answer.status().code() == Code::kNotFound) {
      gone = true;
      return Lose(NotFound("the lease has expired or was revoked"));
    }
    if (!answer.ok()) {
      last_failure = answer.status();
      return RenewAfter(kRenewUsMin);
    }
    // Once alive() has returned false, it must never return true again.
    if (client->core()->NowUs() < certain_until_us) {
      ttl_us = ToUs(answer->ttl);
      certain_until_us = began_us + ttl_us;
    }
    RenewAfter(PeriodUs());
  }

  void Lose(const Status& why) {
    if (ended.exchange(true)) return;
    lost = true;
    Stop();
    on_lost.Call(why);
  }

  [[nodiscard]] uint64_t PeriodUs() const { return std::max(kRenewUsMin, ttl_us / 3); }
};

Lease::Lease(std::shared_ptr<State> state) : state_(std::move(state)) {}

Result<Lease> Lease::Grant(const Client* client, Options options) {
  const uint64_t began_us = client->core()->NowUs();
  KEEL_ASSIGN_OR_RETURN(const GrantResult granted, Leases(client).Grant({.ttl = options.ttl}));
  options.ttl = granted.ttl;
  options.revokes = true;
  return StartRenewing(client, granted.id, std::move(options), began_us, granted.header.cluster_id);
}

Lease Lease::Keep(const Client* client, LeaseId id, Options options) {
  return StartRenewing(client, id, std::move(options), client->core()->NowUs(), 0);
}

Lease Lease::StartRenewing(const Client* client, LeaseId id, Options options, uint64_t renewed_us,
                           uint64_t cluster_id) {
  auto state = std::make_shared<State>(client, id, std::move(options.on_lost));
  state->revokes = options.revokes;
  state->home = HomeCluster(cluster_id);
  state->certain_until_us = renewed_us + ToUs(options.ttl);
  state->ttl_us = std::min(kFirstTtlUs, ToUs(options.ttl));
  client->core()->executor().Post([state] { state->Start(); });
  return Lease(std::move(state));
}

Lease::Lease(Lease&& other) noexcept = default;

Lease& Lease::operator=(Lease&& other) noexcept {
  if (this != &other) {
    (void)End(kRevokeTimeout);
    state_ = std::move(other.state_);
  }
  return *this;
}

Lease::~Lease() { (void)End(kRevokeTimeout); }

LeaseId Lease::id() const { return state_ == nullptr ? LeaseId() : state_->id; }

bool Lease::alive() const {
  if (state_ == nullptr || state_->lost) return false;
  return state_->client->core()->NowUs() < state_->certain_until_us;
}

Status Lease::Revoke() {
  if (state_ != nullptr) state_->revokes = true;
  return End(state_ == nullptr ? kRevokeTimeout : state_->client->core()->options().timeout);
}

Status Lease::End(Milliseconds timeout) {
  if (state_ == nullptr) return {};
  const std::shared_ptr<State> state = std::move(state_);
  state->ended = true;
  state->client->core()->Post([state] { state->Stop(); });
  state->on_lost.Close();
  if (!state->revokes || state->gone) return {};
  const Leases leases(state->client, AdaptiveTimeout(timeout));
  if (state->client->core()->IsCurrent()) {
    leases.StartRevoke({.id = state->id}, [](const Result<RevokeResult>& /*answer*/) {});
    return {};
  }
  const Status status = leases.Revoke({.id = state->id}).status();
  return status.code() == Code::kNotFound ? Status() : UnconfirmedRelease(status);
}

}  // namespace keel::client
