// The rules by which leases, locks and elections give up what they hold.
#pragma once

#include <optional>
#include <utility>

#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/outcome.h"
#include "keel/lease.h"

namespace keel {

// How long a destructor waits for the reply when it revokes a lease, releases a lock or resigns.
inline constexpr Milliseconds kReleaseTimeout{1'000};

// A failed release still takes effect later, so its error must not say that nothing has happened.
[[nodiscard]] inline Status UnconfirmedRelease(const Status& status) {
  if (status.ok() || IsOutcomeUnknown(status)) return status;
  return OutcomeUnknown(status.WithContext("the release is not confirmed yet"));
}

// On the I/O thread, a release goes on in the background. So does that of a destructor if the
// program runs the event loop itself, because it may have stopped doing so.
template <class Start>
Status AwaitRelease(const Dispatcher& core, bool is_destructor, Start start) {
  if (!core.IsCurrent() && (core.options().own_thread || !is_destructor))
    return internal::Await<Status>(core, start);
  start([](const Status& /*status*/) {});
  return {};
}

// If the revocation fails, the lease expires by itself.
inline void RevokeAndThen(std::optional<Lease> lease, Task then) {
  if (!lease.has_value()) return then();
  lease->StartRevoke(kReleaseTimeout,
                     [then = std::move(then)](const Status& /*status*/) mutable { then(); });
}

}  // namespace keel
