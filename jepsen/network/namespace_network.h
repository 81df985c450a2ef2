// A network that gives every node its own network namespace. Either the kernel or the tool connects
// the namespaces.
//
// The kernel connects them with a bridge in the tool's namespace, where nft drops packets and tc
// delays and limits them. If the kernel has no netem, the tool forwards every packet between TUN
// devices instead (packet_switch.h).
//
// Call EnterOwnNetwork first: then the kernel removes all namespaces when the tool ends. Make
// returns an error that names the missing kernel feature or program. The clients run in the tool's
// namespace. Use it on the main thread only.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/network/echo.h"
#include "jepsen/network/links.h"
#include "jepsen/network/name_servers.h"
#include "jepsen/network/namespaces.h"
#include "jepsen/network/packet_switch.h"

namespace keel::jepsen {

class NamespaceNetwork {
 public:
  struct Options {
    size_t nodes = 3;
    bool needs_netem = false;  // whether a fault delays, reorders or duplicates packets
    bool by_packets = false;   // whether the tool forwards the packets instead of the kernel
    uint64_t seed = 1;         // seed of the random choices when the tool forwards the packets
  };
  // Returns whether this kernel can delay, reorder and duplicate packets.
  [[nodiscard]] static bool HasNetem();
  static Result<std::unique_ptr<NamespaceNetwork>> Make(const Options& options);
  NamespaceNetwork(const NamespaceNetwork&) = delete;
  NamespaceNetwork& operator=(const NamespaceNetwork&) = delete;
  ~NamespaceNetwork();

  [[nodiscard]] static std::string HostOf(size_t node);
  [[nodiscard]] int NamespaceOf(size_t node) const { return spaces_[node].descriptor(); }

  // Starts two name servers, which keep their files in `directory`, and gives each node a peer
  // address under the name PeerNameOf. The tool must forward the packets.
  Status StartNameServers(const std::string& directory);
  [[nodiscard]] static std::string PeerNameOf(size_t node);
  // Gives the node a new peer address and updates its name. Clients still reach it at HostOf.
  Status AssignPeerAddress(size_t node);
  // Drops all packets to the peer address of the node from now on.
  void DropPeerAddress(size_t node) { switch_->SetAlias(node, 0); }
  [[nodiscard]] NameServers* name_servers() { return name_servers_.get(); }
  [[nodiscard]] PacketSwitch* packet_switch() { return switch_.get(); }

  // Changes the network to the given link states.
  Status Apply(const Links& links);
  [[nodiscard]] Result<LinkCounters> Counters() const;

  // Sends pings between the ends, with the same results as Network::Pings.
  [[nodiscard]] std::vector<std::optional<std::chrono::microseconds>> Pings(
      std::span<const LinkPing> pings, std::chrono::milliseconds timeout) const;

 private:
  explicit NamespaceNetwork(const Options& options) : options_(options), shapes_(options.nodes) {}
  Status BuildBridge();
  Status BuildSwitch();
  Status CheckTools() const;
  [[nodiscard]] Result<uint64_t> LostPackets() const;
  Status Shape(size_t node, const std::string& shape);

  const Options options_;
  std::vector<Namespace> spaces_;
  std::unique_ptr<PacketSwitch> switch_;  // null if the bridge of the kernel forwards the packets
  EchoServer echo_;
  std::unique_ptr<NameServers> name_servers_;  // null if the nodes use numeric addresses
  uint32_t peer_address_count_ = 0;
  // the tc commands in force for each node; empty if tc does not shape its port
  std::vector<std::string> shapes_;
};

// DropRules returns the nft rules that drop packets. ShapeOf returns the tc commands that delay and
// limit the packets to one node, or an empty string.
[[nodiscard]] std::string DropRules(const Links& links);
[[nodiscard]] std::string ShapeOf(const Links& links, size_t node);

}  // namespace keel::jepsen
