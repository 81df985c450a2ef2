// The things that all parts of the client API work with: the options, the node, the clock, the
// executors and the counters. It knows none of those parts, and holds no request.
//
// Each client thread has its own. Work on other threads holds a ContextPtr, because it may end
// after the services. Any thread may call the methods, unless their comment says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/header.pb.h"
#include "base/clock.h"
#include "base/prng.h"
#include "kv/read/read_view.h"
#include "server/api/audit/slow_requests.h"
#include "server/api/call/service_options.h"
#include "server/api/limits/fair_queue.h"
#include "server/api/limits/memory_budget.h"
#include "server/api/limits/request_limits.h"
#include "server/api/request/client_thread.h"
#include "server/node/node.h"

namespace keel::server_api {

using ViewPtr = std::shared_ptr<const kv::ReadView>;

class ApiContext {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* client_thread = nullptr;
    Executor* pool = nullptr;             // for short work that may block
    std::vector<Executor*> readers = {};  // for such work in any order; none: use the pool
    Executor* bulk = nullptr;             // for long work with low priority
    size_t client_threads = 1;            // of the member
    // All client threads share these.
    std::shared_ptr<MemoryBudget> memory = nullptr;
    std::shared_ptr<RateLimiter> rate_limiter = nullptr;
    std::shared_ptr<SlowRequests> slow_requests = nullptr;
    std::shared_ptr<FairWorkers> workers = nullptr;
  };
  ApiContext(const ServiceOptions& options, const Environment& environment);

  [[nodiscard]] const ServiceOptions& options() const { return options_; }
  [[nodiscard]] node::Node& node() const { return *environment_.node; }
  [[nodiscard]] const Clock& clock() const { return *environment_.clock; }
  [[nodiscard]] ClientThread& client_thread() const { return *client_thread_; }
  [[nodiscard]] Executor& pool() const { return *environment_.pool; }
  [[nodiscard]] Executor& bulk() const { return *environment_.bulk; }
  [[nodiscard]] FairWorkers& workers() const { return *environment_.workers; }
  [[nodiscard]] RateLimiter& rate_limiter() const { return *environment_.rate_limiter; }
  [[nodiscard]] SlowRequests& slow_requests() const { return *environment_.slow_requests; }
  [[nodiscard]] const MemoryBudget& memory() const { return *environment_.memory; }
  [[nodiscard]] Reservation Reserve(Account account, const std::string& consumer) const {
    return {environment_.memory, account, consumer};
  }
  [[nodiscard]] ServiceCounts& counts() { return counts_; }

  // The newest state on this member, which may be older than that of other members. It has every
  // write that this member has acknowledged, on any client thread.
  [[nodiscard]] ViewPtr view() const { return node().view(); }
  // The limits that hold now: the settings of the cluster, or else the options.
  [[nodiscard]] RequestLimits limits(const kv::ReadView& now) const;
  [[nodiscard]] RequestLimits limits() const { return limits(*view()); }
  [[nodiscard]] etcdserverpb::ResponseHeader Header(Revision revision) const;
  // Runs a task that makes replies on the pool. It waits while too many earlier ones are unsent.
  void ToPool(const std::string& user, Task task) const {
    workers().Post(&pool(), user, client_thread_->WaitForRoom(&pool(), std::move(task)));
  }
  // Like ToPool, but such tasks may run at the same time.
  void ToReader(const std::string& user, Task task) const {
    Executor* const reader =
        environment_.readers.empty() ? &pool() : workers().Choose(environment_.readers);
    workers().Post(reader, user, client_thread_->WaitForRoom(reader, std::move(task)));
  }
  // Only on the client thread. Returns a random id that is positive as a signed number.
  [[nodiscard]] uint64_t GenerateId();

 private:
  const ServiceOptions options_;
  const Environment environment_;
  const std::shared_ptr<ClientThread> client_thread_;
  ServiceCounts counts_;
  Prng prng_;
};

using ContextPtr = std::shared_ptr<ApiContext>;

}  // namespace keel::server_api
