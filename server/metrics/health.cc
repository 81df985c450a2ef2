#include "server/metrics/health.h"

#include <sys/resource.h>

#include <algorithm>
#include <span>
#include <sstream>
#include <utility>

#include "api/version.h"
#include "kv/store/scrubber.h"

namespace keel::metrics {

namespace {

// Many probes give up after one second.
constexpr uint64_t kSlowProbeReadUs = 500'000;
constexpr uint64_t kProbeProgressPollUs = 50'000;

// A health check that is still running. It ends when all parts have arrived or at its timeout. The
// parts come from several roles and are combined on the client thread.
struct HealthCheck {
  node::Node* node = nullptr;
  Executor* executor = nullptr;
  net::HttpCall call;
  std::function<net::HttpResponse(const Finding&)> format;
  Finding finding;
  bool awaits_state = true;
  bool awaits_read = false;
  bool answered = false;

  void Answer() {
    if (!std::exchange(answered, true)) call.Respond(format(finding));
  }
  void OnRead(bool reads) {
    if (!std::exchange(awaits_read, false)) return;
    finding.reads = reads;
    if (!awaits_state) Answer();
  }
};
using HealthCheckPtr = std::shared_ptr<HealthCheck>;

// Lets the read pass once the apply role has the entry at `index`, and a long command has
// advanced beyond `steps`.
void PassOnProgress(const HealthCheckPtr& check, Index index, uint64_t steps) {
  if (check->answered) return;
  if (check->node->status().delivered >= index &&
      check->node->operations().long_command_steps.value() > steps) {
    return check->OnRead(true);
  }
  check->executor->PostAfter(kProbeProgressPollUs, [=] { PassOnProgress(check, index, steps); });
}

void CheckRead(const HealthCheckPtr& check, node::ReadWait wait) {
  if (!check->awaits_read) return;
  const auto done = [check, wait](const node::ReadOutcome& outcome, const node::ReadTimes& times) {
    const bool is_confirmed = !std::holds_alternative<raft::ReadRefusal>(outcome);
    check->executor->Post([check, wait, is_confirmed, index = times.index] {
      if (wait == node::ReadWait::kForState) return check->OnRead(is_confirmed);
      if (is_confirmed)
        PassOnProgress(check, index, check->node->operations().long_command_steps.value());
    });
  };
  check->node->Read(done, wait);
}

// Reads a key that need not exist, as etcd does. This shows whether the engine can be read.
void CheckState(const HealthCheckPtr& check) {
  const std::shared_ptr<const kv::ReadView> view = check->node->view();
  const bool reads_locally = view->Get("health", view->revision()).ok();
  const bool is_fenced = view->fence() != kv::Fence::kNone;
  const bool is_damaged = !kv::FindKnownDamage(view->engine()).ok();
  check->executor->Post([check, reads_locally, is_fenced, is_damaged] {
    check->finding.reads_locally = reads_locally;
    check->finding.is_fenced = is_fenced;
    check->finding.is_damaged = is_damaged;
    for (const auto& [kind, member] : check->node->alarms()) {
      check->finding.is_corrupt |= kind == kv::AlarmKind::kCorrupt;
      check->finding.is_full |= kind == kv::AlarmKind::kNoSpace;
    }
    check->awaits_state = false;
    if (!check->awaits_read) check->Answer();
  });
}

bool Excludes(const std::string& query, std::string_view alarm) {
  const std::vector<std::string> excluded = QueryValues(query, "exclude");
  return std::find(excluded.begin(), excluded.end(), alarm) != excluded.end();
}

// As in Go's HTTP server, a parameter without a value counts as set.
bool IsRequested(const std::string& query, std::string_view name) {
  const std::vector<std::string> values = QueryValues(query, name);
  return !values.empty() && values.front() != "false" && values.front() != "0";
}

struct Check {
  std::string_view name;
  bool Finding::* passes;
  std::string_view reason;  // shown if the check fails
  bool wanted = true;       // the value with which the check passes
};
constexpr Check kLocalRead = {"serializable_read", &Finding::reads_locally,
                              "this member's state could not be read in time"};
constexpr Check kReadyChecks[] = {
    {"leader", &Finding::has_leader, "this member knows no leader, or its disk is full"},
    {"linearizable_read", &Finding::reads, "no majority confirmed a read in time"},
    kLocalRead,
    {"data_corruption", &Finding::is_corrupt, "alarm activated: CORRUPT", false},
    {"non_learner", &Finding::is_learner, "this member is a learner", false},
    {"not_fenced", &Finding::is_fenced, "another cluster has taken over", false},
    {"not_damaged", &Finding::is_damaged, "this member's store is damaged: see its log", false},
    {"serving", &Finding::is_unready, "this member is starting, joining or stopping", false}};
constexpr Check kLiveChecks[] = {kLocalRead};

net::HttpResponse ChecksResponse(std::span<const Check> checks, const Finding& finding,
                                 const std::string& query, std::string_view only) {
  bool all_pass = true;
  std::string body;
  for (const Check& check : checks) {
    if (only.empty() ? Excludes(query, check.name) : check.name != only) continue;
    const bool passes = finding.*check.passes == check.wanted;
    all_pass = all_pass && passes;
    if (passes) {
      body += "[+]" + std::string(check.name) + " ok\n";
    } else {
      body += "[-]" + std::string(check.name) + " failed: " + std::string(check.reason) + '\n';
    }
  }
  if (!all_pass) return {.status = 503, .body = body};
  return {.body = IsRequested(query, "verbose") ? body + "ok\n" : "ok\n"};
}

// Returns the variables of etcd that do not describe Go's runtime, except the command line, which
// may contain secrets.
std::string Variables(const node::NodeStatus& status) {
  constexpr const char* kStates[] = {"Follower", "PreCandidate", "Candidate", "Leader"};
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  std::ostringstream out;
  out << R"({"file_descriptor_limit":)" << limit.rlim_cur << R"(,"raft.status":{"id":")" << std::hex
      << status.id.value() << R"(","lead":")" << status.leader.value() << std::dec << R"(","term":)"
      << status.term.value() << R"(,"commit":)" << status.commit.value() << R"(,"applied":)"
      << status.applied.value() << R"(,"raftState":"State)"
      << kStates[static_cast<size_t>(status.role)] << R"("}})";
  return out.str();
}

}  // namespace

std::vector<std::string> QueryValues(const std::string& query, std::string_view name) {
  std::vector<std::string> values;
  for (size_t begin = 0; begin < query.size();) {
    const size_t end = std::min(query.find('&', begin), query.size());
    const std::string part = query.substr(begin, end - begin);
    const size_t equals = std::min(part.find('='), part.size());
    if (part.substr(0, equals) == name)
      values.push_back(part.substr(std::min(equals + 1, part.size())));
    begin = end + 1;
  }
  return values;
}

net::HttpResponse HealthResponse(const Finding& finding, const std::string& query) {
  std::string reason;
  if (finding.is_corrupt && !Excludes(query, "CORRUPT")) reason = "ALARM CORRUPT";
  if (finding.is_full && !Excludes(query, "NOSPACE")) reason = "ALARM NOSPACE";
  if (IsRequested(query, "serializable")) {
    if (!finding.reads_locally)
      reason = "RANGE ERROR: this member's state could not be read in time";
  } else {
    // The other form serves as a liveness probe, and a restart repairs nothing.
    if (finding.is_damaged && !Excludes(query, "DAMAGED"))
      reason = "DAMAGED: this member's store is damaged: see its log";
    if (finding.is_unready) reason = "NOT SERVING: this member is starting, joining or stopping";
    if (!finding.reads) reason = "QGET ERROR: no linearizable read in time";
    if (!finding.has_leader) reason = "RAFT NO LEADER";
    if (finding.is_disk_full)
      reason = "DISK FULL: this member takes no entries: free space on its disk";
    if (finding.is_fenced) reason = "FENCED: another cluster has taken over";
  }
  return {.status = reason.empty() ? 200 : 503,
          .content_type = "application/json",
          .body = std::string("{\"health\":\"") + (reason.empty() ? "true" : "false") +
                  "\",\"reason\":\"" + reason + "\"}"};
}

net::HttpResponse ReadyResponse(const Finding& finding, const std::string& query,
                                std::string_view only) {
  return ChecksResponse(kReadyChecks, finding, query, only);
}

net::HttpResponse LiveResponse(const Finding& finding, const std::string& query,
                               std::string_view only) {
  return ChecksResponse(kLiveChecks, finding, query, only);
}

net::HttpResponse VersionResponse() {
  return {.content_type = "application/json",
          .body = "{\"etcdserver\":\"" + std::string(kEtcdVersion) + "\",\"etcdcluster\":\"" +
                  std::string(kEtcdVersion) + "\"}"};
}

void Health::AddTo(net::HttpTable* table) {
  AddProbesTo(table);
  table->Add({"GET", "/version"},
             [](net::HttpCall call, const net::HttpRequest&) { call.Respond(VersionResponse()); });
  table->Add({"GET", "/debug/vars"}, [this](net::HttpCall call, const net::HttpRequest&) {
    call.Respond(
        {.content_type = "application/json", .body = Variables(environment_.node->status())});
  });
}

void Health::AddProbesTo(net::HttpTable* table) {
  table->Add({"GET", "/health"}, [this](net::HttpCall call, const net::HttpRequest& request) {
    const std::string query(request.query);
    const Reach reach = IsRequested(query, "serializable") ? Reach::kHere : Reach::kCluster;
    Poll(call, reach, [this, query](const Finding& finding) {
      net::HttpResponse answer = HealthResponse(finding, query);
      ++(answer.status == 200 ? successes_ : failures_);
      return answer;
    });
  });
  const auto add = [this, table](std::string path, std::string_view only, auto answer,
                                 Reach reach) {
    table->Add({"GET", std::move(path)}, [this, only, answer, reach](
                                             net::HttpCall call, const net::HttpRequest& request) {
      Poll(call, reach, [answer, only, query = std::string(request.query)](const Finding& finding) {
        return answer(finding, query, only);
      });
    });
  };
  add("/readyz", {}, ReadyResponse, Reach::kCluster);
  add("/livez", {}, LiveResponse, Reach::kHere);
  for (const Check& check : kReadyChecks) {
    const Reach reach = check.name == "linearizable_read" ? Reach::kCluster : Reach::kHere;
    add("/readyz/" + std::string(check.name), check.name, ReadyResponse, reach);
  }
  for (const Check& check : kLiveChecks) {
    add("/livez/" + std::string(check.name), check.name, LiveResponse, Reach::kHere);
  }
}

void Health::AddTo(Page* page) const {
  page->Add({"etcd_server_health_success", "Requests for /health that found this member healthy.",
             Page::Kind::kCounter},
            static_cast<double>(successes_));
  page->Add({"etcd_server_health_failures",
             "Requests for /health that found this member unhealthy.", Page::Kind::kCounter},
            static_cast<double>(failures_));
}

void Health::Poll(net::HttpCall call, Reach reach, Format format) {
  const node::NodeStatus status = environment_.node->status();
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  auto check = std::make_shared<HealthCheck>();
  check->node = environment_.node;
  check->executor = environment_.executor;
  check->call = call;
  check->format = std::move(format);
  check->finding.has_leader = status.had_leader_lately;
  check->finding.is_disk_full = status.is_disk_full;
  check->finding.is_learner =
      self != nullptr && self->learns && !status.membership->IsReadReplica(status.id);
  check->finding.is_unready = !environment_.is_ready();
  // Without a leader the read would only time out, so do not wait for it.
  check->awaits_read = reach == Reach::kCluster && check->finding.has_leader;
  check->executor->PostAfter(environment_.timeout_us, [check] { check->Answer(); });
  CheckRead(check, node::ReadWait::kForState);
  check->executor->PostAfter(kSlowProbeReadUs,
                             [check] { CheckRead(check, node::ReadWait::kForLeader); });
  check->node->AwaitApplyProgress(
      [check, reader = environment_.reader] { reader->Post([check] { CheckState(check); }); });
}

}  // namespace keel::metrics
