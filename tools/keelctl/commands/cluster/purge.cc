// purge: removes deleted data from the disks of all members, and names the copies that remain.

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/auth.pb.h"
#include "api/keel/admin.pb.h"
#include "api/keel/history.pb.h"
#include "api/keel/tables.pb.h"
#include "base/numbers.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "kv/auth/auth_state.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using PurgeReply = api::PurgeMemberResponse;
using PurgeClock = std::chrono::steady_clock;

constexpr auto kPurgePoll = std::chrono::milliseconds(100);
// A shorter stage is not worth a line.
constexpr auto kPurgeNoteAfter = std::chrono::seconds(2);
constexpr auto kPurgeNoteEvery = std::chrono::seconds(15);
constexpr Limits kPurgeRead{.is_idempotent = true};

// A place that still has deleted data, and what to do about it.
struct Holder {
  std::string kind;  // for programs
  std::string name;
  std::string text;
};

struct PurgeReport {
  int64_t revision = 0;
  std::vector<std::string> purged;  // names of members
  std::vector<Holder> holders;
};

std::string DescribeStage(PurgeReply::Stage stage) {
  switch (stage) {
    case PurgeReply::CATCHING_UP:
      return "it has not caught up with the leader";
    case PurgeReply::COMPACTING:
      return "it is deleting the history";
    case PurgeReply::AWAITING_READERS:
      return "a snapshot, a backup or a long read still uses its old store";
    case PurgeReply::AWAITING_ARCHIVE:
      return "its log has entries that the archive lacks, and `keelctl doctor` says why";
    case PurgeReply::DROPPING_LOG:
      return "it has not dropped its old log yet";
    case PurgeReply::AWAITING_REHEARSAL:
      return "rehearsal/ in its data directory has a test restore of the backups";
    default:
      return "it is copying its store";
  }
}

// Returns the member's last reply, or why it is not purged. Compacting and copying always end, so
// only the other stages have a timeout. A member that restarts begins again at the next request.
Result<PurgeReply> PurgeOneMember(CommandContext& context, const SurveyedMember& member,
                                  uint64_t index, bool* is_archive_stalled) {
  if (!member.answers) return Unavailable("it does not answer (" + member.reason + ")");
  api::PurgeMemberRequest request;
  request.set_index(index);
  std::optional<Progress> progress;
  const auto wait_max = ToMilliseconds(context.flags().DurationUs("wait"));
  std::string state;
  PurgeClock::time_point since;
  PurgeClock::duration next_note{};
  for (;; interrupt::SleepUntil(PurgeClock::now() + kPurgePoll)) {
    if (interrupt::StopRequested()) return Cancelled("the command was interrupted");
    auto reply = context.calls().At<PurgeReply>(member.endpoint, method::kPurgeMember, request);
    if (reply.ok() && reply->header().member_id() != member.member.id())
      reply = Unavailable("another member answers at " + member.endpoint);
    const PurgeReply::Stage stage = reply.ok() ? reply->stage() : PurgeReply::CATCHING_UP;
    if (stage == PurgeReply::DONE) return reply;
    if (stage == PurgeReply::FAILED) return Aborted(reply->failure());
    const std::string now = reply.ok() ? DescribeStage(stage) : DescribeFailure(reply.status());
    if (std::exchange(state, now) != now) {
      since = PurgeClock::now();
      next_note = kPurgeNoteAfter;
      progress.reset();
    }
    const auto waited = PurgeClock::now() - since;
    const bool awaits_archive = stage == PurgeReply::AWAITING_ARCHIVE;
    if (stage == PurgeReply::COPYING) {
      const std::string what = "rewriting the store of " + member.name();
      if (!progress.has_value())
        progress.emplace(&context.terminal(), Progress::Options{what, HumanEstimate});
      progress->Update(reply->copied_bytes());
    } else if ((awaits_archive && *is_archive_stalled) ||
               (stage != PurgeReply::COMPACTING && waited > wait_max)) {
      *is_archive_stalled |= awaits_archive;
      return DeadlineExceeded(state);
    } else if (waited > next_note) {
      next_note += kPurgeNoteEvery;
      context.terminal().Note("waiting for " + member.name() + ": " + state);
    }
  }
}

// One member at a time, so that the others serve at full speed.
void PurgeMembers(CommandContext& context, Survey survey, uint64_t index, PurgeReport* report) {
  std::stable_partition(survey.members.begin(), survey.members.end(),
                        [](const auto& each) { return !each.leads(); });
  bool is_archive_stalled = false;  // the other members would wait for it just as long
  for (const SurveyedMember& member : survey.members) {
    const std::string name = member.name();
    if (member.answers) context.terminal().Note("purging member " + name);
    const Result<PurgeReply> reply = PurgeOneMember(context, member, index, &is_archive_stalled);
    if (!reply.ok()) {
      report->holders.push_back(
          {"member", name,
           "member " + name + ": " + std::string(reply.status().message()) +
               (member.answers ? ". Run `keelctl purge` again once that has changed."
                               : ". Run `keelctl purge` again when it is back, because it does not "
                                 "purge itself. If it never returns, destroy its disk.")});
      continue;
    }
    if (reply->other_copies().empty()) {
      report->purged.push_back(name);
    } else {
      report->holders.push_back({"member", name,
                                 "member " + name + ": a restore or a takeover has left " +
                                     Join(reply->other_copies(), " and ") +
                                     ". Delete that once you no longer need it."});
    }
    if (reply->has_audit_log()) {
      report->holders.push_back({"audit-log", name,
                                 "the audit log of " + name +
                                     ", which has the names of keys, until its files are rotated "
                                     "away."});
    }
  }
}

// A member that joins meanwhile gets the old log from the leader, so the list is read until it has
// no new one. Returns the number of members.
Result<size_t> PurgeAllMembers(CommandContext& context, uint64_t index, PurgeReport* report) {
  std::set<uint64_t> seen;
  while (true) {
    KEEL_ASSIGN_OR_RETURN(Survey survey, CollectSurvey(context.calls()));
    if (!survey.has_list) return Unavailable("cannot list the members: run `keelctl purge` again");
    std::erase_if(survey.members,
                  [&](const auto& each) { return !seen.insert(each.member.id()).second; });
    if (survey.members.empty()) return seen.size();
    PurgeMembers(context, std::move(survey), index, report);
    if (interrupt::StopRequested()) return seen.size();
  }
}

// The definition of such an index has the keys of the rows at which it has stopped.
Status FindUnfinishedIndexes(Calls& calls, std::vector<Holder>* holders) {
  KEEL_ASSIGN_OR_RETURN(
      const auto list,
      calls.Any<api::TablesResponse>(method::kListTables, api::ListTablesRequest(), kPurgeRead));
  for (const api::Table& table : list.tables()) {
    if (std::ranges::count(table.indexes(), api::Index::READY, &api::Index::state) ==
        table.indexes_size())
      continue;
    holders->push_back(
        {"index", table.name(),
         "a failed or unfinished index of " + Quote(table.name()) +
             ", which may name deleted rows. Drop or complete it, and purge again."});
  }
  return {};
}

Status FindKeptHistories(Calls& calls, std::vector<Holder>* holders) {
  KEEL_ASSIGN_OR_RETURN(
      const auto kept,
      calls.Any<api::ListKeptResponse>(method::kListKept, api::ListKeptRequest(), kPurgeRead));
  for (const api::KeptPrefix& each : kept.prefixes()) {
    const std::string prefix = Quote(each.prefix());
    holders->push_back({"kept-history", each.prefix(),
                        "the kept history of " + prefix + ". To erase that too, run `keelctl " +
                            "history keep " + prefix + " --off`, and purge again."});
  }
  return {};
}

// A standby is only a client of its source, so the source knows no more of it than its login.
Status FindStandbys(Calls& calls, const Survey& survey, std::vector<Holder>* holders) {
  if (survey.HasMetric("keel_standby")) {
    holders->push_back(
        {"source", "",
         "the source of this standby. Purge that first. Then wait until the standby has copied the "
         "revision of that purge, and purge it again, or the names of deleted keys can stay."});
  }
  KEEL_ASSIGN_OR_RETURN(const auto list,
                        calls.Any<pb::AuthUserListResponse>(method::kUserList,
                                                            pb::AuthUserListRequest(), kPurgeRead));
  for (const std::string& name : list.users()) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    KEEL_ASSIGN_OR_RETURN(
        const auto user, calls.Any<pb::AuthUserGetResponse>(method::kUserGet, request, kPurgeRead));
    if (std::ranges::count(user.roles(), kv::AuthState::kStandby) == 0) continue;
    holders->push_back(
        {"standby", name,
         "the standby that logs in as " + Quote(name) + ". Run `keelctl purge` there too."});
  }
  return {};
}

// The first base without the data is due within one interval. The older ones leave the window when
// that base is as old as the retention, and stay as daily bases until newer ones take their place.
Status FindArchive(Calls& calls, std::vector<Holder>* holders) {
  constexpr uint64_t kDayUs = uint64_t{86'400} * 1'000'000;
  KEEL_ASSIGN_OR_RETURN(const auto list,
                        calls.Any<api::SettingsResponse>(method::kListSettings,
                                                         api::ListSettingsRequest(), kPurgeRead));
  std::map<std::string, std::string> settings;
  for (const auto& setting : list.settings()) settings[setting.name()] = setting.value();
  const std::string& address = settings["archive"];
  if (address.empty()) return {};
  KEEL_ASSIGN_OR_RETURN(const uint64_t base_us, ParseDurationUs(settings["archive-base-interval"]));
  KEEL_ASSIGN_OR_RETURN(const uint64_t retention_us,
                        ParseDurationUs(settings["archive-retention"]));
  const uint64_t days = ParseNumber<uint64_t>(settings["archive-daily-bases"]).value_or(0);
  const auto end = std::chrono::system_clock::now().time_since_epoch() +
                   ToMilliseconds(base_us + retention_us + days * std::max(base_us, kDayUs));
  const std::string until =
      retention_us == 0
          ? "for ever, because archive-retention is 0."
          : "until about " +
                FormatTimestamp(std::chrono::duration_cast<std::chrono::seconds>(end).count() *
                                1'000) +
                " (archive-retention is " + settings["archive-retention"] +
                ", and archive-daily-bases " + std::to_string(days) +
                "), and longer by each day without writes.";
  holders->push_back(
      {"backups", address,
       "this cluster's backups in " + address + ", " + until +
           " Until then a restore brings it back, and each rehearsal unpacks it for a while. The "
           "backups of a cluster that this one has replaced stay until you delete their folder."});
  return {};
}

ExitCode PrintPurgeReport(CommandContext& context, const PurgeReport& report) {
  const auto as_text = [&] {
    std::string text =
        "The history now begins at revision " + std::to_string(report.revision) +
        ".\nPurged members: " + (report.purged.empty() ? "none" : Join(report.purged, ", ")) + "\n";
    if (!report.holders.empty()) text += "Deleted data remains in:\n";
    for (const Holder& holder : report.holders) text += "  - " + holder.text + "\n";
    return text +
           "The cluster cannot see other copies. Purge each standby, and check snapshot files, "
           "exports,\narchives that it no longer writes to, the disks of removed members, and the "
           "databases that\n`keelctl feed` writes to.\n";
  };
  const auto as_json = [&] {
    JsonArray purged;
    for (const std::string& name : report.purged) purged.Add(JsonString(name));
    JsonArray holders;
    for (const Holder& each : report.holders) {
      holders.Add(JsonObject()
                      .Text("kind", each.kind)
                      .Text("name", each.name)
                      .Text("text", each.text)
                      .End());
    }
    return JsonObject()
               .Number("revision", report.revision)
               .Raw("purged", purged.End())
               .Raw("remaining", holders.End())
               .End() +
           "\n";
  };
  return context.Print(Show(context.style(), {.simple = as_text, .json = as_json}));
}

// Everything that may be refused comes before the history ends.
ExitCode RunPurge(CommandContext& context) {
  if (const Printed probe = CheckSimpleOrJson(context.style()); !probe.ok())
    return context.Print(probe);
  Calls& calls = context.calls();
  const Result<Survey> survey = CollectSurvey(calls);
  if (!survey.ok()) return context.Fail(survey.status());
  std::vector<Holder> copies;
  Status found = FindStandbys(calls, *survey, &copies);
  if (found.ok()) found = FindKeptHistories(calls, &copies);
  if (found.ok()) found = FindArchive(calls, &copies);
  if (!found.ok()) return context.Fail(found);
  if (!context.flags().Switch("yes")) {
    const ExitCode confirmed =
        Confirm(context,
                "A purge deletes the history of all keys: nothing before it can be shown, watched "
                "or undone,\n"
                "and a standby that is behind must be set up again. Purge the cluster?");
    if (confirmed != ExitCode::kSuccess) return confirmed;
  }
  context.terminal().Note("deleting the history, once no index is being built or deleted");
  const auto history = calls.Any<api::PurgeHistoryResponse>(
      method::kPurgeHistory, api::PurgeHistoryRequest(), {.timeout_us = 0, .is_idempotent = true});
  if (!history.ok()) return context.Fail(history.status());
  found = FindUnfinishedIndexes(calls, &copies);
  if (!found.ok()) return context.Fail(found);
  PurgeReport report{.revision = history->revision()};
  const Result<size_t> members = PurgeAllMembers(context, history->index(), &report);
  if (!members.ok()) return context.Fail(members.status());
  report.holders.insert(report.holders.end(), copies.begin(), copies.end());
  const ExitCode printed = PrintPurgeReport(context, report);
  const size_t left = *members - report.purged.size();
  if (left == 0) return printed;
  return context.Fail(interrupt::StopRequested() ? ExitCode::kInterrupted : ExitCode::kError,
                      std::to_string(left) + " of " + std::to_string(*members) + " members still " +
                          (left == 1 ? "has" : "have") + " deleted data");
}

constexpr Flag kPurgeFlags[] = {
    {"wait", 0, FlagKind::kDuration, "150s",
     "skip a member after waiting this long for it, its readers or the archive"},
    {"yes", 'y', FlagKind::kSwitch, "false", "delete the history without asking"},
};
constexpr std::string_view kPurgeDetails =
    "Delete the keys or rows first. The command deletes the history of all keys, except under\n"
    "the prefixes of `history keep`. Each member then rewrites its log and its store while it\n"
    "goes on serving, and needs free space for a copy of the store. The command lists every\n"
    "place that still has the data, and fails unless all members are purged. It needs the role\n"
    "root, and you can repeat it at any time.\n";

const Registration kPurgeCommand(
    heading::kHistory, 50,
    {{"purge", "[options]", "Erases all deleted and overwritten data from the members' disks",
      RunPurge, kPurgeDetails, kPurgeFlags}});

}  // namespace
}  // namespace keel::ctl
