// Sends the requests of simulated clients to members, and checks that each request has exactly one
// outcome, unless its node died.
//
// Clients reach every running member. A second outcome, or an outcome from a dead process, is an
// error. Between requests, clients run on this object's executor. One thread.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "tests/sim/node/history.h"
#include "tests/sim/node/revision_history.h"
#include "tests/sim/raft/clients.h"
#include "tests/support/node/sim_cluster.h"
#include "tests/support/raft/invariants.h"

namespace keel::nodesim {

class RequestTracker {
 public:
  struct Options {
    node_test::SimCluster* cluster = nullptr;
    raft::ClusterChecker* checker = nullptr;
    RevisionHistory* revision_history = nullptr;
    uint64_t seed = 0;
  };
  explicit RequestTracker(const Options& options)
      : options_(options), executor_(&options.cluster->world(), {}), prng_(options.seed) {}

  // The argument is null if the node died before it replied. The callbacks run inside the node's
  // tasks.
  using ProposalEnd = std::function<void(const node::ProposalOutcome*)>;
  using ReadEnd = std::function<void(const node::ReadOutcome*)>;
  using RenewalEnd = std::function<void(const node::LeaseQueryResult*)>;
  void Propose(node_test::SimMember* member, kv::Command command, ProposalEnd end,
               bool is_essential = false);
  void Read(node_test::SimMember* member, ReadEnd end);
  void Renew(node_test::SimMember* member, kv::LeaseId lease, RenewalEnd end);

  // Ends all open requests of a process that died.
  void OnEnded(const node_test::SimMember* member);

  // Returns a running member, or null. With `leader`, it prefers the one that leads.
  [[nodiscard]] node_test::SimMember* Pick(bool leader);
  [[nodiscard]] std::vector<node_test::SimMember*> Running() const;
  void After(uint64_t delay_us, std::function<void()> task);

  // Describes the oldest request without an outcome; empty if there is none.
  [[nodiscard]] std::string WhyNotIdle() const;
  [[nodiscard]] uint64_t now_us() const { return options_.cluster->world().now_us(); }
  [[nodiscard]] Prng& prng() { return prng_; }
  [[nodiscard]] History& history() { return history_; }
  [[nodiscard]] const RevisionHistory& revision_history() const {
    return *options_.revision_history;
  }
  [[nodiscard]] sim::ClientTally& tally() { return tally_; }
  // Tells clients to start no new requests.
  void Close() { closed_ = true; }
  [[nodiscard]] bool is_closed() const { return closed_; }
  void Report(std::string_view rule, std::string what) {
    options_.checker->Report(rule, NodeId(), std::move(what));
  }

 private:
  struct Open {
    std::string_view what;
    const node_test::SimMember* member = nullptr;
    std::function<void()> on_died;
  };
  [[nodiscard]] uint64_t Enter(std::string_view what, const node_test::SimMember* member,
                               std::function<void()> on_died);
  // Removes an open request and returns true. If the request has already ended, reports an error
  // and returns false.
  [[nodiscard]] bool Leave(uint64_t request);
  void Tally(const node::ProposalOutcome* outcome);

  const Options options_;
  node_test::SimExecutor executor_;
  Prng prng_;
  uint64_t next_request_ = 1;
  std::map<uint64_t, Open> open_;
  History history_;
  sim::ClientTally tally_;
  bool closed_ = false;
};

}  // namespace keel::nodesim
