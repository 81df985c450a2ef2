#include "tools/keelctl/commands/backup/running_members.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "api/errors/errors.h"
#include "base/numbers.h"
#include "base/text.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/metrics.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {

namespace {

// A restore asks several times, and lost hosts often do not even refuse the connection.
constexpr uint64_t kProbeTimeoutUsMax = 10'000'000;
// A false answer must not make the search endless.
constexpr size_t kProbedUrlsMax = 4 * raft::Config::kMembersMax;

std::vector<ListedMember> ListMembersIn(const Metrics& metrics) {
  std::vector<ListedMember> list;
  for (const auto& [labels, votes] : metrics.Samples("keel_member_votes", {"id", "name", "url"})) {
    list.push_back({.id = NodeId(ParseUint(labels[0], 16).value_or(0)),
                    .name = Printable(labels[1]),
                    .url = Printable(labels[2]),
                    .votes = votes != 0});
  }
  return list;
}

Result<RestoreSource> ReadSourceIn(const Metrics& metrics) {
  const std::optional<MemberLabels> labels = FindMemberLabels(metrics);
  if (!labels.has_value() || !metrics.Find("keel_raft_last_term").has_value())
    return Unavailable("these are not the metrics of a member of Keel");
  const auto number = [&metrics](const char* name) {
    return static_cast<uint64_t>(std::clamp(metrics.ValueOr(name, 0), 0.0, 1e18));
  };
  RestoreSource source{
      .kind = RestoreSource::Kind::kOtherHost,
      .name = Printable(labels->name),
      .cluster_id = labels->cluster_id,
      .id = NodeId(labels->id),
      .last = {Index(number("keel_raft_last_index")), Term(number("keel_raft_last_term"))},
      .revision = Revision(number("etcd_debugging_mvcc_current_revision")),
      .members = ListMembersIn(metrics),
      .is_running = true,
      .can_commit = number("etcd_server_has_leader") != 0,
      .is_fenced = number("keel_fenced") != 0,
      .has_archive = number("keel_archive_enabled") != 0};
  if (number("keel_store_damaged") != 0) source.problem = "its store is damaged";
  if (number("keel_raft_state_lost") != 0) source.problem = "its store is incomplete";
  if (number("keel_raft_damaged") != 0) source.problem = "its log has lost entries";
  return source;
}

Result<RestoreSource> AskThrough(Calls& calls, const std::string& url) {
  const CallsOptions& options = calls.options();
  // This comes first, because a leader that has just lost its majority may still append entries.
  const auto read = HttpGet(options, url, "/readyz/linearizable_read", options.command_timeout_us);
  KEEL_ASSIGN_OR_RETURN(const MetricsPage page,
                        FetchMetrics(calls, url, options.command_timeout_us));
  KEEL_ASSIGN_OR_RETURN(RestoreSource source, ReadSourceIn(page.metrics));
  // A failed request does not show that the majority is lost: the port may serve only gRPC.
  if (read.ok() && (read->code == 200 || read->code == 503)) source.can_commit = read->code == 200;
  return source;
}

CallsOptions ProbeOptions(const CallsOptions& given, std::optional<keel::TlsOptions> tls) {
  return {.endpoints = given.endpoints,
          .dial_timeout_us = std::min(given.dial_timeout_us, kProbeTimeoutUsMax),
          .command_timeout_us = std::min(given.command_timeout_us, kProbeTimeoutUsMax),
          .tls = std::move(tls)};
}

}  // namespace

MemberProbe::MemberProbe(const CallsOptions& given)
    : given_(ProbeOptions(given, given.tls)),
      anonymous_(ProbeOptions(given, keel::TlsOptions{.verifies_server = false})) {}

// The host may not have the cluster's CA yet, or have the certificate of another cluster.
Result<RestoreSource> MemberProbe::AskOne(const std::string& url) {
  if (given_.CheckSettings().ok()) {
    Result<RestoreSource> answer = AskThrough(given_, url);
    if (ErrorKindOf(answer.status()) != ErrorKind::kTls) return answer;
  }
  return AskThrough(anonymous_, url);
}

RunningMembers MemberProbe::Ask(std::vector<std::string> urls) {
  RunningMembers found;
  std::set<std::string> probed = {""};
  while (true) {
    std::erase_if(urls, [&probed](const std::string& url) {
      return probed.size() > kProbedUrlsMax || !probed.insert(url).second;
    });
    if (urls.empty()) return found;
    const std::vector<std::string> round = std::exchange(urls, {});
    auto answers =
        QueryEach(round, [this](const std::string& url) { return std::optional(AskOne(url)); });
    for (size_t i = 0; i < round.size(); ++i) {
      Result<RestoreSource>& answer = *answers[i];
      if (ErrorKindOf(answer.status()) == ErrorKind::kTls) found.refusing_urls.push_back(round[i]);
      if (!answer.ok() || std::ranges::count(found.answers, answer->id, &RestoreSource::id) > 0)
        continue;
      for (const ListedMember& member : answer->members) urls.push_back(member.url);
      found.answers.push_back(*std::move(answer));
    }
  }
}

}  // namespace keel::ctl
