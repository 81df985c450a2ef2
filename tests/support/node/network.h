// A simulated network between nodes. It delays messages, and cuts and resets connections as the
// test commands. Otherwise it keeps the contract of server/node/messages/transport.h.
//
// Messages on one lane between two members arrive in order. When their connection is cut, messages
// on their way are lost, and both members are notified. A process that does not run refuses
// connections. A test owns the network and the World, which must live longer. One thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/node/messages/transport.h"
#include "server/node/messages/wire.h"
#include "tests/support/node/world.h"

namespace keel::node_test {

// Flaws of the name server that last for the whole run. A cluster must work with each of them.
struct DnsFlaws {
  bool has_dead_first_address = false;  // it drops packets
  bool has_silent_first_url = false;    // no lookup of its name gets an answer
  bool answers_only_once = false;       // a process never gets the same answer again
};

class Network {
 public:
  struct Latency {
    uint64_t least_us = 100;
    uint64_t most_us = 3'000;
  };
  // Faults that the transport's contract excludes: messages are lost, duplicated, reordered or
  // delayed. The simulator uses them, because nodes must work even then.
  struct LinkFaults {
    uint32_t lost_per_mille = 0;
    uint32_t doubled_per_mille = 0;
    uint32_t overtaking_per_mille = 0;
    uint64_t delay_us_max = 0;
  };
  Network(World* world, Latency latency) : world_(world), latency_(latency), wire_(world, {}) {}

  // Sets the process that receives messages for `id`; null means that it does not run.
  void SetSink(NodeId id, node::TransportSink* sink);

  void Cut(NodeId a, NodeId b);
  void Reconnect(NodeId a, NodeId b);
  void ReconnectAll();
  // From now on, nothing that `from` sends reaches `to`. The other direction still works.
  void CutOneWay(NodeId from, NodeId to);
  void ReconnectOneWay(NodeId from, NodeId to) { cut_one_way_.erase({from, to}); }
  // Drops everything that `from` sends to `to` on the bulk lane, without notifying them. The urgent
  // lane still works.
  void CutBulk(NodeId from, NodeId to) { cut_bulk_.insert({from, to}); }
  void ReconnectBulk(NodeId from, NodeId to) { cut_bulk_.erase({from, to}); }
  [[nodiscard]] bool IsBulkCut(NodeId from, NodeId to) const {
    return cut_bulk_.contains({from, to});
  }
  // A held lane keeps its messages, and delivers them in order after as many calls of Release,
  // unless the connection was lost meanwhile.
  void Hold(NodeId from, NodeId to, node::Traffic lane) { ++held_[{{from, to}, lane}].holds; }
  void Release(NodeId from, NodeId to, node::Traffic lane);
  [[nodiscard]] bool IsHeld(NodeId from, NodeId to, node::Traffic lane) const {
    return held_.contains({{from, to}, lane});
  }
  void SetLinkFaults(const LinkFaults& link_faults) { link_faults_ = link_faults; }
  [[nodiscard]] const LinkFaults& link_faults() const { return link_faults_; }
  // `tap` is called with each message that a core sends.
  void SetTap(std::function<void(const raft::Message&)> tap) { tap_ = std::move(tap); }
  void Tap(const node::PeerMessage& message) const;
  // Drops all messages between `a` and `b` that are on their way. Their connection works again at
  // once.
  void Reset(NodeId a, NodeId b);
  [[nodiscard]] bool IsCut(NodeId a, NodeId b) const { return cut_.contains(Link(a, b)); }
  [[nodiscard]] bool IsCutOneWay(NodeId from, NodeId to) const {
    return IsCut(from, to) || cut_one_way_.contains({from, to});
  }

  void Send(NodeId from, NodeId to, node::Traffic lane, node::PeerMessage message);

  [[nodiscard]] uint64_t delivered() const { return delivered_; }

 private:
  static std::pair<NodeId, NodeId> Link(NodeId a, NodeId b) {
    return a < b ? std::pair(a, b) : std::pair(b, a);
  }
  void Deliver(NodeId from, NodeId to, uint64_t epoch, const std::string& bytes);
  void Post(NodeId from, NodeId to, uint64_t due_us, std::string bytes);
  void ReportLost(NodeId who, NodeId peer, bool refused);

  World* const world_;
  const Latency latency_;
  SimExecutor wire_;
  std::map<NodeId, node::TransportSink*> sinks_;
  std::set<std::pair<NodeId, NodeId>> cut_;
  std::set<std::pair<NodeId, NodeId>> cut_one_way_;
  std::set<std::pair<NodeId, NodeId>> cut_bulk_;
  struct HeldMessages {
    size_t holds = 0;
    std::vector<std::pair<uint64_t, std::string>> messages;  // each with its epoch
  };
  std::map<std::pair<std::pair<NodeId, NodeId>, node::Traffic>, HeldMessages> held_;
  LinkFaults link_faults_;
  std::function<void(const raft::Message&)> tap_;
  // Increased when a connection is lost; messages with an older number do not arrive.
  std::map<std::pair<NodeId, NodeId>, uint64_t> epochs_;
  std::map<std::pair<std::pair<NodeId, NodeId>, node::Traffic>, uint64_t> last_due_us_;
  std::map<NodeId, node::EncodedEntries> encoded_entries_;  // of each running process
  uint64_t delivered_ = 0;
};

// Connects one node to the Network.
class SimTransport final : public node::Transport {
 public:
  SimTransport(Network* network, NodeId self) : network_(network), self_(self) {}
  void Send(NodeId to, node::Traffic lane, node::PeerMessage message) override {
    network_->Send(self_, to, lane, std::move(message));
  }

 private:
  Network* const network_;
  const NodeId self_;
};

}  // namespace keel::node_test
