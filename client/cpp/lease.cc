#include "keel/lease.h"

#include <algorithm>
#include <atomic>

#include "client/cpp/core/callback.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/held_lease.h"
#include "client/cpp/core/home_cluster.h"

namespace keel {

namespace {

constexpr uint64_t kRenewUsMin = 200'000;
// Before the first renewal has returned the lease's time to live, it is assumed to be no longer
// than this.
constexpr uint64_t kFirstTtlUs = 3'000'000;

}  // namespace

// Shared with the timers and with renewals that are still running.
struct Lease::State : std::enable_shared_from_this<Lease::State> {
  State(const Kv& of, LeaseId name) : kv(of), core(of.view().core), id(name) {}

  const Kv kv;
  Dispatcher* const core;
  const LeaseId id;
  const std::shared_ptr<LossCallback> on_lost = std::make_shared<LossCallback>(core);
  // ---- the owner's thread ----
  bool revokes = false;  // whether End() revokes the lease
  Dispatcher::Pin pin = core->pin();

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
    core->executor().Cancel(renewal_timer);
    core->executor().Cancel(expiry_timer);
  }

  // The owner's thread calls this.
  void End() {
    ended = true;
    core->Post([self = shared_from_this()] { self->Stop(); });
    on_lost->Close();
    pin = nullptr;
  }

  void AwaitExpiry() {
    const uint64_t now_us = core->NowUs();
    if (now_us >= certain_until_us) {
      std::string why = "the lease was not renewed in time and may have expired";
      if (!last_failure.ok()) why += "; the last failure: " + last_failure.ToString();
      return Lose(DeadlineExceeded(std::move(why)));
    }
    expiry_timer =
        core->executor().PostAfter(certain_until_us - now_us, [self = shared_from_this()] {
          // The lease may have been renewed since
          // the timer was set.
          if (!self->ended) self->AwaitExpiry();
        });
  }

  void RenewAfter(uint64_t wait_us) {
    renewal_timer = core->executor().PostAfter(wait_us, [self = shared_from_this()] {
      if (!self->ended) self->Renew();
    });
  }

  void Renew() {
    const uint64_t began_us = core->NowUs();
    Leases(kv.WithTimeout(Milliseconds(static_cast<int64_t>(PeriodUs() / 1000))))
        .StartRenew({.id = id}, [self = shared_from_this(), began_us](Result<RenewResult> answer) {
          self->OnRenewed(began_us, answer);
        });
  }

  void OnRenewed(uint64_t began_us, const Result<RenewResult>& answer) {
    if (ended || core->closing()) return;
    if (answer.ok()) {
      if (const Status changed = home.CheckLease(answer->header); !changed.ok())
        return Lose(changed);
    }
    if (answer.ok() ? answer->ttl.count() <= 0
                    : ErrorKindOf(answer.status()) == ErrorKind::kLeaseNotFound) {
      gone = true;
      return Lose(
          WithKind(NotFound("the lease has expired or was revoked"), ErrorKind::kLeaseNotFound));
    }
    if (!answer.ok()) {
      last_failure = answer.status();
      return RenewAfter(kRenewUsMin);
    }
    // Once alive() has returned false, it must never return true again.
    if (core->NowUs() < certain_until_us) {
      ttl_us = ToUs(answer->ttl);
      certain_until_us = began_us + ttl_us;
    }
    RenewAfter(PeriodUs());
  }

  void Lose(const Status& why) {
    if (ended.exchange(true)) return;
    lost = true;
    Stop();
    on_lost->Lose(why);
  }

  [[nodiscard]] uint64_t PeriodUs() const { return std::max(kRenewUsMin, ttl_us / 3); }
};

Operation Lease::StartGrant(const Kv& kv, LeaseOptions options, Done<Result<Lease>> done) {
  const uint64_t began_us = kv.view().core->NowUs();
  return Leases(kv).StartGrant(
      {.ttl = options.ttl},
      [kv, began_us, done = std::move(done)](const Result<GrantResult>& granted) mutable {
        if (!granted.ok()) return done(granted.status());
        done(Lease(kv, granted->id, {.ttl = granted->ttl, .revokes = true}, began_us,
                   granted->header.cluster_id));
      });
}

Lease Lease::Keep(const Kv& kv, LeaseId id, LeaseOptions options) {
  return {kv, id, options, kv.view().core->NowUs(), 0};
}

Lease::Lease(const Kv& kv, LeaseId id, LeaseOptions options, uint64_t renewed_us,
             uint64_t cluster_id)
    : state_(std::make_shared<State>(kv, id)) {
  state_->revokes = options.revokes;
  state_->home = HomeCluster(cluster_id);
  state_->certain_until_us = renewed_us + ToUs(options.ttl);
  state_->ttl_us = std::min(kFirstTtlUs, ToUs(options.ttl));
  state_->core->Defer([state = state_] { state->Start(); });
}

Lease::Lease(Lease&& other) noexcept = default;

Lease& Lease::operator=(Lease&& other) noexcept {
  if (this != &other) {
    (void)End(kReleaseTimeout);
    state_ = std::move(other.state_);
  }
  return *this;
}

Lease::~Lease() { (void)End(kReleaseTimeout); }

LeaseId Lease::id() const { return state_ == nullptr ? LeaseId() : state_->id; }

bool Lease::alive() const {
  if (state_ == nullptr || state_->lost || state_->core->process().IsForked()) return false;
  return state_->core->NowUs() < state_->certain_until_us;
}

void Lease::OnLost(std::function<void(const Status&)> on_lost) {
  if (state_ != nullptr) state_->on_lost->Set(std::move(on_lost));
}

Status Lease::Revoke() {
  if (state_ != nullptr) state_->revokes = true;
  return End(std::nullopt);
}

Status Lease::End(std::optional<Milliseconds> timeout) {
  if (state_ == nullptr) return {};
  if (!state_->revokes) {
    std::exchange(state_, nullptr)->End();
    return {};
  }
  return AwaitRelease(*state_->core, /*is_destructor=*/timeout.has_value(),
                      [&](Done<Status> done) { StartRevoke(timeout, std::move(done)); });
}

const Dispatcher* Lease::core() const { return state_ == nullptr ? nullptr : state_->core; }

Operation Lease::StartRevoke(std::optional<Milliseconds> timeout, Done<Status> done) {
  const std::shared_ptr<State> state = std::move(state_);
  if (state != nullptr) state->End();
  if (state == nullptr || state->gone || state->core->process().IsForked()) {
    done(state == nullptr ? Status() : state->core->process().Check());
    return {};
  }
  return Leases(timeout ? state->kv.WithTimeout(*timeout) : state->kv)
      .StartRevoke(
          {.id = state->id}, [done = std::move(done)](const Result<RevokeResult>& reply) mutable {
            done(reply.status().code() == Code::kNotFound ? Status()
                                                          : UnconfirmedRelease(reply.status()));
          });
}

}  // namespace keel
