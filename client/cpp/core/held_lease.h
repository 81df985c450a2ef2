// The lease of a Lock or an Election: a lease that was granted for it, or one that the caller has
// given.
//
// Leases, locks and elections include this header.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/outcome.h"
#include "keel/lease.h"

namespace keel::client {

// How long a destructor waits for the reply when it releases a lock or resigns.
inline constexpr Milliseconds kReleaseTimeout{1'000};

struct HeldLease {
  LeaseId id;
  std::optional<Lease> own;

  // Fails if the lease was lost while the client waited in the queue, since nothing would report
  // that loss later.
  [[nodiscard]] Status CheckAlive() const {
    if (!own.has_value() || own->alive()) return {};
    return FailedPrecondition(
        "the lease expired, or may have expired, while the client waited in the queue: try again");
  }
};

[[nodiscard]] inline Result<HeldLease> LeaseFor(const Client* client, LeaseId given, Seconds ttl,
                                                std::function<void(const Status&)> on_lost) {
  if (!given.IsNone()) return HeldLease{.id = given};
  KEEL_ASSIGN_OR_RETURN(Lease lease,
                        Lease::Grant(client, {.ttl = ttl, .on_lost = std::move(on_lost)}));
  const LeaseId id = lease.id();
  return HeldLease{.id = id, .own = std::move(lease)};
}

// A failed release still takes effect later, so its error must not say that nothing has happened.
[[nodiscard]] inline Status UnconfirmedRelease(const Status& status) {
  if (status.ok() || IsOutcomeUnknown(status)) return status;
  return OutcomeUnknown(status.WithContext("the release is not confirmed yet"));
}

[[nodiscard]] inline ViewOptions WithTimeout(ViewOptions view, Milliseconds timeout) {
  view.timeout = timeout;
  return view;
}

}  // namespace keel::client
