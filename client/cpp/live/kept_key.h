// Keeps a key in the store for as long as this object exists: the registration of a service, or the
// report of an instance. The key has a lease, and is put again if that is lost or the key is
// deleted.
//
// Any thread may call the methods. The work runs on a thread of its own, so that a slow callback of
// the program cannot cost the lease. A Lease would not do: it gives up once it may have expired,
// although a cluster that returns from an outage extends all leases.
#pragma once

#include <atomic>
#include <functional>
#include <future>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "client/cpp/live/worker.h"
#include "keel/client.h"
#include "keel/lease.h"
#include "keel/watch.h"

namespace keel {

class KeptKey {
 public:
  // The health function chooses between these.
  struct Values {
    std::string healthy;
    std::optional<std::string> unhealthy = {};  // nothing: the key is withdrawn
    friend bool operator==(const Values&, const Values&) = default;
  };
  struct Options {
    std::function<std::string(LeaseId)> key;
    Values values;
    Seconds ttl{10};
    // Names the key in warnings: "the registration of orders".
    std::string description;
    // Whether the owner calls AwaitStart, which then returns an early failure instead of a warning.
    bool is_awaited = false;
    // Is called before each put, and every few seconds. May be empty.
    std::function<bool()> is_healthy = {};
  };

  KeptKey(const Client* client, Options options);
  KeptKey(const KeptKey&) = delete;
  KeptKey& operator=(const KeptKey&) = delete;
  ~KeptKey() { Close(); }

  // Returns a lasting failure, or OK after the first put after kStartTimeout, or at once in a known
  // outage.
  [[nodiscard]] Status AwaitStart();
  void Set(Values values);
  // Whether the key was put, and the last renewal has succeeded.
  [[nodiscard]] bool is_stored() const { return is_stored_; }
  // Revokes the lease. If the cluster does not answer within two seconds, the lease expires.
  // Then it waits for a running call of the health function.
  void Close();

 private:
  void Run();
  [[nodiscard]] std::optional<std::string> ChooseValue();
  [[nodiscard]] bool CheckHealth();
  void Withdraw();
  [[nodiscard]] Status RefreshLease();
  [[nodiscard]] Status PutIfNeeded(const std::string& value);
  void OnFailure(const Status& status);

  const Client* const client_;
  const Options options_;

  Mutex mutex_;
  Values values_ KEEL_GUARDED_BY(mutex_);
  std::atomic<bool> must_put_ = true;
  std::atomic<bool> is_stored_ = false;

  // ---- the worker's thread ----
  LeaseId lease_;
  Waiter::Clock::time_point renewal_due_;
  Revision put_revision_;
  std::string put_value_;
  std::future<bool> health_;
  bool has_warned_ = false;
  std::optional<Watcher> watcher_;

  Worker health_worker_;
  Worker worker_;
};

}  // namespace keel
