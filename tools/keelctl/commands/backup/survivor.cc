// survivor: compares the members that are left after the majority was lost, and says how to go on.
//
// Running members are judged by their metrics alone, because without a majority nobody can log in.
#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "net/io/system_clock.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/metrics.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/survivor_choice.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// Returns nothing unless these are the complete metrics of a member of Keel.
std::optional<Survivor> SurvivorInMetrics(const Metrics& metrics) {
  const std::optional<MemberLabels> labels = FindMemberLabels(metrics);
  const std::optional<double> term = metrics.Find("keel_raft_last_term");
  const std::optional<double> index = metrics.Find("keel_raft_last_index");
  if (!labels.has_value() || !term.has_value() || !index.has_value()) return std::nullopt;
  Survivor survivor{.member = {.cluster_id = labels->cluster_id,
                               .id = NodeId(labels->id),
                               .last_term = Term(static_cast<uint64_t>(*term)),
                               .last_index = Index(static_cast<uint64_t>(*index))},
                    .data_dir = labels->data_dir};
  restore::StoppedMember& member = survivor.member;
  for (const auto& [peer, active] : metrics.ByLabel("etcd_network_active_peers", "Remote")) {
    member.names.try_emplace(NodeId(ParseUint(peer, 16).value_or(0)));
  }
  member.names[member.id] = labels->name;
  if (metrics.ValueOr("keel_store_damaged", 0) != 0) member.problem = "its store is damaged";
  if (metrics.ValueOr("keel_raft_state_lost", 0) != 0) member.problem = "its store is incomplete";
  if (metrics.ValueOr("keel_raft_damaged", 0) != 0) member.problem = "its log has lost entries";
  return survivor;
}

struct RunningMember {
  std::optional<Survivor> survivor;
  bool has_quorum = false;
};

RunningMember AskRunningMember(Calls& calls, const std::string& endpoint) {
  const uint64_t timeout_us = calls.options().command_timeout_us;
  // This comes first, because a leader that has just lost its majority may still append entries.
  const auto read = HttpGet(calls.options(), endpoint, "/readyz/linearizable_read", timeout_us);
  const auto page = FetchMetrics(calls, endpoint, timeout_us);
  if (!page.ok()) return {};
  // A failed request does not show that the majority is lost: the port may serve only gRPC.
  const bool has_answered = read.ok() && (read->code == 200 || read->code == 503);
  return {.survivor = SurvivorInMetrics(page->metrics),
          .has_quorum = has_answered ? read->code == 200
                                     : page->metrics.ValueOr("etcd_server_has_leader", 0) != 0};
}

Result<std::vector<Survivor>> AskRunningMembers(Calls& calls) {
  KEEL_RETURN_IF_ERROR(calls.CheckSettings());
  std::vector<std::string> endpoints = calls.options().endpoints;
  const auto listed = MembersOf(calls);
  const etcdserverpb::MemberListResponse list =
      listed.ok() ? *listed : etcdserverpb::MemberListResponse();
  for (const etcdserverpb::Member& member : list.members()) {
    endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
  }
  std::map<NodeId, Survivor> found;
  for (RunningMember& each : QueryEach(endpoints, [&calls](const std::string& endpoint) {
         return AskRunningMember(calls, endpoint);
       })) {
    if (!each.survivor.has_value()) continue;
    if (each.has_quorum) {
      return FailedPrecondition(each.survivor->name() +
                                " has a majority, so no recovery is needed: see keelctl doctor");
    }
    for (const etcdserverpb::Member& member : list.members()) {
      if (!member.name().empty()) each.survivor->member.names[NodeId(member.id())] = member.name();
    }
    found.emplace(each.survivor->member.id, *each.survivor);
  }
  if (found.empty()) {
    return Unavailable(
        "no member of Keel answers: check --endpoints, or name the data directories of stopped "
        "members");
  }
  std::vector<Survivor> survivors;
  survivors.reserve(found.size());
  for (const auto& [id, survivor] : found) survivors.push_back(survivor);
  return survivors;
}

Result<Survivor> InspectDataDirectory(const CommandContext& context, const std::string& path) {
  const net::SystemClock clock;
  const std::string temporary = context.Variable("TMPDIR");
  KEEL_ASSIGN_OR_RETURN(const std::string key, MemberKeyOf(context));
  Survivor survivor;
  KEEL_ASSIGN_OR_RETURN(
      survivor.member,
      restore::InspectStoppedMember({.clock = &clock,
                                     .data_dir = path,
                                     .encryption_key = key,
                                     .scratch_parent = temporary.empty() ? "/tmp" : temporary}));
  std::error_code ignored;
  survivor.data_dir = std::filesystem::absolute(path, ignored);
  // A command may contain a secret, so it is not repeated.
  if (const std::string& file = context.flags().Text("encryption-key-file"); !file.empty()) {
    survivor.key_flag =
        "--encryption-key-file=" + std::filesystem::absolute(file, ignored).string();
  }
  return survivor;
}

Result<std::vector<Survivor>> CollectSurvivors(CommandContext& context) {
  if (context.words().empty()) return AskRunningMembers(context.calls());
  std::vector<Survivor> survivors;
  for (const std::string& path : context.words()) {
    if (std::error_code ignored; std::filesystem::is_directory(path, ignored)) {
      // `cluster init` and the Helm chart keep the data one level below the directory that people
      // know.
      const bool is_parent = std::filesystem::exists(path + "/data/VERSION", ignored);
      KEEL_ASSIGN_OR_RETURN(Survivor survivor,
                            InspectDataDirectory(context, is_parent ? path + "/data" : path));
      survivors.push_back(std::move(survivor));
      continue;
    }
    KEEL_ASSIGN_OR_RETURN(const std::string text, ReadFile(path));
    const auto reported = ParseSurvivorReport(text);
    if (!reported.ok()) return reported.status().WithContext(path);
    survivors.insert(survivors.end(), reported->begin(), reported->end());
  }
  return survivors;
}

std::string SaveCommandFor(const Survivor& survivor) {
  return "keelctl snapshot save survivor.keel --data-dir=" + ShellQuote(survivor.data_dir) +
         (survivor.key_flag.empty() ? "" : " " + ShellQuote(survivor.key_flag));
}

std::string ExplainChoice(const SurvivorChoice& choice) {
  const Survivor& chosen = choice.ranked[choice.chosen];
  Table table{.heading = {"NAME", "LAST TERM", "LAST INDEX", "DATA DIRECTORY"}};
  std::string warnings;
  for (const Survivor& each : choice.ranked) {
    table.rows.push_back({each.name(), std::to_string(each.member.last_term.value()),
                          std::to_string(each.member.last_index.value()), each.data_dir});
    if (each.member.problem.empty()) continue;
    const bool is_ahead = &each < &chosen;
    warnings += "Warning: " + each.name() + " cannot be used, because " + each.member.problem +
                (is_ahead ? ". Its log is newer than that of " + chosen.name() +
                                ", so acknowledged writes may be lost: keep its directory.\n"
                          : ". Writes that only it had are lost.\n");
  }
  if (!choice.missing.empty()) {
    warnings += "Not compared: " + Join(choice.missing, ", ") +
                ". If one still has its disk, start it, or stop all members and compare all their "
                "data directories.\n";
  }
  std::set<NodeId> undamaged;
  for (const Survivor& each : choice.ranked) {
    if (each.member.problem.empty() && chosen.member.names.contains(each.member.id)) {
      undamaged.insert(each.member.id);
    }
  }
  // Learners count as members here, because a survivor does not report which members may vote.
  const std::string share = std::to_string(undamaged.size()) + " of " +
                            std::to_string(chosen.member.names.size()) + " members";
  if (2 * undamaged.size() > chosen.member.names.size()) {
    warnings += share +
                " are undamaged. Try to start them together first, and check the network between "
                "them: if they include a majority of "
                "the voters, the cluster recovers by itself and loses nothing. Learners do not "
                "count, and without that majority acknowledged writes may be missing.\n";
  } else {
    warnings += "Warning: the comparison found only " + share +
                " undamaged, so acknowledged writes may be missing.\n";
  }
  return table.DrawPlain() + "\nRecover from " + chosen.name() + ". The lost cluster has the id " +
         Hex(chosen.member.cluster_id) + ".\n" + warnings +
         "\n1. Stop all members, and keep the others from ever starting again, also at boot.\n2. "
         "On the host of " +
         chosen.name() + ", save a snapshot:\n     " + SaveCommandFor(chosen) + "\n3. Start " +
         chosen.name() +
         " with its usual flags and --force-new-cluster. If its last start had that flag too,\n   "
         "first delete the file `forced` in its data directory.\n4. Remove that flag from its "
         "settings, "
         "and add new members: see docs/reference/recovery.md.\n\nWith the Helm chart, follow "
         "docs/guides/kubernetes.md instead.\nAfter `keelctl cluster init`, replace steps 3 and 4 "
         "by "
         "`keelctl cluster recover` on that host.\n";
}

std::string ChoiceAsJson(const SurvivorChoice& choice) {
  JsonArray members;
  for (const Survivor& each : choice.ranked) {
    members.Add(JsonObject()
                    .Text("name", each.name())
                    .Text("id", Hex(each.member.id.value()))
                    .Unsigned("lastTerm", each.member.last_term.value())
                    .Unsigned("lastIndex", each.member.last_index.value())
                    .Text("dataDir", each.data_dir)
                    .Text("problem", each.member.problem)
                    .End());
  }
  JsonArray missing;
  for (const std::string& name : choice.missing) missing.Add(JsonString(name));
  return JsonObject()
             .Text("survivor", choice.ranked[choice.chosen].name())
             .Raw("members", members.End())
             .Raw("notCompared", missing.End())
             .End() +
         "\n";
}

ExitCode RunSurvivor(CommandContext& context) {
  const auto survivors = CollectSurvivors(context);
  if (!survivors.ok()) {
    const bool is_unreachable = survivors.status().code() == Code::kUnavailable;
    return context.Fail(is_unreachable ? ExitCode::kBadConnection : ExitCode::kError,
                        survivors.status().message());
  }
  if (context.flags().Switch("report")) {
    context.Out(WriteSurvivorReport(*survivors));
    return ExitCode::kSuccess;
  }
  const auto choice = ChooseSurvivor(*survivors);
  if (!choice.ok()) return context.Fail(ExitCode::kError, choice.status().message());
  return context.Print(Show(context.style(), {.simple = [&] { return ExplainChoice(*choice); },
                                              .json = [&] { return ChoiceAsJson(*choice); }}));
}

constexpr Flag kSurvivorFlags[] = {
    {"report", 0, FlagKind::kSwitch, "false",
     "do not choose, but print a report, which can be compared with those of other hosts"},
    kMemberKeyFileFlag,
    kMemberKeyCommandFlag,
};
constexpr std::string_view kSurvivorDetails =
    "Use it when a majority is lost for good. Without arguments it asks the members that still "
    "run.\n"
    "An argument is the data directory of a stopped member, or a file with the output of "
    "--report.\n"
    "It changes nothing, and prints the next steps.\n";

const Registration kSurvivorCommand(heading::kBackup, 40,
                                    {{"survivor", "[options] [data directory | report]...",
                                      "Names the member to recover from when the majority is lost",
                                      RunSurvivor, kSurvivorDetails, kSurvivorFlags}});

}  // namespace
}  // namespace keel::ctl
