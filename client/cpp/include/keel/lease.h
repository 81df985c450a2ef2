// Leases: the cluster deletes keys that are attached to a lease unless a client keeps renewing the
// lease.
//
// `Leases` offers the server's operations on leases. `Lease` is a lease that this client renews in
// the background. Destroying the object revokes the lease, which deletes its keys.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/kv.h"
#include "keel/types.h"

namespace keel {

using Seconds = std::chrono::seconds;

struct GrantRequest {
  Seconds ttl{60};
  LeaseId id = {};  // none: the server chooses one
};
struct GrantResult {
  Header header;
  LeaseId id;
  Seconds ttl{0};  // granted by the server; may be more than was requested
};
struct RevokeRequest {
  LeaseId id = {};
};
struct RevokeResult {
  Header header;
};
struct RenewRequest {
  LeaseId id = {};
};
struct RenewResult {
  Header header;
  Seconds ttl{0};  // 0: the lease no longer exists
};
struct TimeToLiveRequest {
  LeaseId id = {};
  bool keys = false;
};
struct TimeToLiveResult {
  Header header;
  LeaseId id;
  Seconds left{0};  // -1: the lease does not exist
  Seconds granted{0};
  std::vector<std::string> keys;
};
struct LeaseListRequest {};
struct LeaseListResult {
  Header header;
  std::vector<LeaseId> leases;
};

class Leases {
 public:
  explicit Leases(const Kv& kv) : view_(kv.view()) {}

  KEEL_OPERATION(Result<GrantResult>, Grant, GrantRequest);
  KEEL_OPERATION(Result<RevokeResult>, Revoke, RevokeRequest);
  // Renews the lease once.
  KEEL_OPERATION(Result<RenewResult>, Renew, RenewRequest);
  KEEL_OPERATION(Result<TimeToLiveResult>, TimeToLive, TimeToLiveRequest);
  KEEL_OPERATION(Result<LeaseListResult>, List, LeaseListRequest);

 private:
  View view_;
};

struct LeaseOptions {
  // Grant() requests this time to live. For Keep() it is the shortest time after which the existing
  // lease may expire without a renewal.
  Seconds ttl{10};
  // Whether the destructor also revokes a lease that was passed to Keep().
  bool revokes = false;
};

// One thread at a time may use a Lease; it can be moved. The destructor revokes the lease and waits
// for the reply, at most a second; on the I/O thread it does not wait. If the revocation fails, the
// lease expires by itself.
class [[nodiscard]] Lease {
 public:
  // Grants a lease and starts to renew it, three times within its time to live. Returns a
  // Result<Lease>.
  template <class Token = Blocking>
  static auto Grant(const Kv& kv, LeaseOptions options = {}, Token&& token = {}) {
    const auto start = [kv, options](Done<Result<Lease>> done) {
      return StartGrant(kv, options, std::move(done));
    };
    return internal::Run<Result<Lease>>(*kv.view().core, start, std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<LeaseOptions> Token>
  static auto Grant(const Kv& kv, Token&& token) {
    return Grant(kv, {}, std::forward<Token>(token));
  }
  // Starts to renew an existing lease. Destroying the object does not revoke that lease,
  // unless `revokes` is set.
  [[nodiscard]] static Lease Keep(const Kv& kv, LeaseId id, LeaseOptions options = {});

  Lease(Lease&& other) noexcept;
  Lease& operator=(Lease&& other) noexcept;
  ~Lease();

  [[nodiscard]] LeaseId id() const;
  // Returns false once the lease is lost, or once it may have expired by this machine's monotonic
  // clock, and never returns true again. Work that needs the lease must stop then.
  [[nodiscard]] bool alive() const;
  // Calls `on_lost` once, on the I/O thread, as soon as the lease is lost, or at once if it already
  // is. NOT_FOUND: the lease expired or was revoked. DEADLINE_EXCEEDED: the client could not renew
  // the lease, for example because the network failed, and it may have expired. The client then
  // stops renewing it, since its keys may already belong to another client.
  // ErrorKind::kClusterChanged: a restored cluster has answered a renewal.
  //
  // The function does not run after the lease was destroyed or revoked: both wait until a running
  // call has returned. So the caller must not hold a mutex that the function takes. On the I/O
  // thread they do not wait, and the function itself may destroy the lease.
  void OnLost(std::function<void(const Status&)> on_lost);
  // Stops renewing, revokes the lease and waits for the reply. Returns OK if the lease no longer
  // existed.
  Status Revoke();
  template <class Token>
  auto Revoke(Token&& token) {
    const Dispatcher* const client = core();
    auto start = [lease = std::move(*this)](Done<Status> done) mutable {
      return lease.StartRevoke(std::nullopt, std::move(done));
    };
    return internal::Initiate<Status>(client, std::move(start), std::forward<Token>(token));
  }

  static Operation StartGrant(const Kv& kv, LeaseOptions options, Done<Result<Lease>> done);
  // Without a timeout, that of the Kv applies. If nothing is left to revoke, this calls `done`
  // itself.
  Operation StartRevoke(std::optional<Milliseconds> timeout, Done<Status> done);

 private:
  struct State;
  // `renewed_us`: when the lease was granted or last renewed, by the client's clock.
  // `cluster_id`: the cluster that has granted it; 0: unknown.
  Lease(const Kv& kv, LeaseId id, LeaseOptions options, uint64_t renewed_us, uint64_t cluster_id);
  Status End(std::optional<Milliseconds> timeout);
  [[nodiscard]] const Dispatcher* core() const;

  std::shared_ptr<State> state_;
};

}  // namespace keel
