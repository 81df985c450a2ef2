// The client API: all RPCs of etcd v3, served by one node.
//
// Each service has its own file. A handler runs on the client thread: it decodes the request,
// passes it to one of the parts in service_parts.h, and makes the reply of that part's result.
// No handler may block. The member creates the Services after it has opened the node. It destroys
// them after the client thread's connections, and before the node.
//
// A member with several client threads has Services for each; shared_state.h lists what they share.
// None of them may be destroyed while the client thread of another one runs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/log_event.h"
#include "net/rpc/method_table.h"
#include "server/api/call/service_options.h"
#include "server/api/limits/admission.h"
#include "server/api/limits/memory_budget.h"
#include "server/api/limits/rate_limits.h"
#include "server/node/node.h"

namespace keel::net {
class HealthService;
}

namespace keel::server_api {

struct ConsoleSources;
struct ServiceParts;
struct SlowRequestRecord;

class Services {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* client_thread = nullptr;  // runs the handlers and sends the responses
    Executor* pool = nullptr;           // for short work that may block
    // Read keys that are not cached, and begin scans; none: use the pool.
    std::vector<Executor*> readers = {};
    // Continue ranges and hashes that take more than one slice; none: use the pool.
    std::vector<Executor*> scans = {};
    // Hashes passwords; null: use the pool.
    Executor* logins = nullptr;
    // Checks the permissions for renewals of leases; null: use the pool.
    Executor* renewals = nullptr;
    // For long work with low priority, such as snapshots; null: use the pool.
    Executor* bulk = nullptr;
    // How many client threads the member has. They divide the memory for unsent replies.
    size_t client_threads = 1;
    // Writes a line to the log of the process. Called on the client thread; must not block. May be
    // null.
    std::function<void(const LogEvent& event)> log;
    // Services of the same node on another client thread, with the same options; null: there are
    // none yet.
    const Services* sibling = nullptr;
    // Gives the answer of gRPC's health service. Once true, it stays so until shortly before
    // Stop().
    std::function<bool()> is_ready = [] { return true; };
  };
  Services(const ServiceOptions& options, const Environment& environment);
  ~Services();
  Services(const Services&) = delete;
  Services& operator=(const Services&) = delete;

  // Adds all services to the table, including health and reflection. Must be called once, before
  // the table is used.
  void Register(net::MethodTable* methods);
  void RegisterConsole(ConsoleSources sources, net::MethodTable* methods);
  // See CallGate::CheckLogin().
  void CheckLogin(const net::CallContext& details, bool is_tiny, OnceCallback<Status> done);
  // See node::Node::holds_state().
  [[nodiscard]] bool holds_state() const;
  // Called on the client thread. Ends all streams with UNAVAILABLE and a message that makes clients
  // switch to another member.
  void Stop();
  // Called on the client thread when the cluster has removed this member.
  void NoteRemoval();
  // Called on the client thread.
  [[nodiscard]] const ServiceCounts& counts() const;
  // Called on the client thread.
  [[nodiscard]] const AdmissionQueue& admission(Lane lane) const;

  // ---- any thread; these include the siblings ----
  [[nodiscard]] const ServiceOptions& options() const;
  [[nodiscard]] std::shared_ptr<MemoryBudget> memory_budget() const;
  // Number of unary calls that took ServiceOptions::slow_request_ms or longer.
  [[nodiscard]] uint64_t slow_requests() const;
  [[nodiscard]] std::deque<SlowRequestRecord> recent_slow_requests() const;
  [[nodiscard]] const RateLimiter& rate_limiter() const;

 private:
  void RefreshHealth();
  // Tells the watchers of the health service when the member has become ready.
  void PollUntilReady();

  const std::shared_ptr<ServiceParts> parts_;
  const std::function<bool()> is_ready_;
  const std::unique_ptr<net::HealthService> health_;
};

}  // namespace keel::server_api
