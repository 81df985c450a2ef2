// A simulated cluster of whole nodes, with its network and its simulated time.
//
// Everything that happens depends only on the seed and on the test's commands. A test owns the
// cluster. One thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/support/node/sim_member.h"

namespace keel::node_test {

class SimCluster {
 public:
  struct Options {
    uint64_t seed = 1;
    size_t members = 3;
    bool starts = true;  // if false, the test starts the members itself
    node::NodeOptions node = SmallOptions();
    Network::Latency latency;
    // Runs the real peer transport over SimTcp. The Network then carries no messages, and only says
    // which links are cut, lossy or slow.
    bool uses_tcp = false;
    DnsFlaws dns_flaws = {};
    bool has_keys = false;  // with uses_tcp: the members know each other's keys, as under --ca-dir
    uint64_t walls_apart_us = 60'000'000;  // the wall clocks are ahead by less than this
    // These three are passed to each member; see SimMember::Options.
    bool level_engine = false;
    std::function<void(SimMember*, node::Node::Environment*)> on_environment;
    std::function<void(SimMember*)> on_opened;
  };
  // Creates the voters of one cluster, and starts them unless options.starts is false.
  explicit SimCluster(const Options& options);
  ~SimCluster();

  // Returns short timeouts and small limits, so that much happens in little simulated time.
  [[nodiscard]] static node::NodeOptions SmallOptions();

  [[nodiscard]] World& world() { return world_; }
  [[nodiscard]] Network& network() { return network_; }
  // tcp() and dns() return null unless the cluster uses the simulated TCP.
  [[nodiscard]] SimTcp* tcp() { return tcp_.get(); }
  [[nodiscard]] SimDns* dns() { return dns_.get(); }
  [[nodiscard]] size_t size() const { return members_.size(); }
  [[nodiscard]] SimMember& at(size_t i) { return *members_[i]; }
  // Adds a member with an empty directory, and does not start it.
  SimMember& Add();

  // Returns the leader of the highest term, or null if there is none.
  [[nodiscard]] SimMember* Leader();
  // Returns whether all running members follow one leader that has committed an entry in its term.
  [[nodiscard]] bool HasSettled();
  bool RunUntilSettled(uint64_t timeout_us = 20'000'000);
  // Runs until all members are up and have applied all entries. Returns false on a timeout.
  bool RunUntilEqual(uint64_t timeout_us = 60'000'000);
  void StartAll();

 private:
  const Options options_;
  World world_;
  Network network_;
  std::unique_ptr<SimTcp> tcp_;
  std::unique_ptr<SimDns> dns_;
  std::vector<std::unique_ptr<SimMember>> members_;
};

}  // namespace keel::node_test
