// A stateful firewall: it lets a TCP packet pass only if it has seen the beginning of the packet's
// connection. After it has forgotten a connection, both ends still hold it open and hear nothing.
//
// It has no I/O and no lock. The packet switch owns it.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>
#include <tuple>

#include "jepsen/network/links.h"

namespace keel::jepsen {

class Firewall {
 public:
  // Returns whether this IPv4 packet may pass. Packets of other protocols than TCP always may.
  [[nodiscard]] bool Admit(Links::Way way, std::string_view packet);
  // Forgets all connections from and to this node.
  void Forget(size_t node);
  [[nodiscard]] uint64_t dropped_count() const { return dropped_count_; }

 private:
  // The way of the first packet, and its source and destination port.
  using Connection = std::tuple<Links::Way, uint16_t, uint16_t>;

  std::set<Connection> known_;
  uint64_t dropped_count_ = 0;
};

}  // namespace keel::jepsen
