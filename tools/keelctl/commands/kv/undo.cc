// undo: shows how the old contents of a prefix differ, asks, and writes them as a new revision.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "keel/history.h"
#include "keel/kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using keel::UndoPlan;

// A longer preview would push its summary off the screen.
constexpr size_t kPreviewChangesMax = 10;

struct SkipWords {
  std::string_view json;
  std::string_view text;
};
// In the order of UndoPlan::Reason.
constexpr SkipWords kSkipWords[] = {
    {"changed_since", "it was changed again later"},
    {"has_lease", "it has a lease, so a program owns it; --leases includes it"},
    {"lease_ended", "its lease has ended"}};

SkipWords WordsFor(const UndoPlan::Skipped& skipped) {
  const auto& old = skipped.change.after;
  if (skipped.reason == UndoPlan::Reason::kLeaseEnded && old.has_value() &&
      old->expires_at_ms != 0) {
    return {"ttl_ended", "its TTL has run out"};
  }
  return kSkipWords[static_cast<size_t>(skipped.reason)];
}

std::string KeyCount(size_t count) {
  return std::to_string(count) + (count == 1 ? " key" : " keys");
}

Result<keel::UndoRequest> UndoRequestOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::string& word = context.words().empty() ? flags.Text("prefix") : context.words()[0];
  const bool is_prefix = context.words().empty() || word.ends_with('/');
  keel::UndoRequest request{
      .range = is_prefix ? keel::KeyRange::Prefix(word) : keel::KeyRange::One(word),
      .force = flags.Switch("force"),
      .with_leases = flags.Switch("leases")};
  if (flags.IsSet("revision")) {
    if (flags.Integer("revision") < 2) return InvalidArgument("--revision must be at least 2");
    request.until.revision = Revision(static_cast<uint64_t>(flags.Integer("revision")));
    request.to.revision = request.until.revision.Prev();
    return request;
  }
  KEEL_ASSIGN_OR_RETURN(request.until, MomentOf(context, "until"));
  KEEL_ASSIGN_OR_RETURN(request.to, TargetMomentOf(context));
  KEEL_RETURN_IF_ERROR(CheckIsPast(request.to).WithContext("--to"));
  return request;
}

std::string LeftAloneLine(const Terminal& terminal, const keel::Change& change,
                          std::string_view reason) {
  return terminal.Paint(Colour::kYellow, "! ") + Printable(change.key) +
         " is left alone: " + Printable(reason) + "\n";
}

// Even a short preview has every key that is left alone, and every newer version that is lost.
std::string PreviewText(const Terminal& terminal, const UndoPlan& plan, bool shows_all) {
  std::string text;
  size_t newer = 0;
  size_t shown = 0;
  for (const keel::Change& change : plan.changes) {
    const auto last = plan.last_changes.find(change.key);
    const bool has_origin = last != plan.last_changes.end();
    const bool is_newer = has_origin && last->second.revision > plan.until;
    if (!shows_all && !is_newer && shown >= kPreviewChangesMax) continue;
    ++shown;
    newer += is_newer ? 1 : 0;
    const std::string verb = is_newer ? "overwrites the later " : "undoes ";
    text += DiffText(terminal, change, has_origin ? verb + DescribeOrigin(last->second) : "");
  }
  if (shown < plan.changes.size()) {
    text +=
        "... and " + std::to_string(plan.changes.size() - shown) + " more, which --dry-run shows\n";
  }
  for (const UndoPlan::Skipped& skipped : plan.skipped)
    text += LeftAloneLine(terminal, skipped.change, WordsFor(skipped).text);
  return "Undo from revision " + std::to_string(plan.until.value()) + " back to " +
         std::to_string(plan.to.value()) + ": " + CountChanges(plan.changes) +
         (plan.skipped.empty() ? "" : ", " + std::to_string(plan.skipped.size()) + " left alone") +
         (newer == 0 ? "" : "; this overwrites later changes of " + KeyCount(newer)) + ".\n" +
         (text.empty() ? "" : "\n" + text + "\n");
}

// `apply --prefix app` means app/, so a user may expect the same here. Returns "" if all is well.
std::string PrefixWarning(const std::string& prefix, const UndoPlan& plan) {
  if (prefix.empty() || prefix.ends_with('/')) return "";
  const std::string directory = prefix + "/";
  const auto is_outside = [&](const keel::Change& change) {
    return !change.key.starts_with(directory);
  };
  const auto outside = static_cast<size_t>(std::ranges::count_if(plan.changes, is_outside));
  if (outside == 0 || outside == plan.changes.size()) return "";
  return "Warning: --prefix " + Quote(prefix) + " also covers " + KeyCount(outside) + " outside " +
         Quote(directory) + ", such as " +
         Quote(std::ranges::find_if(plan.changes, is_outside)->key) +
         ". To leave such keys alone, use --prefix " + Quote(directory) + ".";
}

// A moment that lies further back than the user thinks makes the undo a delete.
std::string DeletionWarning(const UndoPlan& plan) {
  const auto restores = [](const keel::Change& change) { return change.after.has_value(); };
  if (plan.changes.empty() || std::ranges::any_of(plan.changes, restores)) return "";
  return "Warning: this undo only deletes, because these keys did not exist at that moment.";
}

// Returns the writes of a forced undo that have replaced another version than the preview showed.
std::vector<keel::Change> FindOverwritten(const UndoPlan& plan, const keel::WriteReport& report) {
  std::vector<keel::Change> overwritten;
  for (const keel::Change& change : report.written) {
    const auto planned = std::ranges::lower_bound(plan.changes, change.key, {}, &keel::Change::key);
    if (planned->before != change.before) overwritten.push_back(change);
  }
  return overwritten;
}

std::string ReportText(const Terminal& terminal, const UndoPlan& plan,
                       const keel::WriteReport& report) {
  std::string text;
  for (const keel::Change& change : FindOverwritten(plan, report)) {
    text += DiffText(terminal, change, "changed after the preview, and overwritten");
  }
  for (const keel::Change& change : report.conflicts)
    text += LeftAloneLine(terminal, change, "it was changed after the preview");
  for (const auto& [change, reason] : report.refused)
    text += LeftAloneLine(terminal, change, reason.message());
  if (report.revisions.empty()) return text;
  text += "Restored " + KeyCount(report.written.size());
  const std::string last = std::to_string(report.revisions.back().value());
  if (report.revisions.size() == 1) return text + " as revision " + last + ".\n";
  return text + " in " + std::to_string(report.revisions.size()) + " transactions, from revision " +
         std::to_string(report.revisions.front().value()) + " to " + last + ".\n";
}

std::string UndoJson(const UndoPlan& plan, const keel::WriteReport& report) {
  JsonArray skipped;
  for (const UndoPlan::Skipped& one : plan.skipped) {
    skipped.Add(ChangeJson(one.change).Text("reason", WordsFor(one).json).End());
  }
  JsonArray refused;
  for (const auto& [change, reason] : report.refused)
    refused.Add(ChangeJson(change).Text("reason", reason.message()).End());
  JsonArray revisions;
  for (const Revision revision : report.revisions) revisions.Add(std::to_string(revision.value()));
  return JsonObject()
             .Unsigned("to", plan.to.value())
             .Unsigned("until", plan.until.value())
             .Raw("changes", ChangesJson(plan.changes))
             .Raw("skipped", skipped.End())
             .Raw("written", ChangesJson(report.written))
             .Raw("conflicts", ChangesJson(report.conflicts))
             .Raw("refused", refused.End())
             .Raw("unknown", ChangesJson(report.unknown))
             .Raw("revisions", revisions.End())
             .End() +
         "\n";
}

// Returns an error if the argument names no key, but was probably meant as a prefix.
Status CheckIsKey(const keel::Kv& kv, const keel::KeyRange& range, const Result<UndoPlan>& plan) {
  const bool has_changes = plan.ok() && (!plan->changes.empty() || !plan->skipped.empty());
  const bool has_failed = !plan.ok() && plan.status().code() != Code::kOutOfRange;
  if (!range.IsOne() || has_changes || has_failed) return {};
  const std::string& word = range.begin;
  const auto first = kv.Get(keel::KeyRange::Prefix(word), {.limit = 1, .keys_only = true});
  if (!first.ok() || first->kvs.empty() || first->kvs.front().key == word) return {};
  return InvalidArgument("there is no key " + Quote(word) + ", but " +
                         Quote(first->kvs.front().key) +
                         " begins with it: end a prefix with /, or use --prefix");
}

// An age, or an end that is now, would mean other revisions in a second run.
std::string FlagsToRepeat(const CommandContext& context, const UndoPlan& plan) {
  if (context.flags().IsSet("revision")) return "";
  return " with --to-revision " + std::to_string(plan.to.value()) + " --until " +
         std::to_string(plan.until.value());
}

ExitCode ExplainUndoEnd(const CommandContext& context, const UndoPlan& plan,
                        const keel::WriteReport& report) {
  if (report.status.ok()) {
    if (!report.refused.empty()) {
      return context.Fail(ExitCode::kError,
                          "a table refused " + KeyCount(report.refused.size()) +
                              ": change the rows that are in the way, and run it again" +
                              FlagsToRepeat(context, plan));
    }
    if (report.conflicts.empty()) return ExitCode::kSuccess;
    return context.Fail(ExitCode::kError,
                        "another client changed " + KeyCount(report.conflicts.size()) +
                            " after the preview: run the command again to see the new values");
  }
  const ExitCode code = context.Fail(report.status);
  if (report.written.empty() && report.unknown.empty()) return code;
  context.terminal().Note(
      "The undo has restored " + std::to_string(report.written.size()) + " of " +
      KeyCount(plan.changes.size()) +
      (report.unknown.empty()
           ? ""
           : ", and perhaps " + std::to_string(report.unknown.size()) + " more") +
      ". To finish it, run it again" + FlagsToRepeat(context, plan));
  return code;
}

ExitCode Undo(CommandContext& context, HistoryAccess& access) {
  const Result<keel::UndoRequest> request = UndoRequestOf(context);
  if (!request.ok()) return context.Fail(ExitCode::kBadFeature, request.status().message());
  const Result<UndoPlan> plan = access.history().PlanUndo(*request);
  access.EndProgress();
  if (const Status named = CheckIsKey(access.client(), request->range, plan); !named.ok()) {
    return context.Fail(ExitCode::kBadArguments, named.message());
  }
  if (!plan.ok()) return access.Fail(plan.status(), request->range);
  Terminal& terminal = context.terminal();
  const bool is_json = context.style().format == Format::kJson;
  const bool writes = !plan->changes.empty() && !context.flags().Switch("dry-run");
  const bool asks = writes && !context.flags().Switch("yes");
  if (!is_json) context.Out(PreviewText(terminal, *plan, /*shows_all=*/!writes));
  if (is_json && asks) terminal.Note(PreviewText(terminal, *plan, /*shows_all=*/false));
  for (const std::string& warning :
       {PrefixWarning(context.flags().Text("prefix"), *plan), DeletionWarning(*plan)}) {
    if (warning.empty()) continue;
    is_json ? terminal.Note(warning) : context.Out(terminal.Paint(Colour::kYellow, warning) + "\n");
  }
  if (plan->changes.empty() && request->range.IsOne()) HintAtRow(context, request->range.begin);
  if (!plan->changes.empty()) WarnOfRelease(context, plan->changes.front().key);
  if (const ExitCode answer = asks ? Confirm(context, "Write these changes?") : ExitCode::kSuccess;
      answer != ExitCode::kSuccess) {
    return answer;
  }
  keel::WriteReport report;
  if (writes) {
    Progress progress(&terminal,
                      {.what = "restored", .write = HumanCount, .total = plan->changes.size()});
    report = access.history().Undo(*plan, [&](size_t finished) {
      progress.Update(finished);
      return !interrupt::StopRequested();
    });
    access.EndProgress();
  }
  context.Out(is_json ? UndoJson(*plan, report) : ReportText(terminal, *plan, report));
  return ExplainUndoEnd(context, *plan, report);
}

ExitCode RunUndo(CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::vector<std::string>& words = context.words();
  const bool has_revision = flags.IsSet("revision");
  const size_t ranges = words.size() + (flags.IsSet("prefix") ? 1 : 0);
  if (ranges > 1 || (ranges == 0 && !has_revision) || (!words.empty() && words[0].empty())) {
    return context.Fail(ExitCode::kBadArguments,
                        "undo takes one key, one prefix that ends in /, or --prefix PREFIX");
  }
  if (has_revision && (CountTargetFlags(context) != 0 || flags.IsSet("until"))) {
    return context.Fail(ExitCode::kBadArguments, "use either --revision, or --to and --until");
  }
  if (!has_revision && CountTargetFlags(context) != 1) {
    return context.Fail(
        ExitCode::kBadArguments,
        "name one moment, such as --to 15m, or one change, such as --revision 1234; "
        "keelctl history shows times and revisions");
  }
  return HistoryAccess::Run(context, Undo);
}

constexpr Flag kUndoFlags[] = {
    kNoteFlag,
    {"prefix", 0, FlagKind::kText, "", "restore the keys that begin with this prefix ('': all)"},
    {"to", 0, FlagKind::kText, "",
     "go back to this moment: a revision, an age such as 15m, or a time"},
    kToTimeFlag,
    kToRevisionFlag,
    {"until", 0, FlagKind::kText, "now", "undo only the changes up to this moment"},
    {"revision", 0, FlagKind::kInteger, "0",
     "undo only this revision; without a key, undo all of its changes"},
    {"dry-run", 0, FlagKind::kSwitch, "false", "show the whole preview, and write nothing"},
    {"yes", 'y', FlagKind::kSwitch, "false", "write without asking"},
    {"force", 0, FlagKind::kSwitch, "false",
     "overwrite the later changes of the keys that the undo restores or deletes"},
    {"leases", 0, FlagKind::kSwitch, "false", "also create and delete keys with leases"},
    kOlderArchiveFlag,
    kRecoveryKeyFlag,
    kKeyFileFlag,
};
constexpr std::string_view kUndoDetails =
    "Shows a preview, asks for confirmation, and writes the old values as a new revision. So\n"
    "watchers see the undo, and you can undo it too.\n"
    "Only keys that differ between --to and --until are written. The command skips and lists\n"
    "keys that were changed again later, keys with leases, and rows that would violate a unique\n"
    "index. The exit code is 1 if it skips a key that the preview did not list as skipped.\n"
    "An argument that ends in / is a prefix. Use --prefix for any other prefix, but note that\n"
    "--prefix app also matches apple/.\n";

const Registration kUndoCommand(
    heading::kHistory, 30,
    {{"undo", "<key or prefix> --to <moment> | --revision <number> [options]",
      "Rolls keys back to earlier values, after a preview", RunUndo, kUndoDetails, kUndoFlags}});

}  // namespace
}  // namespace keel::ctl
