// doctor: surveys the cluster twice, a moment apart, and prints what is wrong and what to do.
#include <algorithm>
#include <chrono>
#include <map>

#include "api/keel/setup.pb.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/diagnosis.h"
#include "tools/keelctl/commands/cluster/member_setup.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/rollout/describe.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Not all of it need be repaired yet: damaged entries stay in the log while the archive needs them.
void CheckPastDamage(const SurveyedMember& member, std::vector<Finding>* findings) {
  const auto has = [&](std::string_view name) { return member.metrics.ValueOr(name, 0) != 0; };
  if (!has("keel_repairs_total") && !has("keel_scrub_findings_total")) return;
  if (has("keel_damaged_value_files") || has("keel_store_damaged")) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "damage-found",
       .what = "member " + member.name() + " has found damaged data since its start",
       .meaning = "it repairs what it can by itself, but its disk may be failing",
       .advice = "check its disk, and search its log for `damage`; a restart ends this warning"});
}

// A user who may not read the reports of the instances gets no finding.
void CheckInstances(const keel::Client& client, std::vector<Finding>* findings) {
  const auto reports = ReadReports(client, "");
  if (!reports.ok()) return;
  std::vector<std::string> names;
  std::vector<std::string> outdated;
  for (const releases::InstanceReport& report : *reports) {
    const std::string name = report.instance.name + " of " + report.prefix;
    if (report.rejected.has_value()) names.push_back(name);
    if (!report.needs_restart.empty()) outdated.push_back(name);
  }
  if (!outdated.empty()) {
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "config-needs-restart",
         .what = "these instances need a restart for their config: " + ListSomeNames(outdated),
         .meaning = "they use older values of some settings, and have not tried the new ones",
         .advice = "see the settings with `keelctl instances`, then restart one instance first"});
  }
  if (names.empty()) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "config-rejected",
       .what = "these instances have rejected their config: " + ListSomeNames(names),
       .meaning = "they run an older version, and may fail to start again",
       .advice = "see the reasons with `keelctl instances`, then correct or undo the change, or "
                 "abort its release"});
}

// Warns as early as the alert KeelCertificateExpires.
void CheckCertificates(const SurveyedMember& member, std::vector<Finding>* findings) {
  constexpr double kLeftSecondsMin = 14 * 86'400;
  for (const auto& [port, expiry] :
       member.metrics.ByLabel("keel_tls_certificate_expiry_timestamp_seconds", "port")) {
    const double left = expiry - member.metrics.ValueOr("keel_clock_seconds", 0);
    if (expiry == 0 || left >= kLeftSecondsMin) continue;
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "certificate-expires",
         .what = "the certificate of the " + port + " port of member " + member.name() +
                 (left > 0 ? " expires in " + HumanSeconds(left) : " has expired"),
         .meaning = "with an expired certificate, new connections to that port fail",
         .advice =
             "write a new certificate over the old files, which needs no restart; with "
             "--auto-tls or --peer-auto-tls, restart the member; with --ca-dir, replace the CA"});
  }
}

void CheckSealedCa(Calls& calls, const SurveyedMember& member, std::vector<Finding>* findings) {
  if (member.metrics.ValueOr("keel_own_ca", 0) == 0) return;
  if (member.metrics.ValueOr("keel_raft_state_lost", 0) != 0) return;  // it knows no seal now
  const auto ca =
      calls.At<api::GetCaResponse>(member.endpoint, method::kGetCa, api::GetCaRequest());
  if (ca.ok() && ca->lacks_backup_key()) {
    findings->push_back({.severity = Finding::Severity::kWarning,
                         .name = "no-backup-key",
                         .what = "member " + member.name() + " lacks the backup encryption key",
                         .meaning = "while it leads, nothing is written to an encrypted archive",
                         .advice = "start a member that has the key, or run `keelctl cluster init "
                                   "--recovery-key FILE` on a member's host"});
  }
  if (!ca.ok() || ca->is_sealed()) return;
  findings->push_back({.severity = Finding::Severity::kWarning,
                       .name = "ca-not-in-backups",
                       .what = "new backups do not contain the CA of member " + member.name(),
                       .meaning = "clients may not trust a restored cluster",
                       .advice = "give all members the same CA in --ca-dir, and run `keelctl "
                                 "cluster init --recovery-key FILE` on one of them"});
}

// Metrics need no login, so they do not contain the values.
void CheckOverriddenFlags(const Survey& survey, std::vector<Finding>* findings) {
  std::map<std::string, std::vector<std::string>> members_by_flag;
  for (const SurveyedMember& each : survey.members) {
    for (const auto& [flag, differs] : each.metrics.ByLabel("keel_flag_overridden", "flag")) {
      if (differs != 0) members_by_flag[flag].push_back(each.name());
    }
  }
  for (const auto& [flag, names] : members_by_flag) {
    findings->push_back({.severity = Finding::Severity::kWarning,
                         .name = "flag-overridden",
                         .what = "--" + flag + " on " + ListSomeNames(names) +
                                 " differs from the cluster's setting",
                         .meaning = "the cluster's setting applies, and the flag has no effect",
                         .advice = "see the value with `keelctl settings list`; then remove the "
                                   "flag, or run `keelctl settings set " +
                                   flag + " VALUE`"});
  }
}

void CheckTables(const SurveyedMember& leader, std::vector<Finding>* findings) {
  if (const double failed = leader.metrics.ValueOr("keel_table_indexes_failed", 0); failed > 0) {
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "index-failed",
         .what = Fixed(failed, 0) + " of the tables' indexes could not be built",
         .meaning = "a failed index serves no queries, and does not keep values unique",
         .advice = "`keelctl table list` names the rows; correct them and run `keelctl table "
                   "create --revive`, "
                   "or drop it"});
  }
  std::vector<std::string> queues;
  for (const auto& [queue, dead] : leader.metrics.ByLabel("keel_queue_dead_letters", "queue")) {
    if (dead > 0) queues.push_back(queue + " (" + Fixed(dead, 0) + ")");
  }
  if (queues.empty()) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "dead-letters",
       .what = "these queues have dead letters: " + ListSomeNames(queues),
       .meaning = "these tasks have used all their attempts, and no worker gets them again",
       .advice = "see their errors with `keelctl queue dead NAME`, remove the cause, and run "
                 "`keelctl queue retry NAME --all`"});
}

std::string AsJson(const std::vector<Finding>& findings) {
  JsonArray array;
  for (const Finding& each : findings) {
    array.Add(
        JsonObject()
            .Text("name", each.name)
            .Text("severity", each.severity == Finding::Severity::kFault ? "fault" : "warning")
            .Text("what", each.what)
            .Text("meaning", each.meaning)
            .Text("advice", each.advice)
            .End());
  }
  return array.End() + "\n";
}

std::string AsText(const CommandContext& context, const std::vector<Finding>& findings,
                   const Survey& survey) {
  const Terminal& terminal = context.terminal();
  if (findings.empty()) {
    return terminal.Paint(Colour::kGreen, "healthy") + ": " +
           std::to_string(survey.members.size()) + " members, " + std::to_string(CheckCount()) +
           " checks, nothing found\n";
  }
  std::string out;
  for (const Finding& each : findings) {
    const bool fault = each.severity == Finding::Severity::kFault;
    out += terminal.Paint(fault ? Colour::kRed : Colour::kYellow,
                          (fault ? "fault    " : "warning  ") + each.name) +
           "\n  " + each.what + "\n  Impact: " + each.meaning + ".\n  Action: " + each.advice +
           ".\n";
  }
  return out;
}

ExitCode RunDoctor(CommandContext& context) {
  const auto before = CollectSurvey(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  interrupt::SleepUntil(std::chrono::steady_clock::now() +
                        std::chrono::microseconds(context.flags().DurationUs("watch-for")));
  const auto after = CollectSurvey(context.calls());
  if (!after.ok()) return context.Fail(after.status());
  Thresholds thresholds;
  thresholds.slow_sync_seconds = static_cast<double>(context.flags().DurationUs("slow-sync")) / 1e6;
  std::vector<Finding> findings = Diagnose(*before, *after, thresholds);
  if (after->ReplacedBy().empty()) {
    for (const SurveyedMember& each : after->members) {
      CheckPastDamage(each, &findings);
      CheckCertificates(each, &findings);
      CheckSealedCa(context.calls(), each, &findings);
    }
    DiagnoseMemberSetup(*after, &findings);
    CheckOverriddenFlags(*after, &findings);
    if (const SurveyedMember* leader = after->leader()) CheckTables(*leader, &findings);
    if (after->read_ms.has_value()) CheckInstances(context.calls().client(), &findings);
  }
  const auto printed = context.Print(
      Show(context.style(), {.simple = [&] { return AsText(context, findings, *after); },
                             .json = [&] { return AsJson(findings); }}));
  if (printed != ExitCode::kSuccess) return printed;
  const bool faulty = std::any_of(findings.begin(), findings.end(), [](const Finding& each) {
    return each.severity == Finding::Severity::kFault;
  });
  return faulty ? ExitCode::kError : ExitCode::kSuccess;
}

constexpr Flag kDoctorFlags[] = {
    {"watch-for", 0, FlagKind::kDuration, "1s", "how long to observe the cluster"},
    {"slow-sync", 0, FlagKind::kDuration, "64ms",
     "report a disk if one in ten syncs of its log takes longer than this"},
};

const Registration kDoctorCommand(
    heading::kStart, 30,
    {{"doctor", "[options]", "Finds what is wrong with the cluster, and says what to do", RunDoctor,
      "The exit code is 0 if there are no faults; warnings do not count.\n", kDoctorFlags}});

}  // namespace
}  // namespace keel::ctl
