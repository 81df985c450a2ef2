#include "jepsen/sandbox/survey.h"

#include <algorithm>
#include <iomanip>
#include <sstream>
#include <string_view>

#include "base/text.h"
#include "jepsen/cluster/pages.h"
#include "jepsen/sandbox/control.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kSurveyTimeoutUs = 2'000'000;

// Fetches a page from all chosen members at once. A page is missing if its member has not replied
// with 200 in time.
std::vector<std::optional<std::string>> FetchPages(const Cluster& cluster,
                                                   const std::vector<bool>& is_chosen,
                                                   const std::string& path) {
  std::vector<PendingPage> fetches(cluster.size());
  for (size_t node = 0; node < cluster.size(); node++) {
    if (!is_chosen[node]) continue;
    fetches[node] = FetchPage(cluster.MetricsAddressOf(node), path, kSurveyTimeoutUs);
  }
  std::vector<std::optional<std::string>> pages;
  for (PendingPage& fetch : fetches) pages.push_back(fetch.valid() ? fetch.get() : std::nullopt);
  return pages;
}

std::string EndpointOf(Cluster* cluster, size_t node) {
  const Network::NodePorts& ports = cluster->network()->PortsOf(node);
  return ports.host + ":" + std::to_string(ports.client);
}

std::string DescribeProcess(const Cluster& cluster, size_t node) {
  if (cluster.StateOf(node) == Cluster::NodeState::kPaused) return "frozen";
  if (cluster.StateOf(node) != Cluster::NodeState::kDown) return "running";
  return cluster.HasGivenUp(node) ? "exited" : "killed";
}

std::string FormatMilliseconds(uint64_t time_us) {
  return (std::ostringstream() << std::setprecision(15) << static_cast<double>(time_us) / 1'000)
      .str();
}

std::string QuoteJson(std::string_view text) {
  std::string quoted;
  AppendJsonString(&quoted, text, JsonEscapes::kInvalidUtf8);
  return quoted;
}

}  // namespace

std::string NameOfEnd(const Cluster& cluster, size_t end) {
  return end == cluster.size() ? "clients" : cluster.NameOf(end);
}

std::string EndpointsOf(Cluster* cluster) {
  std::vector<std::string> endpoints;
  for (size_t node = 0; node < cluster->size(); node++)
    endpoints.push_back(EndpointOf(cluster, node));
  return Join(endpoints, ",");
}

std::string DescribeDelay(const LinkState& link) {
  const std::string longest = " to " + FormatMilliseconds(link.delay_us + link.jitter_us);
  return "delayed by " + FormatMilliseconds(link.delay_us) + (link.jitter_us > 0 ? longest : "") +
         " ms";
}

Survey::Survey(Cluster* cluster, const Links* links, const Disks* disks)
    : cluster_(cluster), links_(links), disks_(disks), is_running_(cluster->size(), false) {
  for (const size_t node : cluster->RunningNodes()) is_running_[node] = true;
  for (const std::optional<std::string>& page : FetchPages(*cluster, is_running_, "/metrics")) {
    replies_.emplace_back();
    if (!page) continue;
    replies_.back() = {.term = ReadMetric(*page, "keel_raft_term"),
                       .has_leader = ReadMetric(*page, "etcd_server_has_leader") == 1,
                       .is_leader = ReadMetric(*page, "etcd_server_is_leader") == 1};
  }
}

Result<size_t> Survey::FindLeader() const {
  if (!HasMajority(*links_, is_running_)) {
    return FailedPrecondition(
        "there can be no leader, because no member reaches a majority: heal the cluster first");
  }
  for (size_t node = 0; node < replies_.size(); node++) {
    if (!replies_[node] || !replies_[node]->is_leader) continue;
    std::vector<bool> is_in_term;
    for (const auto& reply : replies_)
      is_in_term.push_back(reply && reply->term == replies_[node]->term);
    if (links_->ReachesMajority(node, is_in_term)) return node;
  }
  return Status(kNotYet, "the members have not elected a leader");
}

Result<size_t> Survey::FindFollower() const {
  KEEL_ASSIGN_OR_RETURN(const size_t leader, FindLeader());
  if (is_running_.size() == 1) return InvalidArgument("a sandbox with one member has no follower");
  // The leader reaches a majority, so there is one.
  size_t node = 0;
  while (node == leader || !is_running_[node] || !links_->AreConnected(leader, node)) node++;
  return node;
}

Status Survey::CheckRecovered() const {
  if (!HasMajority(*links_, is_running_)) return {};
  KEEL_ASSIGN_OR_RETURN(const size_t leader, FindLeader());
  std::vector<bool> must_serve;
  for (size_t node = 0; node < is_running_.size(); node++) {
    must_serve.push_back(is_running_[node] && links_->AreConnected(leader, node));
  }
  const auto pages = FetchPages(*cluster_, must_serve, "/readyz/linearizable_read");
  for (size_t node = 0; node < pages.size(); node++) {
    if (!must_serve[node] || pages[node]) continue;
    return Status(kNotYet, cluster_->NameOf(node) + " does not serve reads; its log is " +
                               cluster_->LogOf(node));
  }
  return {};
}

std::string Survey::RoleOf(size_t node) const {
  if (!replies_[node]) return "unknown";
  if (!replies_[node]->is_leader) return replies_[node]->has_leader ? "follower" : "leaderless";
  const Result<size_t> leader = FindLeader();
  return leader.ok() && *leader == node ? "leader" : "stale-leader";
}

std::vector<Links::Way> Survey::FaultyWays() const {
  std::vector<Links::Way> ways;
  for (size_t from = 0; from <= links_->clients(); from++) {
    for (size_t to = 0; to <= links_->clients(); to++) {
      if (links_->At({.from = from, .to = to}) != LinkState())
        ways.push_back({.from = from, .to = to});
    }
  }
  return ways;
}

std::string Survey::ToText() const {
  std::ostringstream text;
  const auto add_row = [&](const std::vector<std::string>& cells) {
    text << std::left << std::setw(8) << cells[0] << std::setw(17) << cells[1] << std::setw(9)
         << cells[2] << std::setw(14) << cells[3] << std::setw(6) << cells[4] << cells[5] << '\n';
  };
  add_row({"MEMBER", "ENDPOINT", "STATE", "ROLE", "TERM", "PID"});
  for (size_t node = 0; node < replies_.size(); node++) {
    const pid_t process = cluster_->ProcessOf(node);
    add_row({cluster_->NameOf(node), EndpointOf(cluster_, node), DescribeProcess(*cluster_, node),
             replies_[node] ? RoleOf(node) : "-",
             replies_[node] ? std::to_string(replies_[node]->term) : "-",
             process == 0 ? "-" : std::to_string(process)});
  }
  text << '\n';
  const std::vector<Links::Way> ways = FaultyWays();
  if (ways.empty()) text << "All links work.\n";
  for (const Links::Way& way : ways) {
    const LinkState& link = links_->At(way);
    const bool is_symmetric = link == links_->At({.from = way.to, .to = way.from});
    if (is_symmetric && way.from > way.to) continue;
    text << NameOfEnd(*cluster_, way.from) << (is_symmetric ? " <-> " : " -> ")
         << NameOfEnd(*cluster_, way.to) << " is " << (link.is_cut ? "cut" : DescribeDelay(link))
         << ".\n";
  }
  for (size_t node = 0; node < replies_.size(); node++) {
    if (disks_->DelayUsOf(node) == 0) continue;
    text << "Each sync of " << cluster_->NameOf(node) << " is "
         << DescribeDelay({.delay_us = disks_->DelayUsOf(node)}) << ".\n";
  }
  if (!HasMajority(*links_, is_running_)) text << "No member reaches a majority, so writes fail.\n";
  text << "The logs are in " << cluster_->options().directory << ".";
  return text.str();
}

std::string Survey::ToJson() const {
  std::vector<std::string> members;
  for (size_t node = 0; node < replies_.size(); node++) {
    members.push_back("{\"name\":" + QuoteJson(cluster_->NameOf(node)) +
                      ",\"endpoint\":" + QuoteJson(EndpointOf(cluster_, node)) +
                      ",\"peer_url\":" + QuoteJson(cluster_->PeerUrl(node)) +
                      ",\"metrics\":" + QuoteJson(cluster_->MetricsAddressOf(node).ToString()) +
                      ",\"state\":" + QuoteJson(DescribeProcess(*cluster_, node)) +
                      ",\"role\":" + QuoteJson(RoleOf(node)) +
                      ",\"term\":" + std::to_string(replies_[node].value_or(Reply()).term) +
                      ",\"sync_delay_ms\":" + FormatMilliseconds(disks_->DelayUsOf(node)) +
                      ",\"pid\":" + std::to_string(cluster_->ProcessOf(node)) +
                      ",\"log\":" + QuoteJson(cluster_->LogOf(node)) + "}");
  }
  std::vector<std::string> links;
  for (const Links::Way& way : FaultyWays()) {
    const LinkState& link = links_->At(way);
    links.push_back("{\"from\":" + QuoteJson(NameOfEnd(*cluster_, way.from)) +
                    ",\"to\":" + QuoteJson(NameOfEnd(*cluster_, way.to)) +
                    ",\"cut\":" + (link.is_cut ? "true" : "false") +
                    ",\"delay_ms\":" + FormatMilliseconds(link.delay_us) +
                    ",\"jitter_ms\":" + FormatMilliseconds(link.jitter_us) + "}");
  }
  const Result<size_t> leader = FindLeader();
  return "{\"leader\":" + (leader.ok() ? QuoteJson(cluster_->NameOf(*leader)) : "null") +
         ",\"members\":[" + Join(members, ",") + "],\"links\":[" + Join(links, ",") + "]}";
}

}  // namespace keel::jepsen
