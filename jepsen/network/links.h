// The state of the network between the nodes and the clients: whether a link drops, delays or
// limits the bytes that it carries.
//
// A link connects two ends in one direction. The ends are the nodes, by number, and one more end
// for all clients. A cut from 0 to 1 holds the bytes from 0 to 1, but lets the bytes from 1 to 0
// pass. A cut link does not lose bytes, because TCP would send them again; a fault may close the
// connections in addition. Use it on the executor of the proxies only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/check.h"

namespace keel::jepsen {

struct LinkState {
  bool is_cut = false;
  uint64_t delay_us = 0;
  uint64_t jitter_us = 0;         // upper bound of a random additional delay
  uint64_t bytes_per_second = 0;  // 0 means no limit
  // How many reads of a thousand wait for a simulated retransmission, and how many close the
  // connection.
  uint32_t stalls_per_mille = 0;
  uint32_t closes_per_mille = 0;
  // How many packets of a thousand overtake others, and how many arrive twice. Only networks of
  // packets support this.
  uint32_t reorders_per_mille = 0;
  uint32_t duplicates_per_mille = 0;

  friend bool operator==(const LinkState&, const LinkState&) = default;
};

class Links {
 public:
  explicit Links(size_t nodes) : nodes_(nodes), states_((nodes + 1) * (nodes + 1)) {}

  [[nodiscard]] size_t nodes() const { return nodes_; }
  [[nodiscard]] size_t clients() const { return nodes_; }

  struct Way {
    size_t from = 0;
    size_t to = 0;

    friend auto operator<=>(const Way&, const Way&) = default;
  };
  [[nodiscard]] LinkState& At(Way way) { return states_[Place(way)]; }
  [[nodiscard]] const LinkState& At(Way way) const { return states_[Place(way)]; }

  [[nodiscard]] bool AreConnected(size_t one, size_t other) const {
    return !At({.from = one, .to = other}).is_cut && !At({.from = other, .to = one}).is_cut;
  }
  // Returns whether `node` is up, and forms a majority with the nodes that are up and connected to
  // it.
  [[nodiscard]] bool ReachesMajority(size_t node, const std::vector<bool>& is_up) const {
    size_t together = 0;
    for (size_t other = 0; other < nodes_; other++) {
      if (is_up[other] && (other == node || AreConnected(node, other))) together++;
    }
    return is_up[node] && together > nodes_ / 2;
  }

 private:
  [[nodiscard]] size_t Place(Way way) const {
    KEEL_CHECK(way.from <= nodes_ && way.to <= nodes_)
        << "invalid link: both ends must be node numbers or Links::clients()";
    return way.from * (nodes_ + 1) + way.to;
  }

  size_t nodes_;
  std::vector<LinkState> states_;
};

// Returns whether a running node can exchange messages with enough running nodes to form a majority
// of the cluster.
[[nodiscard]] inline bool HasMajority(const Links& links, const std::vector<bool>& is_up) {
  for (size_t node = 0; node < links.nodes(); node++) {
    if (links.ReachesMajority(node, is_up)) return true;
  }
  return false;
}

// A ping that sends bytes from one end to another and waits for the same bytes to return.
struct LinkPing {
  Links::Way way;
  size_t bytes = 1;
};

// Counts the effects of the links, so that a fault can verify that it had an effect.
struct LinkCounters {
  uint64_t stalls = 0;
  uint64_t closes = 0;
  uint64_t reorders = 0;
  uint64_t duplicates = 0;
};

}  // namespace keel::jepsen
