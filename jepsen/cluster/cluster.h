// A cluster of real servers on this machine. Each node is a process, and the network of the tool
// connects the nodes.
//
// Keel and etcd start with the same flags. A node keeps its ports and its data directory when it
// restarts. The cluster knows which nodes are running, paused or down, so that a fault can affect
// only a minority. Use it on the main thread only, because the servers die with the thread that
// started them.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/process/child.h"
#include "base/process/ports.h"
#include "base/result.h"
#include "jepsen/cluster/adaptive_timeout.h"
#include "jepsen/network/network.h"

namespace keel::jepsen {

// kLoopback connects the nodes through proxies. kNamespaces gives each node a network namespace and
// lets the kernel connect them, if the kernel supports the chosen faults. kPackets also uses
// namespaces, but the tool forwards every packet.
enum class NetworkKind : uint8_t { kLoopback, kNamespaces, kPackets };

enum class Target : uint8_t { kKeel, kEtcd };
[[nodiscard]] std::string_view ToString(Target target);
[[nodiscard]] std::string_view ToString(NetworkKind kind);

class Cluster {
 public:
  struct Options {
    Target target = Target::kKeel;
    std::string program;
    std::string directory;  // directory for data and logs, which the caller creates and removes
    size_t nodes = 3;
    NetworkKind network = NetworkKind::kLoopback;
    bool needs_netem = false;
    // Whether the nodes know each other by name. The tool then forwards the packets.
    bool has_names = false;
    // Client addresses of servers that are already running. The cluster does not start, stop or
    // harm them.
    std::vector<net::Address> attached;
    // With proxies, clients reach the first node at this port and the others at the next ones. If
    // it is 0, the cluster takes free ports.
    uint16_t first_client_port = 0;
    // Whether all other ports follow the client ports, so that a later cluster can reuse the data.
    bool has_fixed_ports = false;
    // Whether the servers get neither the environment of the tool nor the signals of its terminal.
    bool is_isolated = false;
    uint64_t seed = 1;
    std::vector<std::string> flags;  // server flags in addition to those that form the cluster
    // time that a server may take to exit after SIGTERM
    std::chrono::milliseconds stop_timeout{20'000};
    // Returns the environment variables of a node. Every start of the node calls this.
    std::function<std::vector<std::string>(size_t node)> environment;
  };
  static constexpr size_t kPortsPerNode = 5;
  // Starts the network and every node, and waits until each node has opened its client port.
  static Result<std::unique_ptr<Cluster>> Start(Options options);
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;
  ~Cluster();

  [[nodiscard]] size_t size() const { return nodes_.size(); }
  [[nodiscard]] const Options& options() const { return options_; }
  [[nodiscard]] Network* network() { return network_.get(); }

  enum class NodeState : uint8_t { kRunning, kPaused, kStopping, kDown };
  [[nodiscard]] NodeState StateOf(size_t node) const { return nodes_[node].state; }
  [[nodiscard]] std::vector<size_t> RunningNodes();
  [[nodiscard]] std::string NameOf(size_t node) const { return "n" + std::to_string(node + 1); }
  [[nodiscard]] std::string DataOf(size_t node) const;
  [[nodiscard]] std::string LogOf(size_t node) const;
  [[nodiscard]] std::string PeerUrl(size_t node) const;
  // Returns the address at which the node itself serves clients. No proxy is before it.
  [[nodiscard]] net::Address DirectAddressOf(size_t node) const {
    return {.host = ports_[node].host, .port = ports_[node].client};
  }
  // Returns the address at which the node serves its probes and metrics without TLS.
  [[nodiscard]] net::Address MetricsAddressOf(size_t node) const;
  [[nodiscard]] bool HasFlag(std::string_view name) const;
  // Returns 0 if the node is down.
  [[nodiscard]] pid_t ProcessOf(size_t node) const {
    return StateOf(node) == NodeState::kDown ? 0 : nodes_[node].process->pid();
  }
  // Returns the last lines of the node's log.
  [[nodiscard]] std::string LogTail(size_t node, size_t lines) const;

  // Flags of one node for its next starts. They follow those of all nodes, and so override them.
  [[nodiscard]] std::vector<std::string>* FlagsOf(size_t node) { return &nodes_[node].flags; }
  Status StartNode(size_t node);
  // Marks a node that was removed from the cluster or has not joined it yet. Faults ignore this
  // node, and it may exit at any time. Only Wipe and Join may be called for it.
  void Withdraw(size_t node) { nodes_[node].is_withdrawn = true; }
  void Readmit(size_t node) { nodes_[node].is_withdrawn = false; }
  // Kills the node's process, if there is one, and removes its data.
  Status Wipe(size_t node);
  // Starts the node as a new member of an existing cluster, unless it is already running. `members`
  // lists all current members including this node, because etcd rejects any other list.
  Status Join(size_t node, const std::vector<size_t>& members);
  [[nodiscard]] bool MayEnd(size_t node) const { return nodes_[node].may_end; }
  // Returns whether the node exited although nobody killed or stopped it.
  [[nodiscard]] bool HasGivenUp(size_t node) const { return nodes_[node].has_given_up; }
  // Returns a timeout for an action of the nodes. It allows for a slow disk.
  [[nodiscard]] AdaptiveTimeout For(std::chrono::milliseconds time) const {
    return AdaptiveTimeout(time, options_.directory);
  }
  // Waits until the node has opened its client port. The node may still be waiting for other
  // members.
  Status AwaitPort(size_t node);
  [[nodiscard]] bool IsOpen(size_t node) const;
  // Sends SIGKILL to all given nodes and checks that the signal ended them. A node for which
  // AllowEnd is set may have exited before.
  Status KillNodes(const std::vector<size_t>& nodes);
  // Sends SIGTERM. Keel must then exit with code 0 in time. An etcd that does not exit in time is
  // killed, as an operator would do.
  Status RequestStop(size_t node);
  // Returns how the node stopped, or nothing while it is still shutting down.
  enum class StopOutcome : uint8_t { kEnded, kKilled };
  Result<std::optional<StopOutcome>> TakeStop(size_t node);
  // Sends SIGSTOP and waits until the process has stopped. A node for which AllowEnd is set may
  // have exited before.
  Status PauseNode(size_t node);
  // Sends SIGCONT if the node is paused, and does nothing otherwise.
  Status ResumeNode(size_t node);
  // Sets whether the node may exit at any time, as a server does when its disk fails.
  void AllowEnd(size_t node, bool may_end) { nodes_[node].may_end = may_end; }
  // Returns an error if a running node has exited unexpectedly. A node for which AllowEnd is set is
  // only marked as down, and a damaged node that has told the operator what to do is restarted.
  Status CheckAlive();
  // Waits for a node that may exit at any time. Returns its wait status if it has exited, and marks
  // it as down.
  std::optional<int> TakeEnd(size_t node, std::chrono::milliseconds timeout);

  // Notes that the files of the node have damage that it may find at any later time. It may then
  // exit with advice for the operator, which its next start follows. Wipe removes the mark.
  void MarkDamaged(size_t node) { nodes_[node].is_damaged = true; }
  // Returns whether a majority would still have undamaged data if this node lost some of its own.
  [[nodiscard]] bool MayLoseData(size_t node) const;
  // Returns what the cluster has done as the operator since the last call.
  [[nodiscard]] std::vector<std::string> TakeNotes() { return std::exchange(notes_, {}); }

 private:
  struct Node {
    NodeState state = NodeState::kDown;
    bool may_end = false;
    bool has_given_up = false;
    bool is_withdrawn = false;
    bool is_damaged = false;
    std::vector<std::string> flags;
    uint64_t log_begin = 0;  // size of the log file at the last start
    std::optional<AdaptiveTimeout> stop_timeout;
    std::unique_ptr<Child> process;
  };

  explicit Cluster(Options options) : options_(std::move(options)), nodes_(options_.nodes) {}
  Status Begin();
  Status BeginNetwork();
  struct Origin {
    std::string_view state;
    std::vector<size_t> members;
  };
  [[nodiscard]] std::vector<std::string> CommandOf(size_t node, const Origin& origin) const;
  Status Launch(size_t node, const Origin& origin);
  // Waits until the ports of the node are free, because another program may have taken them while
  // the node was down.
  Status AwaitFreePorts(size_t node) const;
  // Marks the node as down after an expected exit.
  void NoteDown(size_t node, bool has_given_up);
  [[nodiscard]] Status Ended(size_t node) const;
  // Returns the advice in the last lines that a damaged node has logged since its start.
  enum class Advice : uint8_t { kNone, kRestart, kDeleteStore };
  [[nodiscard]] Advice ReadAdvice(size_t node) const;
  [[nodiscard]] bool HasAdvice(size_t node) const { return ReadAdvice(node) != Advice::kNone; }
  Status FollowAdvice(size_t node);

  const Options options_;
  std::unique_ptr<PortClaim> claim_;
  std::vector<Network::NodePorts> ports_;
  std::unique_ptr<Network> network_;
  std::vector<Node> nodes_;
  std::vector<std::string> notes_;
};

}  // namespace keel::jepsen
