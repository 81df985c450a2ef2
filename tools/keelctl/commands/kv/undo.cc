// undo: shows how the old contents of a prefix differ, asks, and writes them as a new revision.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "keel/history.h"
#include "keel/kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using client::UndoPlan;

struct SkipWords {
  std::string_view json;
  std::string_view text;
};
// In the order of UndoPlan::Reason.
constexpr SkipWords kSkipWords[] = {
    {"changed_since", "it was changed after --until; --force includes it"},
    {"has_lease", "it has a lease, so a program owns it; --force includes it"},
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

Result<client::UndoRequest> UndoRequestOf(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::string& word = flags.IsSet("prefix") ? flags.Text("prefix") : context.words().front();
  const bool is_prefix = flags.IsSet("prefix") || word.ends_with('/');
  client::UndoRequest request{
      .range = is_prefix ? client::KeyRange::Prefix(word) : client::KeyRange::One(word),
      .force = flags.Switch("force")};
  KEEL_ASSIGN_OR_RETURN(request.until, MomentOf(context, "until"));
  KEEL_ASSIGN_OR_RETURN(request.to, TargetMomentOf(context));
  KEEL_RETURN_IF_ERROR(CheckIsPast(request.to).WithContext("--to"));
  return request;
}

std::string PreviewText(const Terminal& terminal, const UndoPlan& plan) {
  std::string text;
  for (const client::Change& change : plan.changes) {
    const auto last = plan.last_changes.find(change.key);
    text +=
        DiffText(terminal, change,
                 last == plan.last_changes.end() ? "" : "undoes " + DescribeOrigin(last->second));
  }
  for (const UndoPlan::Skipped& skipped : plan.skipped) {
    text += terminal.Paint(Colour::kYellow, "! ") + Printable(skipped.change.key) +
            " is left alone: " + std::string(WordsFor(skipped).text) + "\n";
  }
  return text + (text.empty() ? "" : "\n") + "Undo from revision " +
         std::to_string(plan.until.value()) + " back to " + std::to_string(plan.to.value()) + ": " +
         CountChanges(plan.changes) +
         (plan.skipped.empty() ? "" : ", " + std::to_string(plan.skipped.size()) + " left alone") +
         ".\n";
}

// `apply --prefix app` means app/, so a user may expect the same here. Returns "" if all is well.
std::string PrefixWarning(const std::string& prefix, const UndoPlan& plan) {
  if (prefix.empty() || prefix.ends_with('/')) return "";
  const std::string directory = prefix + "/";
  const auto is_outside = [&](const client::Change& change) {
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
  const auto restores = [](const client::Change& change) { return change.after.has_value(); };
  if (plan.changes.empty() || std::ranges::any_of(plan.changes, restores)) return "";
  return "Warning: this undo only deletes, because these keys did not exist at that moment.";
}

// Returns the writes of a forced undo that have replaced another version than the preview showed.
std::vector<client::Change> FindOverwritten(const UndoPlan& plan,
                                            const client::WriteReport& report) {
  std::vector<client::Change> overwritten;
  for (const client::Change& change : report.written) {
    const auto planned =
        std::ranges::lower_bound(plan.changes, change.key, {}, &client::Change::key);
    if (planned->before != change.before) overwritten.push_back(change);
  }
  return overwritten;
}

std::string ReportText(const Terminal& terminal, const UndoPlan& plan,
                       const client::WriteReport& report) {
  std::string text;
  for (const client::Change& change : FindOverwritten(plan, report)) {
    text += DiffText(terminal, change, "changed after the preview, and overwritten");
  }
  for (const client::Change& change : report.conflicts) {
    text += terminal.Paint(Colour::kYellow, "! ") + Printable(change.key) +
            " is left alone: it was changed after the preview\n";
  }
  if (report.revisions.empty()) return text;
  text += "Restored " + KeyCount(report.written.size());
  const std::string last = std::to_string(report.revisions.back().value());
  if (report.revisions.size() == 1) return text + " as revision " + last + ".\n";
  return text + " in " + std::to_string(report.revisions.size()) + " transactions, from revision " +
         std::to_string(report.revisions.front().value()) + " to " + last + ".\n";
}

std::string UndoJson(const UndoPlan& plan, const client::WriteReport& report) {
  JsonArray skipped;
  for (const UndoPlan::Skipped& one : plan.skipped) {
    skipped.Add(ChangeJson(one.change).Text("reason", WordsFor(one).json).End());
  }
  JsonArray revisions;
  for (const Revision revision : report.revisions) revisions.Add(std::to_string(revision.value()));
  return JsonObject()
             .Unsigned("to", plan.to.value())
             .Unsigned("until", plan.until.value())
             .Raw("changes", ChangesJson(plan.changes))
             .Raw("skipped", skipped.End())
             .Raw("written", ChangesJson(report.written))
             .Raw("conflicts", ChangesJson(report.conflicts))
             .Raw("unknown", ChangesJson(report.unknown))
             .Raw("revisions", revisions.End())
             .End() +
         "\n";
}

// Returns an error if the argument names no key, but was probably meant as a prefix.
Status CheckIsKey(const client::Kv& kv, const client::KeyRange& range,
                  const Result<UndoPlan>& plan) {
  const bool has_changes = plan.ok() && (!plan->changes.empty() || !plan->skipped.empty());
  const bool has_failed = !plan.ok() && plan.status().code() != Code::kOutOfRange;
  if (!range.IsOne() || has_changes || has_failed) return {};
  const std::string& word = range.begin;
  const auto first =
      kv.Get({.range = client::KeyRange::Prefix(word), .limit = 1, .keys_only = true});
  if (!first.ok() || first->kvs.empty() || first->kvs.front().key == word) return {};
  return InvalidArgument("there is no key " + Quote(word) + ", but " +
                         Quote(first->kvs.front().key) +
                         " begins with it: end a prefix with /, or use --prefix");
}

ExitCode ExplainUndoEnd(const CommandContext& context, const UndoPlan& plan,
                        const client::WriteReport& report) {
  if (report.status.ok()) {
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
      ". To finish it, run it again with --to-revision " + std::to_string(plan.to.value()) +
      " --until " + std::to_string(plan.until.value()));
  return code;
}

ExitCode Undo(CommandContext& context, HistoryAccess& access) {
  const Result<client::UndoRequest> request = UndoRequestOf(context);
  if (!request.ok()) return context.Fail(ExitCode::kBadFeature, request.status().message());
  const Result<UndoPlan> plan = access.history().PlanUndo(*request);
  access.EndProgress();
  if (const Status named = CheckIsKey(client::Kv(&access.client()), request->range, plan);
      !named.ok()) {
    return context.Fail(ExitCode::kBadArguments, named.message());
  }
  if (!plan.ok()) return access.Fail(plan.status(), request->range);
  Terminal& terminal = context.terminal();
  const bool is_json = context.style().format == Format::kJson;
  const bool writes = !plan->changes.empty() && !context.flags().Switch("dry-run");
  const bool asks = writes && !context.flags().Switch("yes");
  if (!is_json) context.Out(PreviewText(terminal, *plan));
  if (is_json && asks) terminal.Note(PreviewText(terminal, *plan));
  for (const std::string& warning :
       {PrefixWarning(context.flags().Text("prefix"), *plan), DeletionWarning(*plan)}) {
    if (warning.empty()) continue;
    is_json ? terminal.Note(warning) : context.Out(terminal.Paint(Colour::kYellow, warning) + "\n");
  }
  if (!plan->changes.empty()) WarnOfRelease(context, plan->changes.front().key);
  if (const ExitCode answer = asks ? Confirm(context, "Write these changes?") : ExitCode::kSuccess;
      answer != ExitCode::kSuccess) {
    return answer;
  }
  client::WriteReport report;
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
  if (words.size() != (flags.IsSet("prefix") ? 0 : 1) || (!words.empty() && words[0].empty())) {
    return context.Fail(ExitCode::kBadArguments,
                        "undo takes one key, one prefix that ends in /, or --prefix PREFIX");
  }
  if (CountTargetFlags(context) != 1) {
    return context.Fail(ExitCode::kBadArguments,
                        "name one moment, such as --to 15m or --to 1234; keelctl history shows "
                        "times and revisions");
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
    {"until", 0, FlagKind::kText, "now", "leave keys alone that were changed after this moment"},
    {"dry-run", 0, FlagKind::kSwitch, "false", "show the preview, and write nothing"},
    {"yes", 'y', FlagKind::kSwitch, "false", "write without asking"},
    {"force", 0, FlagKind::kSwitch, "false",
     "also write keys that were changed since, and keys with leases"},
    kOlderArchiveFlag,
    kKeyFileFlag,
};
constexpr std::string_view kUndoDetails =
    "Shows a preview, asks, and writes the old contents as a new revision, so watchers follow and\n"
    "the undo can be undone. A key that another client changes after the preview is left alone,\n"
    "and the exit code is then 1. Keys with leases are neither created nor deleted.\n"
    "An argument that ends in / is a prefix. Use --prefix for any other: app also covers apple/.\n";

const Registration kUndoCommand(heading::kHistory, 30,
                                {{"undo", "<key or prefix> --to <moment> [options]",
                                  "Brings back the old contents of keys, after a preview", RunUndo,
                                  kUndoDetails, kUndoFlags}});

}  // namespace
}  // namespace keel::ctl
