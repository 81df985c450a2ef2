// Serves /health, /livez, /readyz and /version, for health probes and etcd's tools.
//
// A member is healthy if it can answer a linearizable read, no alarm is raised, and its store has
// no known damage. It is alive if it can read its own state, even when all other members are down.
// It is ready if it can serve requests and is a voter; a full quota does not matter, because reads
// still work. A member that is starting, joining or stopping is neither healthy nor ready.
// `/health?serializable=true` checks only this member. The names of the checks are etcd's, and each
// check also has its own page. Every request is answered within `timeout_us`, even if the node
// hangs. Each client thread has its own Health, which must outlive its HTTP table.
//
// A long command delays reads on all members alike, so neither a restart nor another member would
// help. While such a command makes progress, a linearizable read therefore also passes if a
// majority has confirmed it and it waits only for entries that this role already has.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "net/rpc/http.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"

namespace keel::metrics {

// The results of all checks of this member.
struct Finding {
  bool reads = false;          // a linearizable read succeeded
  bool reads_locally = false;  // a read of this member's own state succeeded
  bool has_leader = false;
  bool is_disk_full = false;
  bool is_corrupt = false;
  bool is_full = false;
  bool is_learner = false;
  bool is_unready = false;  // it is starting, joining or stopping
  bool is_fenced = false;
  bool is_damaged = false;  // this member's store has damage that is not repaired yet
};
// Returns all values of `name` in a query string; "exclude=a&exclude=b" has two.
[[nodiscard]] std::vector<std::string> QueryValues(const std::string& query, std::string_view name);
[[nodiscard]] net::HttpResponse HealthResponse(const Finding& finding, const std::string& query);
// If `only` is set, only that check counts. Otherwise all checks count except those that the query
// excludes.
[[nodiscard]] net::HttpResponse ReadyResponse(const Finding& finding, const std::string& query,
                                              std::string_view only = {});
[[nodiscard]] net::HttpResponse LiveResponse(const Finding& finding, const std::string& query,
                                             std::string_view only = {});
[[nodiscard]] net::HttpResponse VersionResponse();

class Health {
 public:
  struct Environment {
    node::Node* node = nullptr;
    Executor* executor = nullptr;  // of the client thread
    Executor* reader = nullptr;    // reads the state, which may block
    std::function<bool()> is_ready;
    uint64_t timeout_us = 2'000'000;
  };
  explicit Health(const Environment& environment) : environment_(environment) {}

  void AddTo(net::HttpTable* table);
  // Adds all pages except /version.
  void AddProbesTo(net::HttpTable* table);
  // Adds the numbers of requests for /health by result.
  void AddTo(Page* page) const;

 private:
  using Format = std::function<net::HttpResponse(const Finding&)>;
  // Whether a check concerns only this member or the cluster: a linearizable read needs a quorum.
  enum class Reach : uint8_t { kHere, kCluster };
  void Poll(net::HttpCall call, Reach reach, Format format);

  const Environment environment_;
  uint64_t successes_ = 0;
  uint64_t failures_ = 0;
};

}  // namespace keel::metrics
