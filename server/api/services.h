// The client API: all RPCs of etcd v3, served by one node.
//
// Each service has its own file. A handler runs on the client thread: it decodes and validates the
// request and passes it to the node. The node's callback encodes the response and posts it back to
// the client thread. Nothing here blocks. The Services are created once the node is open. They must
// outlive the client thread's sessions and be destroyed before the node.
//
// A member with several client threads has Services for each; shared_state.h lists what they share.
// None of them may be destroyed while the client thread of another one runs.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/histogram.h"
#include "net/method_table.h"
#include "server/api/admission.h"
#include "server/api/audit.h"
#include "server/api/rate_limits.h"
#include "server/auth/jwt.h"
#include "server/node/node.h"

namespace keel::api {

class Tracer;
struct ConsoleSources;
struct SlowRequestRecord;

struct ServiceOptions {
  size_t max_request_bytes = size_t{3} << 19;  // 1.5 MiB, the default of --max-request-bytes
  size_t max_txn_ops = 128;                    // the default of --max-txn-ops
  // The full budget of a command (kv::Command), and the largest reply of a read-only transaction.
  uint64_t max_txn_read_bytes = uint64_t{64} << 20;
  uint64_t watch_progress_interval_ms = 600'000;  // 0: this default; values below 100 become 100
  uint64_t election_timeout_ms = 1'000;           // the shortest lease is 1.5 times as long
  uint64_t quota_bytes = 0;                       // --quota-backend-bytes, which Status reports
  // Largest total size of the keys and values in a response that must be complete in memory. Beyond
  // it the call fails, and the error tells the client to set a limit.
  size_t max_response_bytes = size_t{256} << 20;
  // The memory that the watchers of root may take on this member. Other users get a quarter of it.
  size_t user_watchers_bytes_max = size_t{512} << 20;
  // Long scans pause while a write is in progress. This is for machines with few cores.
  bool scans_give_way = false;
  // Unary calls that take this long are logged and counted; 0: none.
  uint64_t slow_request_ms = 300;
  // Signs and checks tokens with keys from files; null: simple tokens.
  std::shared_ptr<const auth::Jwt> jwt;
  uint64_t token_ttl_ms = 300'000;  // as --auth-token-ttl
  // As --bcrypt-cost; 0: passwords are hashed with yescrypt.
  unsigned long bcrypt_cost = 0;
  AdmissionOptions admission;
  std::vector<RateLimit> rate_limits;
  // `audit` gets a line for each request that matches one of the rules. It must not block.
  std::vector<AuditRule> audit_rules;
  std::function<void(const std::string& line)> audit;
  // Must outlive the services; null: no request is traced.
  Tracer* tracer = nullptr;
  // Seed for the ids that the server generates; 0: the operating system provides one.
  uint64_t id_seed = 0;
  std::string cluster_token;  // only root may see it
};

// Counts of the work that does not go through the log, for metrics. The client thread updates them,
// except those marked "any thread".
struct ServiceCounts {
  std::atomic<uint64_t> ranges = 0;  // ranges read, also by read-only transactions; any thread
  std::atomic<uint64_t> txns = 0;    // read-only transactions with more than one range; any thread
  uint64_t watch_streams = 0;        // open watch streams
  uint64_t events = 0;               // events sent to watchers
  Histogram hashes;                  // duration of each Hash; any thread
  Histogram revision_hashes;
  Histogram snapshots;  // duration of the snapshots that clients have read completely
};

class Services {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* client_thread = nullptr;  // runs the handlers and sends the responses
    Executor* pool = nullptr;           // for short work that may block
    // Continue ranges and hashes that take more than one slice; none: use the pool.
    std::vector<Executor*> scans = {};
    // Hashes passwords; null: use the pool.
    Executor* logins = nullptr;
    // Checks the permissions for renewals of leases; null: use the pool.
    Executor* renewals = nullptr;
    // Checks writes against their schemas. Null: the pool.
    Executor* schema_checks = nullptr;
    // For long work with low priority, such as snapshots; null: use the pool.
    Executor* bulk = nullptr;
    // Returns how many connections of this thread send requests at a high rate. May be null.
    std::function<size_t()> count_busy_connections;
    // Writes a line to the log of the process. Called on the client thread; must not block. May be
    // null.
    std::function<void(const std::string& line)> log;
    // Services of the same node on another client thread, with the same options; null: there are
    // none yet.
    const Services* sibling = nullptr;
  };
  Services(const ServiceOptions& options, const Environment& environment);
  ~Services();
  Services(const Services&) = delete;
  Services& operator=(const Services&) = delete;

  // Adds all services to the table, including health and reflection. Must be called once, before
  // the table is used.
  void Register(net::MethodTable* methods);
  void RegisterConsole(ConsoleSources sources, net::MethodTable* methods);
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
  // Number of unary calls that took ServiceOptions::slow_request_ms or longer.
  [[nodiscard]] uint64_t slow_requests() const;
  [[nodiscard]] std::deque<SlowRequestRecord> recent_slow_requests() const;
  [[nodiscard]] const RateLimiter& rate_limiter() const;

 private:
  struct Parts;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace keel::api
