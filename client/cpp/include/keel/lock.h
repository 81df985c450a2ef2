// A distributed lock that the cluster grants to one client at a time.
//
// The lock is attached to a lease: if its holder dies, the cluster releases the lock when the lease
// expires. But a holder may also be suspended for longer than that and not notice. So change the
// data that the lock protects in transactions with `Held()` as a condition, which is true only
// while the lock is held.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "keel/acquire_options.h"
#include "keel/client.h"
#include "keel/lease.h"
#include "keel/txn.h"
#include "keel/types.h"

namespace keel::client {

class LossMonitor;

class Lock {
 public:
  using Options = AcquireOptions;

  // Waits until this client holds the lock; returns DEADLINE_EXCEEDED after the timeout.
  [[nodiscard]] static Result<Lock> Acquire(const Client* client, std::string name,
                                            Options options);
  [[nodiscard]] static Result<Lock> Acquire(const Client* client, std::string name);

  Lock(Lock&& other) noexcept;
  Lock& operator=(Lock&& other) noexcept;
  // Releases the lock, and waits for the reply for a limited time, as ~Lease() does.
  ~Lock();

  // The key that exists while the lock is held, without the prefix.
  [[nodiscard]] const std::string& key() const { return key_; }
  [[nodiscard]] LeaseId lease() const { return lease_id_; }
  // False once this client knows that the lock may be lost. Only Held() checks the lock in the
  // cluster.
  [[nodiscard]] bool alive() const;
  [[nodiscard]] Compare Held() const { return CreateRevisionOf(key_) == revision_; }
  // Releases the lock and waits for the reply. Any error has an unknown outcome, because the
  // release goes on without the caller.
  Status Unlock();

 private:
  friend class Election;

  Lock() = default;
  static Result<Lock> AwaitTurn(const Client* client, std::string name, std::string value,
                                Options options);
  Status End(Milliseconds timeout);

  // Null if this object holds no lock: it was released or moved from.
  const Client* client_ = nullptr;
  ViewOptions view_;
  std::string key_;
  Revision revision_;
  LeaseId lease_id_;
  std::optional<Lease> lease_;
  std::shared_ptr<LossMonitor> monitor_;
};

}  // namespace keel::client
