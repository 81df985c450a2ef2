#include "tools/keelctl/commands/cluster/survey.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <map>
#include <set>

#include "api/errors/list.h"
#include "api/etcdserverpb/kv.pb.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

namespace pb = etcdserverpb;
using SteadyClock = std::chrono::steady_clock;

double MillisecondsSince(SteadyClock::time_point began) {
  return std::chrono::duration<double, std::milli>(SteadyClock::now() - began).count();
}

double WallSeconds() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

// Reads the metrics and the member's clock from one page. Keel reports its clock as a metric; for
// etcd, the Date header gives it in whole seconds.
void QueryMetrics(Calls& calls, SurveyedMember* member, uint64_t timeout_us) {
  const double before = WallSeconds();
  const auto page = FetchMetrics(calls, member->endpoint, timeout_us);
  const double after = WallSeconds();
  if (!page.ok()) return;
  member->metrics = page->metrics;
  if (const auto reported = member->metrics.Find("keel_clock_seconds")) {
    member->clock_ahead_seconds = *reported - (before + after) / 2;
    member->clock_error_seconds = (after - before) / 2;
    return;
  }
  if (page->date_seconds == 0) return;
  const double member_clock = static_cast<double>(page->date_seconds) + 0.5;
  member->clock_ahead_seconds = member_clock - (before + after) / 2;
  member->clock_error_seconds = 0.5 + (after - before) / 2;
}

SurveyedMember QueryMember(Calls& calls, const std::string& endpoint, uint64_t timeout_us) {
  SurveyedMember member{.endpoint = endpoint};
  const auto began = SteadyClock::now();
  const auto status = calls.At<pb::StatusResponse>(endpoint, method::kStatus, pb::StatusRequest(),
                                                   {.timeout_us = timeout_us});
  member.answered_in_ms = MillisecondsSince(began);
  if (!status.ok()) {
    member.reason = DescribeFailure(status.status());
    return member;
  }
  member.answers = true;
  member.status = *status;
  QueryMetrics(calls, &member, timeout_us);
  return member;
}

// Returns the endpoint as HOST:PORT, so that different spellings of one address are equal.
std::string AddressOf(const std::string& endpoint) {
  const auto address = ParseEndpoint(endpoint);
  return address.ok() ? address->ToString() : endpoint;
}

// Queries each address once: first the URLs that members advertise, then the given endpoints.
std::vector<SurveyedMember> QueryAllEndpoints(Calls& calls, const pb::MemberListResponse& list,
                                              uint64_t timeout_us) {
  std::vector<std::string> all;
  for (const pb::Member& member : list.members()) {
    all.insert(all.end(), member.clienturls().begin(), member.clienturls().end());
  }
  const std::vector<std::string>& given = calls.options().endpoints;
  all.insert(all.end(), given.begin(), given.end());
  std::set<std::string> known;
  std::erase_if(all, [&known](const std::string& endpoint) {
    return !known.insert(AddressOf(endpoint)).second;
  });
  return QueryEach(
      all, [&](const std::string& endpoint) { return QueryMember(calls, endpoint, timeout_us); });
}

// Finds the member among the replies by its id. With forwarded ports or containers, the address
// that it advertises may not be reachable from here, or may belong to another member.
SurveyedMember FindReplyOf(const pb::Member& member, const std::vector<SurveyedMember>& replies) {
  SurveyedMember located{.member = member, .reason = "it has not started yet"};
  if (!member.clienturls().empty()) located.endpoint = member.clienturls(0);
  for (const SurveyedMember& each : replies) {
    if (each.answers && each.status.header().member_id() == member.id()) {
      located = each;
      located.member = member;
      return located;
    }
    if (!located.endpoint.empty() && AddressOf(each.endpoint) == AddressOf(located.endpoint)) {
      located.reason = each.answers ? "another member answers at this address" : each.reason;
    }
  }
  return located;
}

void ReadThroughConsensus(Calls& calls, Survey* survey, uint64_t timeout_us) {
  pb::RangeRequest read;
  read.set_key("health");
  read.set_limit(1);
  const auto began = SteadyClock::now();
  const auto answer =
      calls.Any<pb::RangeResponse>(method::kRange, read, {.timeout_us = timeout_us});
  if (answer.ok() || answer.status().code() == Code::kPermissionDenied) {
    survey->read_ms = MillisecondsSince(began);
  } else {
    survey->read_reason = DescribeFailure(answer.status());
  }
}

std::string SuccessorOf(const SurveyedMember& member) {
  return member.metrics.Label("keel_replaced_by_info", "cluster_id");
}

// Nobody can log in while the cluster commits nothing, and the successor of a replaced cluster may
// refuse the login at one of its endpoints. But the metrics need no login. Returns nothing if they
// show no such cause, or if no member has Keel's metrics.
std::optional<Survey> SurveyByMetrics(Calls& calls, uint64_t timeout_us) {
  const auto query = [&](const std::string& endpoint) {
    // FetchMetrics() would try gRPC too, and so wait for another login.
    const auto page = HttpGet(calls.options(), endpoint, "/metrics", timeout_us);
    return SurveyedMember{.endpoint = endpoint,
                          .answers = true,
                          .metrics = page.ok() ? Metrics::Parse(page->body) : Metrics()};
  };
  std::vector<SurveyedMember> replies = QueryEach(calls.options().endpoints, query);
  // The first reply says which cluster is meant.
  std::stable_partition(replies.begin(), replies.end(),
                        [](const auto& each) { return !SuccessorOf(each).empty(); });
  uint64_t cluster_id = 0;
  bool has_leader = false;
  Survey survey;
  std::map<uint64_t, SurveyedMember> by_id;
  for (SurveyedMember& each : replies) {
    const std::optional<MemberLabels> labels = FindMemberLabels(each.metrics);
    if (!labels.has_value()) continue;
    each.status.mutable_header()->set_member_id(labels->id);
    each.status.mutable_header()->set_cluster_id(labels->cluster_id);
    if (cluster_id == 0) cluster_id = labels->cluster_id;
    if (cluster_id != labels->cluster_id) {
      survey.foreign_endpoints.push_back(std::move(each));
      continue;
    }
    has_leader |= each.metrics.ValueOr("etcd_server_has_leader", 0) != 0;
    for (const auto& [peer, one] : each.metrics.ByLabel("etcd_network_known_peers", "Remote")) {
      by_id.try_emplace(ParseUint(peer, 16).value_or(0),
                        SurveyedMember{.endpoint = "(unknown)",
                                       .reason = "it is down, or missing in --endpoints"});
    }
    each.member.set_name(labels->name);
    const auto number = [&each](std::string_view name) {
      return static_cast<uint64_t>(each.metrics.ValueOr(name, 0));
    };
    each.status.set_raftterm(number("keel_raft_term"));
    each.status.set_raftappliedindex(number("etcd_server_proposals_applied_total"));
    each.status.set_dbsize(static_cast<int64_t>(number("etcd_mvcc_db_total_size_in_bytes")));
    if (number("etcd_server_is_leader") != 0) each.status.set_leader(labels->id);
    each.member.set_islearner(number("etcd_server_is_learner") != 0);
    each.status.set_islearner(each.member.islearner());
    by_id[labels->id] = std::move(each);
  }
  if (by_id.empty()) return std::nullopt;
  for (auto& [id, member] : by_id) {
    member.member.set_id(id);
    survey.members.push_back(std::move(member));
  }
  survey.read_reason = has_leader ? "the majority waits for data" : "there is no leader";
  if (has_leader && !survey.AwaitsData() && survey.ReplacedBy().empty()) return std::nullopt;
  return survey;
}

}  // namespace

// A member that is cut off may believe a removed host, so a leader knows better.
std::string Survey::ReplacedBy() const {
  if (const SurveyedMember* const leads = leader()) return SuccessorOf(*leads);
  for (const SurveyedMember& each : members) {
    if (std::string id = SuccessorOf(each); !id.empty()) return id;
  }
  return "";
}

bool Survey::HasMetric(std::string_view name) const {
  return std::ranges::any_of(
      members, [name](const SurveyedMember& each) { return each.metrics.ValueOr(name, 0) != 0; });
}

std::string SurveyedMember::name() const {
  if (!member.name().empty()) return member.name();
  if (member.id() != 0) return Hex(member.id());
  return endpoint;
}

uint32_t SurveyedMember::version_max() const {
  return static_cast<uint32_t>(metrics.ValueOr("keel_cluster_version_max", 0));
}

uint32_t Survey::ClusterVersion() const {
  double newest = 0;
  for (const SurveyedMember& each : members) {
    newest = std::max(newest, each.metrics.ValueOr("keel_cluster_version", 0));
  }
  return static_cast<uint32_t>(newest);
}

const SurveyedMember* Survey::leader() const {
  const SurveyedMember* best = nullptr;
  for (const SurveyedMember& each : members) {
    if (!each.leads()) continue;
    // A former leader that was cut off may still believe that it leads, so use the newest term.
    if (best == nullptr || each.status.raftterm() > best->status.raftterm()) best = &each;
  }
  return best;
}

bool Survey::HasLeader() const {
  return std::any_of(members.begin(), members.end(), [](const SurveyedMember& each) {
    return each.answers && each.status.leader() != 0;
  });
}

bool Survey::IsUp(const SurveyedMember& member) const {
  if (member.answers) return true;
  const std::string id = Hex(member.member.id());
  return std::any_of(members.begin(), members.end(), [&id](const SurveyedMember& each) {
    const auto peers = each.metrics.ByLabel("etcd_network_active_peers", "Remote");
    const auto found = peers.find(id);
    return each.answers && found != peers.end() && found->second > 0;
  });
}

bool Survey::IsDown(const SurveyedMember& member) const {
  const bool is_known = std::any_of(members.begin(), members.end(), [](const SurveyedMember& each) {
    return each.answers && !each.metrics.ByLabel("etcd_network_active_peers", "Remote").empty();
  });
  return is_known && !IsUp(member);
}

size_t Survey::voters() const {
  return static_cast<size_t>(
      std::count_if(members.begin(), members.end(),
                    [](const SurveyedMember& each) { return !each.member.islearner(); }));
}

size_t Survey::voters_up() const {
  return static_cast<size_t>(std::count_if(
      members.begin(), members.end(),
      [this](const SurveyedMember& each) { return !each.member.islearner() && IsUp(each); }));
}

bool Survey::HasQuorum() const { return read_ms.has_value() || voters_up() * 2 > voters(); }

bool Survey::LacksData(const SurveyedMember& member) const {
  if (member.metrics.ValueOr("keel_disk_full", 0) != 0) return true;
  const SurveyedMember* const leads = leader();
  if (leads == nullptr) return false;
  // A member whose store is only being repaired has the log, and helps to commit.
  const bool lacks_log = member.metrics.ValueOr("keel_raft_last_index", 0) <
                         leads->metrics.ValueOr("keel_raft_base_index", 0);
  auto sending = leads->metrics.ByLabel("etcd_network_snapshot_send_inflights_total", "To");
  return lacks_log && (!member.metrics.empty() || sending[Hex(member.member.id())] != 0);
}

bool Survey::AwaitsData() const {
  const auto whole = std::ranges::count_if(members, [this](const SurveyedMember& each) {
    return !each.member.islearner() && IsUp(each) && !LacksData(each);
  });
  return 2 * voters_up() > voters() && 2 * static_cast<size_t>(whole) <= voters();
}

static Result<Survey> AskMembers(Calls& calls) {
  Survey survey;
  const uint64_t timeout_us =
      std::min<uint64_t>(calls.options().command_timeout_us, calls.options().dial_timeout_us);
  const auto list = calls.Any<pb::MemberListResponse>(method::kMemberList, pb::MemberListRequest());
  if (!list.ok()) {
    if (auto stopped = SurveyByMetrics(calls, timeout_us)) return *std::move(stopped);
    if (NeverSent(list.status())) return list.status();
  }
  // Without a login no member answers, which must not look like a cluster that is down.
  if (HasReason(list.status(), ApiError::kUserEmpty)) {
    return Status(list.status().code(),
                  "this cluster has users and roles: give --user NAME:PASSWORD");
  }
  const pb::MemberListResponse members = list.ok() ? *list : pb::MemberListResponse();
  std::vector<SurveyedMember> replies = QueryAllEndpoints(calls, members, timeout_us);
  if (list.ok()) {
    survey.has_list = true;
    for (const pb::Member& member : members.members()) {
      survey.members.push_back(FindReplyOf(member, replies));
    }
    for (SurveyedMember& each : survey.members) {
      if (survey.IsJoining(each)) each.reason = "it is still receiving the cluster's data";
    }
    std::erase_if(replies, [&members](const SurveyedMember& each) {
      return !each.answers || each.status.header().cluster_id() == members.header().cluster_id();
    });
    survey.foreign_endpoints = std::move(replies);
  } else if (list.status().code() == Code::kPermissionDenied &&
             std::ranges::none_of(replies, &SurveyedMember::answers)) {
    return list.status();
  } else {
    survey.members = std::move(replies);
  }
  std::sort(survey.members.begin(), survey.members.end(),
            [](const SurveyedMember& a, const SurveyedMember& b) { return a.name() < b.name(); });
  const auto alarms =
      calls.Any<pb::AlarmResponse>(method::kAlarm, pb::AlarmRequest(), {.timeout_us = timeout_us});
  if (alarms.ok()) survey.alarms.assign(alarms->alarms().begin(), alarms->alarms().end());
  ReadThroughConsensus(calls, &survey, timeout_us);
  return survey;
}

Result<Survey> CollectSurvey(Calls& calls) {
  KEEL_RETURN_IF_ERROR(calls.CheckSettings());
  Result<Survey> survey = AskMembers(calls);
  // Calls that a signal has ended must not look like members that are down.
  if (interrupt::StopRequested()) return Cancelled("interrupted");
  // The successor may have answered the read.
  if (survey.ok() && !survey->ReplacedBy().empty()) {
    survey->read_ms.reset();
    survey->read_reason =
        "this cluster is fenced, because " + survey->ReplacedBy() + " has replaced it";
  }
  return survey;
}

double UsedBytes(const SurveyedMember& member) {
  return member.metrics.ValueOr("keel_live_bytes",
                                static_cast<double>(member.status.dbsizeinuse()));
}

double QuotaBytes(const SurveyedMember& member) {
  const double quota = member.metrics.ValueOr("etcd_server_quota_backend_bytes",
                                              static_cast<double>(member.status.dbsizequota()));
  return std::isinf(quota) ? 0 : quota;
}

}  // namespace keel::ctl
