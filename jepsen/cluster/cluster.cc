#include "jepsen/cluster/cluster.h"

#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <thread>

#include "base/process/ports.h"
#include "jepsen/network/ping.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;

// A process that is waiting for its disk does not handle signals until the disk responds.
constexpr auto kSignalTimeout = milliseconds(20'000);
constexpr auto kStartTimeout = milliseconds(60'000);
// Most servers stop within this time. TakeStop polls slower servers again later.
constexpr auto kStopPollInterval = milliseconds(200);
constexpr auto kClusterPollEvery = milliseconds(5);
// A server that exits gives its advice within this many bytes of the end of its log.
constexpr std::streamoff kAdviceBytes = 4096;

constexpr uint16_t kPeerPort = 2380;
constexpr uint16_t kClientPort = 2379;

std::string Url(const std::string& host, uint16_t port, bool has_tls) {
  return (has_tls ? "https://" : "http://") + host + ":" + std::to_string(port);
}

std::string HowItEnded(int status) {
  if (WIFSIGNALED(status)) return "killed by signal " + std::to_string(WTERMSIG(status));
  return "exit code " + std::to_string(WEXITSTATUS(status));
}

}  // namespace

std::string_view ToString(Target target) { return target == Target::kKeel ? "keel" : "etcd"; }

std::string_view ToString(NetworkKind kind) {
  switch (kind) {
    case NetworkKind::kLoopback:
      return "loopback";
    case NetworkKind::kNamespaces:
      return "namespaces";
    case NetworkKind::kPackets:
      return "packets";
  }
  return "";
}

Result<std::unique_ptr<Cluster>> Cluster::Start(Options options) {
  std::unique_ptr<Cluster> cluster(new Cluster(std::move(options)));
  KEEL_RETURN_IF_ERROR(cluster->Begin());
  return cluster;
}

Cluster::~Cluster() = default;

Status Cluster::BeginNetwork() {
  if (options_.network != NetworkKind::kLoopback) {
    bool by_packets = options_.network == NetworkKind::kPackets || options_.has_names;
    if (!by_packets && options_.needs_netem && !NamespaceNetwork::HasNetem()) {
      by_packets = true;
      std::fputs("this kernel has no netem, so keel-jepsen forwards the packets itself\n", stderr);
    }
    KEEL_ASSIGN_OR_RETURN(auto wires, NamespaceNetwork::Make({.nodes = size(),
                                                              .needs_netem = options_.needs_netem,
                                                              .by_packets = by_packets,
                                                              .seed = options_.seed}));
    if (options_.has_names) KEEL_RETURN_IF_ERROR(wires->StartNameServers(options_.directory));
    for (size_t i = 0; i < size(); i++) {
      ports_.push_back(
          {.host = NamespaceNetwork::HostOf(i), .peer = kPeerPort, .client = kClientPort});
    }
    KEEL_ASSIGN_OR_RETURN(network_, Network::StartOn(std::move(wires), ports_));
    return {};
  }
  std::vector<Network::NodePorts> proxies;
  if (options_.attached.empty()) {
    // With fixed client ports each node has a spare port, because the claim may contain those.
    KEEL_ASSIGN_OR_RETURN(claim_, PortClaim::Make(kPortsPerNode * size()));
    std::vector<uint16_t> free = claim_->ports();
    const uint16_t first = options_.first_client_port;
    if (options_.has_fixed_ports) std::iota(free.begin(), free.end(), first);
    std::erase_if(free, [&](uint16_t port) { return port >= first && port < first + size(); });
    for (size_t i = 0; i < size(); i++) {
      ports_.push_back({.peer = free[4 * i], .client = free[4 * i + 1]});
      if (HasFlag("--cert-file")) ports_.back().metrics = free[4 * i + 3];
      const auto client = static_cast<uint16_t>(first == 0 ? free[4 * size() + i] : first + i);
      proxies.push_back({.peer = free[4 * i + 2], .client = client});
    }
  }
  for (const net::Address& address : options_.attached) {
    ports_.push_back({.host = address.host, .peer = 0, .client = address.port});
  }
  KEEL_ASSIGN_OR_RETURN(network_, Network::Start(ports_, options_.seed, proxies));
  return {};
}

Status Cluster::Begin() {
  KEEL_RETURN_IF_ERROR(BeginNetwork());
  if (!options_.attached.empty()) {
    for (Node& node : nodes_) node.state = NodeState::kRunning;
    return {};
  }
  for (size_t i = 0; i < size(); i++) KEEL_RETURN_IF_ERROR(StartNode(i));
  for (size_t i = 0; i < size(); i++) KEEL_RETURN_IF_ERROR(AwaitPort(i));
  return {};
}

std::string Cluster::DataOf(size_t node) const { return options_.directory + "/" + NameOf(node); }
std::string Cluster::LogOf(size_t node) const { return DataOf(node) + ".log"; }
std::string Cluster::PeerUrl(size_t node) const {
  const bool has_tls = HasFlag("--peer-cert-file");
  if (options_.has_names) return Url(NamespaceNetwork::PeerNameOf(node), kPeerPort, has_tls);
  return Url(network_->PortsOf(node).host, network_->PortsOf(node).peer, has_tls);
}

net::Address Cluster::MetricsAddressOf(size_t node) const {
  const Network::NodePorts& ports = ports_[node];
  return {.host = ports.host, .port = ports.metrics != 0 ? ports.metrics : ports.client};
}

bool Cluster::HasFlag(std::string_view name) const {
  return std::ranges::any_of(options_.flags, [&](auto& flag) { return flag.starts_with(name); });
}

std::vector<std::string> Cluster::CommandOf(size_t node, const Origin& origin) const {
  std::string initial;
  for (const size_t member : origin.members) {
    initial += (initial.empty() ? "" : ",") + NameOf(member) + "=" + PeerUrl(member);
  }
  const bool has_tls = ports_[node].metrics != 0;
  std::vector<std::string> command = {
      options_.program,
      "--name=" + NameOf(node),
      "--data-dir=" + DataOf(node),
      "--listen-client-urls=" + Url(ports_[node].host, ports_[node].client, has_tls),
      "--advertise-client-urls=" +
          Url(network_->PortsOf(node).host, network_->PortsOf(node).client, has_tls),
      "--listen-peer-urls=" + Url(options_.has_names ? "0.0.0.0" : ports_[node].host,
                                  ports_[node].peer, HasFlag("--peer-cert-file")),
      "--initial-advertise-peer-urls=" + PeerUrl(node),
      "--initial-cluster=" + initial,
      "--initial-cluster-state=" + std::string(origin.state),
  };
  if (has_tls)
    command.push_back("--listen-metrics-urls=http://" + MetricsAddressOf(node).ToString());
  // Keel listens on other addresses than the loopback only with --insecure. That is safe here,
  // because only this test can connect to the namespaces.
  const bool is_apart = options_.network != NetworkKind::kLoopback;
  if (is_apart && options_.target == Target::kKeel) command.emplace_back("--insecure");
  command.insert(command.end(), options_.flags.begin(), options_.flags.end());
  command.insert(command.end(), nodes_[node].flags.begin(), nodes_[node].flags.end());
  return command;
}

Status Cluster::StartNode(size_t node) {
  Origin origin{.state = "new", .members = {}};
  for (size_t i = 0; i < size(); i++) origin.members.push_back(i);
  return Launch(node, origin);
}

Status Cluster::Join(size_t node, const std::vector<size_t>& members) {
  const auto& process = nodes_[node].process;
  if (process != nullptr && process->IsRunning()) return {};
  return Launch(node, {.state = "existing", .members = members});
}

Status Cluster::Wipe(size_t node) {
  nodes_[node].process = nullptr;
  nodes_[node].is_damaged = false;
  NoteDown(node, /*has_given_up=*/false);
  std::error_code error;
  std::filesystem::remove_all(DataOf(node), error);
  return error ? Internal("removing " + DataOf(node) + ": " + error.message()) : Status();
}

Status Cluster::Launch(size_t node, const Origin& origin) {
  Node& started = nodes_[node];
  started.process = nullptr;
  KEEL_RETURN_IF_ERROR(FollowAdvice(node));
  std::error_code error;
  const uint64_t log_bytes = std::filesystem::file_size(LogOf(node), error);
  started.log_begin = error ? 0 : log_bytes;
  KEEL_RETURN_IF_ERROR(AwaitFreePorts(node));
  Child::Options child{.arguments = CommandOf(node, origin),
                       .environment = {},
                       .log_path = LogOf(node),
                       .is_isolated = options_.is_isolated};
  if (network_->wires() != nullptr) child.network = network_->wires()->NamespaceOf(node);
  if (options_.environment) child.environment = options_.environment(node);
  KEEL_ASSIGN_OR_RETURN(started.process, Child::Start(child));
  network_->SetProcess(node, started.process->pid());
  started.state = NodeState::kRunning;
  started.has_given_up = false;
  return {};
}

bool Cluster::MayLoseData(size_t node) const {
  size_t affected = 0;
  for (size_t i = 0; i < size(); i++) {
    if (i == node || nodes_[i].is_damaged || nodes_[i].is_withdrawn) affected++;
  }
  return affected <= (size() - 1) / 2;
}

// This plays an operator, so it reads the words of the log: a run tests that the advice is right.
Cluster::Advice Cluster::ReadAdvice(size_t node) const {
  if (!nodes_[node].is_damaged) return Advice::kNone;
  std::ifstream file(LogOf(node), std::ios::ate);
  file.seekg(std::max(static_cast<std::streamoff>(nodes_[node].log_begin),
                      static_cast<std::streamoff>(file.tellg()) - kAdviceBytes));
  Advice advice = Advice::kNone;
  for (std::string line; std::getline(file, line);) {
    const auto says = [&](const char* text) { return line.find(text) != std::string::npos; };
    if (says("delete the store")) return Advice::kDeleteStore;
    if (says("Restart this member") || says("send it a new copy")) advice = Advice::kRestart;
  }
  return advice;
}

Status Cluster::FollowAdvice(size_t node) {
  const Advice advice = ReadAdvice(node);
  if (advice == Advice::kNone) return {};
  const bool deletes = advice == Advice::kDeleteStore;
  notes_.push_back(NameOf(node) + " found damage and asked for " +
                   (deletes ? "the deletion of its store" : "a restart"));
  if (!deletes) return {};
  std::error_code error;
  std::filesystem::remove_all(DataOf(node) + "/kv", error);
  // A member does not start without this directory.
  if (!error) std::filesystem::create_directory(DataOf(node) + "/kv", error);
  return error ? Internal("deleting the store of " + NameOf(node) + ": " + error.message())
               : Status();
}

Status Cluster::AwaitFreePorts(size_t node) const {
  if (claim_ == nullptr) return {};  // no other program runs in a namespace
  for (const uint16_t port : {ports_[node].peer, ports_[node].client}) {
    AdaptiveTimeout timeout = For(kStartTimeout);
    while (!IsPortFree(ports_[node].host, port)) {
      if (timeout.IsOver()) {
        return Unavailable("another program is using port " + std::to_string(port) + " of " +
                           NameOf(node));
      }
      std::this_thread::sleep_for(kClusterPollEvery);
    }
  }
  return {};
}

void Cluster::NoteDown(size_t node, bool has_given_up) {
  nodes_[node].state = NodeState::kDown;
  nodes_[node].has_given_up = has_given_up;
  network_->SetProcess(node, 0);
}

// Connects to the port of the node itself, because the port of the proxy is always open.
Status Cluster::AwaitPort(size_t node) {
  AdaptiveTimeout timeout = For(kStartTimeout);
  while (!timeout.IsOver()) {
    if (!nodes_[node].process->IsRunning()) return Ended(node);
    if (IsOpen(node)) return {};
    std::this_thread::sleep_for(kClusterPollEvery);
  }
  return DeadlineExceeded(NameOf(node) +
                          " did not open its client port in time; its log ends with\n" +
                          LogTail(node, 10));
}

bool Cluster::IsOpen(size_t node) const {
  return AcceptsConnections(ports_[node].host, ports_[node].client);
}

Status Cluster::KillNodes(const std::vector<size_t>& nodes) {
  for (const size_t node : nodes) KEEL_RETURN_IF_ERROR(nodes_[node].process->Send(SIGKILL));
  for (const size_t node : nodes) {
    const auto status = nodes_[node].process->WaitForEnd(For(kSignalTimeout));
    const bool is_killed = status && WIFSIGNALED(*status) && WTERMSIG(*status) == SIGKILL;
    if (!is_killed && !(status && (nodes_[node].may_end || HasAdvice(node)))) {
      return Internal(NameOf(node) + " did not end by SIGKILL: " +
                      (status ? HowItEnded(*status) : std::string("it is still running")));
    }
    NoteDown(node, /*has_given_up=*/false);
  }
  return {};
}

Status Cluster::RequestStop(size_t node) {
  Node& stopped = nodes_[node];
  KEEL_RETURN_IF_ERROR(stopped.process->Send(SIGTERM));
  stopped.state = NodeState::kStopping;
  stopped.stop_timeout = For(options_.stop_timeout);
  return {};
}

Result<std::optional<Cluster::StopOutcome>> Cluster::TakeStop(size_t node) {
  Node& stopped = nodes_[node];
  AdaptiveTimeout look = For(kStopPollInterval);
  AdaptiveTimeout* const timeout = &*stopped.stop_timeout;
  while (stopped.process->IsRunning() && !timeout->IsOver()) {
    if (look.IsOver()) return std::optional<StopOutcome>();
    std::this_thread::sleep_for(kClusterPollEvery);
  }
  const auto status = stopped.process->WaitForEnd(For(milliseconds(0)));
  if (!status && options_.target != Target::kKeel) {
    KEEL_RETURN_IF_ERROR(KillNodes({node}));
    return std::optional(StopOutcome::kKilled);
  }
  // After a clean shutdown etcd sends SIGTERM to itself, so both results count as clean.
  const bool is_clean = status && ((WIFEXITED(*status) && WEXITSTATUS(*status) == 0) ||
                                   (WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTERM));
  if (!is_clean && !(status && HasAdvice(node))) {
    return Internal(NameOf(node) + " did not shut down cleanly after SIGTERM: " +
                    (status ? HowItEnded(*status) : std::string("it is still running")));
  }
  NoteDown(node, /*has_given_up=*/false);
  return std::optional(StopOutcome::kEnded);
}

Status Cluster::PauseNode(size_t node) {
  Node& paused = nodes_[node];
  KEEL_RETURN_IF_ERROR(paused.process->Send(SIGSTOP));
  AdaptiveTimeout timeout = For(kSignalTimeout);
  while (paused.process->State() != 'T') {
    if (paused.may_end && TakeEnd(node, milliseconds(0))) return {};
    if (paused.process->State() == 'Z' && HasAdvice(node)) return {};  // CheckAlive restarts it
    if (timeout.IsOver()) {
      return Internal(NameOf(node) + " did not stop after SIGSTOP");
    }
    std::this_thread::sleep_for(kClusterPollEvery);
  }
  paused.state = NodeState::kPaused;
  return {};
}

Status Cluster::ResumeNode(size_t node) {
  if (nodes_[node].state != NodeState::kPaused) return {};
  KEEL_RETURN_IF_ERROR(nodes_[node].process->Send(SIGCONT));
  nodes_[node].state = NodeState::kRunning;
  return {};
}

Status Cluster::Ended(size_t node) const {
  return Internal(NameOf(node) + " exited unexpectedly; its log ends with\n" + LogTail(node, 10));
}

Status Cluster::CheckAlive() {
  for (size_t i = 0; i < size(); i++) {
    if (nodes_[i].is_withdrawn || nodes_[i].process == nullptr) continue;
    const NodeState state = nodes_[i].state;
    if (state == NodeState::kDown || state == NodeState::kStopping) continue;
    if (nodes_[i].process->IsRunning()) continue;
    if (nodes_[i].may_end) {
      TakeEnd(i, milliseconds(0));
    } else if (HasAdvice(i)) {
      KEEL_RETURN_IF_ERROR(StartNode(i));
    } else {
      return Ended(i);
    }
  }
  return {};
}

std::optional<int> Cluster::TakeEnd(size_t node, milliseconds timeout) {
  const auto status = nodes_[node].process->WaitForEnd(For(timeout));
  if (status) NoteDown(node, /*has_given_up=*/true);
  return status;
}

std::vector<size_t> Cluster::RunningNodes() {
  std::vector<size_t> running;
  for (size_t i = 0; i < size(); i++) {
    if (nodes_[i].is_withdrawn) continue;
    if (nodes_[i].may_end && nodes_[i].state == NodeState::kRunning) TakeEnd(i, milliseconds(0));
    if (nodes_[i].state == NodeState::kRunning) running.push_back(i);
  }
  return running;
}

std::string Cluster::LogTail(size_t node, size_t lines) const {
  std::ifstream file(LogOf(node));
  std::deque<std::string> last;
  std::string line;
  while (std::getline(file, line)) {
    // A node in trouble has many slow requests, and in an excerpt they would hide the cause.
    if (lines == SIZE_MAX || line.find("event=slow_request") == std::string::npos)
      last.push_back(line);
    if (last.size() > lines) last.pop_front();
  }
  std::string text;
  for (const std::string& each : last) text += each + "\n";
  return text;
}

}  // namespace keel::jepsen
