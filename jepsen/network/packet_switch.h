// Forwards packets between the ends of a cluster in user space. The switch reads a packet from one
// end, finds the end with the destination address, and sends the packet over the PacketLink between
// the two. Packets between nodes also pass a firewall.
//
// An end is a descriptor that reads and writes whole IPv4 packets: a TUN device, or a socket that
// preserves message boundaries. The switch drops packets for unknown addresses. It owns the
// descriptors and a thread, and the destructor closes both. The kernel removes a TUN device when
// its descriptor is closed, even if the process crashes. One other thread may call the methods.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/prng.h"
#include "base/result.h"
#include "jepsen/network/firewall.h"
#include "jepsen/network/links.h"
#include "jepsen/network/loop_thread.h"
#include "jepsen/network/packet_link.h"

namespace keel::jepsen {

class PacketSwitch {
 public:
  struct End {
    int descriptor = -1;
    uint32_t address = 0;  // IPv4 address in host byte order
  };
  // Starts the switch. The ends must be in the order of Links: first the nodes, then the clients.
  static Result<std::unique_ptr<PacketSwitch>> Start(const std::vector<End>& ends, uint64_t seed);
  PacketSwitch(const PacketSwitch&) = delete;
  PacketSwitch& operator=(const PacketSwitch&) = delete;
  ~PacketSwitch();

  // Sets the link states for packets that arrive from now on.
  void Apply(const Links& links);
  [[nodiscard]] LinkCounters Counters() const;
  // Gives an end a second address in place of its last one. 0 leaves it with none.
  void SetAlias(size_t end, uint32_t address);
  // Drops all further packets of the open connections between this node and the other nodes.
  void ForgetConnections(size_t node);
  [[nodiscard]] uint64_t CountForgottenPackets() const;

 private:
  struct Device;

  PacketSwitch(size_t end_count, uint64_t seed);
  void Receive(size_t from);
  // Puts the packet on its link, or drops it.
  void Forward(size_t from, const std::string& packet);
  // Returns the end that gets the packet, or nothing if the packet is dropped.
  [[nodiscard]] std::optional<size_t> Route(size_t from, std::string_view packet)
      KEEL_REQUIRES(mutex_);
  // Writes the packets that are due, and sets the timer for the next one.
  void WriteDue();

  LoopThread thread_;
  mutable Mutex mutex_;
  Links links_ KEEL_GUARDED_BY(mutex_);
  LinkCounters counters_ KEEL_GUARDED_BY(mutex_);
  std::vector<uint32_t> aliases_ KEEL_GUARDED_BY(mutex_);
  Firewall firewall_ KEEL_GUARDED_BY(mutex_);
  // After Start, only the thread of the switch uses the members below.
  std::vector<Device> devices_;
  Prng prng_;
  std::vector<PacketLink> under_way_;  // one link for each pair of ends
  TimerId timer_;
};

// Creates a TUN device in the network namespace of the calling thread and returns its descriptor.
Result<int> OpenTun(const std::string& name);

// Returns the destination address of a packet, or 0 if it is not an IPv4 packet.
[[nodiscard]] uint32_t DestinationOf(std::string_view packet);

}  // namespace keel::jepsen
