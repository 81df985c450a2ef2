// A distributed lock that the cluster grants to one client at a time.
//
// The lock is attached to a lease: if its holder dies, the cluster releases the lock when the lease
// expires. But a holder may also be suspended for longer than that and not notice. So change the
// data that the lock protects in transactions with `Held()` as a condition, which is true only
// while the lock is held.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "keel/kv.h"
#include "keel/lease.h"

namespace keel {

struct AcquireOptions {
  // The time to live of the lease: how long the lock or the election stays taken after its holder
  // dies.
  Seconds ttl{10};
  // How long to wait for the lock or the election; 0: as long as it takes.
  Milliseconds timeout{0};
  // If given, the lock or the election uses this lease instead of creating one, and the caller
  // keeps the lease alive. A failed call returns only once the cluster has deleted its key, so it
  // waits while the cluster is down.
  LeaseId lease = {};
};

// One thread at a time may use a Lock; it can be moved. The destructor releases the lock, and waits
// for the reply for a limited time, as ~Lease() does. A coroutine should call Unlock() with a token
// first, so that it does not block its thread.
class [[nodiscard]] Lock {
 public:
  // Waits until this client holds the lock. Returns a Result<Lock>, which is DEADLINE_EXCEEDED
  // after the timeout of the options.
  template <class Token = Blocking>
  static auto Acquire(const Kv& kv, std::string name, AcquireOptions options = {},
                      Token&& token = {}) {
    auto start = [kv, name = std::move(name), options](Done<Result<Lock>> done) {
      return StartAcquire(kv, name, "", options, std::move(done));
    };
    return internal::Run<Result<Lock>>(*kv.view().core, std::move(start),
                                       std::forward<Token>(token));
  }
  template <internal::TokenInsteadOf<AcquireOptions> Token>
  static auto Acquire(const Kv& kv, std::string name, Token&& token) {
    return Acquire(kv, std::move(name), {}, std::forward<Token>(token));
  }

  Lock(Lock&&) = default;
  Lock& operator=(Lock&&) = default;

  // The key that exists while the lock is held, without the prefix.
  [[nodiscard]] const std::string& key() const { return key_; }
  [[nodiscard]] LeaseId lease() const { return lease_; }
  // False once this client knows that the lock may be lost. Only Held() checks the lock in the
  // cluster.
  [[nodiscard]] bool alive() const;
  [[nodiscard]] Compare Held() const { return CreateRevisionOf(key_) == revision_; }
  // Calls `on_lost` by the rules of Lease::OnLost(), when the holder's key is gone or the lease
  // that was created for it is lost; another client may hold the lock by then. If the caller has
  // given a lease, only that lease reports that it could not be renewed.
  void OnLost(std::function<void(const Status&)> on_lost);

  // Releases the lock and waits for the reply. Any error has an unknown outcome, because the
  // release goes on without the caller.
  Status Unlock();
  template <class Token>
  auto Unlock(Token&& token) {
    const Dispatcher* const client = core();
    auto start = [holder = std::move(holder_)](Done<Status> done) {
      return StartUnlock(holder.get(), std::move(done));
    };
    return internal::Initiate<Status>(client, std::move(start), std::forward<Token>(token));
  }

 private:
  friend class Election;
  class Holder;

  Lock() = default;
  [[nodiscard]] const Dispatcher* core() const;
  static Operation StartAcquire(const Kv& kv, const std::string& name, std::string value,
                                AcquireOptions options, Done<Result<Lock>> done);
  static Operation StartUnlock(Holder* holder, Done<Status> done);

  std::string key_;
  Revision revision_;
  LeaseId lease_;
  // Null if this object holds no lock: it was released or moved from.
  std::shared_ptr<Holder> holder_;
};

}  // namespace keel
