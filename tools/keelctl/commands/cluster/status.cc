// status: shows the cluster on one screen.
#include <algorithm>
#include <cmath>

#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/cluster/backups.h"
#include "tools/keelctl/commands/cluster/diagnosis.h"
#include "tools/keelctl/commands/cluster/screens.h"
#include "tools/keelctl/commands/cluster/upgrade_progress.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

std::string RoleOf(const Survey& survey, const SurveyedMember& member) {
  if (survey.IsJoining(member)) return "joining";
  if (!member.answers) return survey.IsUp(member) ? "unreachable" : "down";
  if (member.leads()) return "leader";
  if (member.metrics.ValueOr("keel_read_replica", 0) != 0) return "replica";
  return member.status.islearner() ? "learner" : "follower";
}

Colour ColourOf(const std::string& role) {
  if (role == "down") return Colour::kRed;
  if (role == "leader") return Colour::kGreen;
  return role == "learner" || role == "joining" || role == "unreachable" ? Colour::kYellow
                                                                         : Colour::kPlain;
}

std::string LagOf(const Survey& survey, const SurveyedMember& member) {
  const SurveyedMember* leader = survey.leader();
  if (leader == nullptr || !member.answers) return "-";
  const uint64_t head = leader->status.raftappliedindex();
  const uint64_t here = member.status.raftappliedindex();
  return here >= head ? "0" : std::to_string(head - here);
}

std::string MetricOf(const SurveyedMember& member, std::string_view name,
                     std::string (*format)(double)) {
  const auto value = member.metrics.Find(name);
  return value ? format(*value) : "-";
}

std::string Verdict(const Terminal& terminal, const Survey& survey) {
  auto findings = Diagnose(survey, survey);
  // A cluster without a backup still works, and BackupLine() reports it.
  std::erase_if(findings, [](const Finding& each) { return each.name == kNoBackup; });
  const auto faults =
      static_cast<size_t>(std::count_if(findings.begin(), findings.end(), [](const Finding& each) {
        return each.severity == Finding::Severity::kFault;
      }));
  if (findings.empty()) return terminal.Paint(Colour::kGreen, "healthy");
  std::string words = faults > 0 ? terminal.Paint(Colour::kRed, "unhealthy")
                                 : terminal.Paint(Colour::kYellow, "attention");
  std::vector<std::string> names;
  for (const Finding& each : findings) {
    if (std::find(names.begin(), names.end(), each.name) == names.end()) names.push_back(each.name);
  }
  return words + "\n" + Join(names, ", ") + ": keelctl doctor says what to do";
}

// Returns how many seconds of its source's writes a standby may lack, or nothing before it has
// caught up once.
std::optional<double> StandbyLagOf(const Metrics& metrics) {
  const double complete = metrics.ValueOr("keel_standby_complete_time_seconds", 0);
  if (complete == 0) return std::nullopt;
  return std::max(0.0, metrics.ValueOr("keel_clock_seconds", 0) - complete);
}

std::string StandbyLine(const SurveyedMember& member) {
  if (member.metrics.ValueOr("keel_standby", 0) == 0) return "";
  const std::optional<double> lag = StandbyLagOf(member.metrics);
  const double behind = member.metrics.ValueOr("keel_standby_source_revision", 0) -
                        static_cast<double>(member.status.header().revision());
  return "standby, refuses writes   " +
         (lag ? "lag at most " + Fixed(*lag, 1) + " s" : "has not caught up yet") +
         (behind > 0 ? "   " + HumanCount(behind) + " revisions behind" : "") + "\n";
}

std::string VersionLines(const Survey& survey) {
  const UpgradeProgress progress = UpgradeProgress::Of(survey);
  if (progress.version == 0) return "";
  return "cluster version " + std::to_string(progress.version) +
         (progress.IsUnderWay() ? "   an upgrade is under way\n" + progress.Describe() : "\n");
}

std::string MomentOf(double seconds) {
  return FormatTimestamp(static_cast<uint64_t>(std::llround(seconds * 1e3)));
}

// Returns "off", "failed", "passed" or "none"; or "unknown" until a leader has read the archive.
std::string RehearsalOf(const Backups& backups) {
  if (backups.restorable_seconds == 0) return "unknown";
  if (backups.rehearsal_interval_seconds == 0) return "off";
  if (backups.has_rehearsal_failed) return "failed";
  return backups.rehearsal_passed_seconds == 0 ? "none" : "passed";
}

std::string BackupLine(const Terminal& terminal, const Survey& survey) {
  const std::optional<Backups> backups = FindBackups(survey);
  if (!backups.has_value()) return "";
  const auto ago = [&](double seconds) {
    return HumanSeconds(std::max(0.0, backups->now_seconds - seconds)) + " ago";
  };
  if (backups->with_archive.empty()) {
    if (backups->snapshot_seconds == 0) {
      return "backup " + terminal.Paint(Colour::kYellow, "none") + "\n";
    }
    return "backup snapshot saved " + ago(backups->snapshot_seconds) + "   no archive\n";
  }
  if (backups->restorable_seconds == 0) return "backup no recovery point is known\n";
  std::string rehearsal = RehearsalOf(*backups);
  if (rehearsal == "passed") rehearsal += " " + ago(backups->rehearsal_passed_seconds);
  if (rehearsal == "failed") rehearsal = terminal.Paint(Colour::kRed, rehearsal);
  return "backup restorable to " + MomentOf(backups->restorable_seconds) + " (" +
         ago(backups->restorable_seconds) + ")   rehearsal " + rehearsal + "\n       earliest " +
         MomentOf(backups->oldest_seconds) + "   a restore needs " +
         DescribeCost({static_cast<uint64_t>(backups->restore_seconds * 1e3),
                       static_cast<uint64_t>(backups->restore_disk_bytes)}) +
         "\n";
}

std::string BackupsAsJson(const Backups& backups) {
  const auto moment = [](double seconds) {
    return seconds == 0 ? "null" : JsonString(MomentOf(seconds));
  };
  return JsonObject()
      .Bool("archive", !backups.with_archive.empty())
      .Raw("oldestTime", moment(backups.oldest_seconds))
      .Raw("restoreSeconds", Fixed(backups.restore_seconds, 3))
      .Raw("restoreDiskBytes", Fixed(backups.restore_disk_bytes, 0))
      .Raw("restorableTime", moment(backups.restorable_seconds))
      .Text("rehearsal", backups.with_archive.empty() ? "off" : RehearsalOf(backups))
      .Raw("rehearsalPassedTime", moment(backups.rehearsal_passed_seconds))
      .Raw("snapshotTime", moment(backups.snapshot_seconds))
      .End();
}

std::string AsJson(const Survey& survey) {
  JsonArray members;
  for (const SurveyedMember& each : survey.members) {
    members.Add(JsonObject()
                    .Text("id", Hex(each.member.id()))
                    .Text("name", each.name())
                    .Text("endpoint", each.endpoint)
                    .Text("role", RoleOf(survey, each))
                    .Text("version", ProgramVersionOf(each))
                    .Unsigned("clusterVersionMax", each.version_max())
                    .Unsigned("raftTerm", each.status.raftterm())
                    .Unsigned("raftAppliedIndex", each.status.raftappliedindex())
                    .Number("dbSize", each.status.dbsize())
                    .Text("error", each.reason)
                    .End());
  }
  JsonArray alarms;
  for (const auto& alarm : survey.alarms) alarms.Add(JsonOf(alarm));
  JsonArray findings;
  for (const Finding& each : Diagnose(survey, survey)) findings.Add(JsonString(each.name));
  const SurveyedMember* leader = survey.leader();
  JsonObject object;
  if (leader != nullptr && leader->metrics.ValueOr("keel_standby", 0) != 0) {
    const std::optional<double> lag = StandbyLagOf(leader->metrics);
    object.Raw("standbyLagSeconds", lag ? Fixed(*lag, 3) : "null");
  }
  if (const auto backups = FindBackups(survey)) object.Raw("backup", BackupsAsJson(*backups));
  return object.Text("leader", leader == nullptr ? "" : leader->name())
             .Unsigned("clusterVersion", survey.ClusterVersion())
             .Raw("members", members.End())
             .Raw("alarms", alarms.End())
             .Raw("findings", findings.End())
             .End() +
         "\n";
}

}  // namespace

std::string StatusScreen(const Terminal& terminal, const Survey& survey) {
  const SurveyedMember* leader = survey.leader();
  const SurveyedMember* source = leader;
  for (const SurveyedMember& each : survey.members) {
    if (source == nullptr && each.answers) source = &each;
  }
  std::string out = terminal.Paint(Colour::kBold, "cluster ");
  if (source != nullptr) out += Hex(source->status.header().cluster_id()) + "  ";
  out += Verdict(terminal, survey) + "\n\n";
  Table table{.heading = {"NAME", "ID", "ENDPOINT", "ROLE", "LAG", "TERM", "APPLIED", "DISK",
                          "MEMORY", "LATENCY", "VERSION"}};
  std::string silent;
  for (const SurveyedMember& each : survey.members) {
    const std::string role = RoleOf(survey, each);
    const bool up = each.answers;
    table.rows.push_back(
        {each.name(), Hex(each.member.id()), each.endpoint, terminal.Paint(ColourOf(role), role),
         LagOf(survey, each), up ? std::to_string(each.status.raftterm()) : "-",
         up ? std::to_string(each.status.raftappliedindex()) : "-",
         up ? HumanEstimate(static_cast<double>(each.status.dbsize()) +
                            each.metrics.ValueOr("keel_log_size_bytes", 0))
            : "-",
         MetricOf(each, "process_resident_memory_bytes", HumanEstimate),
         up ? Fixed(each.answered_in_ms, 1) + " ms" : "-", ProgramVersionOf(each)});
    if (!up) silent += each.name() + " does not answer: " + each.reason + "\n";
  }
  out += table.DrawWithin(terminal.width(), {"TERM", "VERSION", "ID", "MEMORY", "APPLIED", "DISK"});
  if (!silent.empty()) out += "\n" + silent;
  if (source != nullptr) {
    const double quota = QuotaBytes(*source);
    const int64_t revision = source->status.header().revision();
    out += "\nkeys " + MetricOf(*source, "etcd_debugging_mvcc_keys_total", HumanCount) +
           "   data " + HumanEstimate(UsedBytes(*source)) +
           (quota > 0 ? " of " + HumanEstimate(quota) + " (" +
                            Fixed(100 * UsedBytes(*source) / quota, 0) + "%)"
                      : "") +
           "   revision " + (revision == 0 ? "-" : std::to_string(revision)) + "   leases " +
           MetricOf(*source, "etcd_debugging_lease_leases", HumanCount) + "\n" +
           StandbyLine(*source) + VersionLines(survey) + BackupLine(terminal, survey);
  }
  out += "linearizable read " +
         (survey.read_ms ? Fixed(*survey.read_ms, 1) + " ms"
                         : terminal.Paint(Colour::kRed, "fails: " + survey.read_reason));
  std::vector<std::string> alarms;
  for (const auto& alarm : survey.alarms) {
    alarms.push_back(etcdserverpb::AlarmType_Name(alarm.alarm()) + " by " + Hex(alarm.memberid()));
  }
  return out + "   alarms " +
         (alarms.empty() ? "none" : terminal.Paint(Colour::kRed, Join(alarms, ", "))) + "\n";
}

namespace {

ExitCode RunStatus(CommandContext& context) {
  const auto survey = CollectSurvey(context.calls());
  if (!survey.ok()) return context.Fail(survey.status());
  const auto printed = context.Print(
      Show(context.style(), {.simple = [&] { return StatusScreen(context.terminal(), *survey); },
                             .json = [&] { return AsJson(*survey); }}));
  if (printed != ExitCode::kSuccess) return printed;
  const bool served = survey->HasLeader() && survey->read_ms.has_value();
  return served ? ExitCode::kSuccess : ExitCode::kError;
}

constexpr std::string_view kStatusDetails =
    "Shows the members, the keys, the backups and the alarms. LAG is the number of log entries\n"
    "that a member is behind the leader, and LATENCY is how long it took to answer this command.\n"
    "The exit code is 0 if there is a leader and a linearizable read succeeds.\n";

const Registration kStatusCommand(heading::kStart, 20,
                                  {{"status", "", "Shows the cluster on one screen", RunStatus,
                                    kStatusDetails}});

}  // namespace
}  // namespace keel::ctl
