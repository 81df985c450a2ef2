// One direction of a link between two ends. It forwards each packet later, twice or never,
// depending on the state of the link.
//
// This is a pure state machine: the caller passes the time and the random generator. A change of
// the state does not affect packets that are already queued. A slow link has a queue of limited
// length and drops packets when the queue is full, as a router does.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/prng.h"
#include "jepsen/network/links.h"

namespace keel::jepsen {

class PacketLink {
 public:
  // Puts a packet on the link and updates the counters, which count a lost packet as a stall.
  struct Entry {
    uint64_t now_us = 0;
    const LinkState* state = nullptr;
    Prng* prng = nullptr;
    LinkCounters* counters = nullptr;
  };
  void Take(const std::string& packet, const Entry& entry);

  // Returns when the next packet leaves the link, or nothing if the link is empty.
  [[nodiscard]] std::optional<uint64_t> NextUs() const;
  // Removes and returns the next packet that is due, or nothing if no packet is due.
  [[nodiscard]] std::optional<std::string> Leave(uint64_t now_us);

 private:
  std::multimap<uint64_t, std::string> under_way_;  // packets by the time at which they leave
  // time at which a slow link will have sent all packets that it accepted
  uint64_t sent_until_us_ = 0;
};

}  // namespace keel::jepsen
