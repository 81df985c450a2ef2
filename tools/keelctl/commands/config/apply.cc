// apply: makes keys match config files.
#include <unistd.h>

#include <algorithm>
#include <map>
#include <utility>

#include "api/keel/tables.pb.h"
#include "api/releases/records.h"
#include "keel/changes.h"
#include "keel/kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/config/config_keys.h"
#include "tools/keelctl/commands/config/input.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

Status CheckApplyFlags(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (!flags.IsSet("file") || !context.words().empty()) {
    return InvalidArgument("apply takes its files by -f: keelctl apply -f app.yaml --prefix app/");
  }
  // An empty prefix is more often an unset variable than a wish to prune everything.
  if (flags.Switch("prune") && flags.Text("prefix").empty() && !flags.Switch("whole-store")) {
    return InvalidArgument(
        "--prune needs --prefix with a value; to delete all other keys of the cluster, add "
        "--whole-store");
  }
  if (flags.IsSet("keep-history") &&
      (flags.Text("prefix").empty() || flags.DurationUs("keep-history") == 0)) {
    return InvalidArgument("--keep-history needs a time above 0, such as 365d, and --prefix");
  }
  return flags.Integer("depth") < 0 ? InvalidArgument("--depth must not be negative") : Status();
}

// Returns the keys of the files, with the prefix.
Result<document::Keys> ReadWantedKeys(const CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const document::Keys keys, ReadConfigFiles(context));
  const std::string prefix = AsDirectory(context.flags().Text("prefix"));
  document::Keys wanted;
  for (const auto& [name, value] : keys) wanted.emplace_hint(wanted.end(), prefix + name, value);
  if (wanted.contains("")) return InvalidArgument("an empty name at the top needs a --prefix");
  return wanted;
}

struct ApplyPlan {
  std::vector<keel::Change> changes;
  std::vector<keel::KeyValue> unchanged;  // wanted keys that already have their value
  Revision read_at;
  size_t temporary_kept = 0;  // keys that --prune leaves, because a running program owns them
};

// Returns sorted ranges that hold the keys: a narrow one for each top-level name.
std::vector<WalkOptions> RangesOfKeys(const document::Keys& keys) {
  std::vector<WalkOptions> ranges;
  for (const auto& [key, value] : keys) {
    const size_t slash = key.find('/');
    if (ranges.empty() || slash == std::string::npos ||
        !ranges.back().prefix.starts_with(key.substr(0, slash + 1))) {
      ranges.push_back({.prefix = key, .is_one_key = true});
      continue;
    }
    std::string& prefix = ranges.back().prefix;
    prefix.erase(std::ranges::mismatch(prefix, key).in1, prefix.end());
    ranges.back().is_one_key = false;
  }
  return ranges;
}

// The list has the tables whose rows this user may read, and so could prune. etcd has none.
Status CheckNoTables(CommandContext& context, const std::string& prefix) {
  const auto list = context.calls().Any<api::TablesResponse>(
      method::kListTables, api::ListTablesRequest(), {.is_idempotent = true});
  if (list.status().code() == Code::kUnimplemented) return {};
  KEEL_RETURN_IF_ERROR(list.status());
  for (const auto& table : list->tables())
    KEEL_RETURN_IF_ERROR(releases::CheckApartFromTable(prefix, table.name()));
  return {};
}

// A script cannot answer, so only a person is asked.
ExitCode AnnounceDeletions(const CommandContext& context, const ApplyPlan& plan) {
  const auto count = std::ranges::count_if(
      plan.changes, [](const keel::Change& change) { return !change.after.has_value(); });
  if (count == 0 || context.flags().Switch("dry-run")) return ExitCode::kSuccess;
  context.terminal().Note("--prune deletes the keys that the files lack: " + std::to_string(count));
  const bool asks = isatty(STDIN_FILENO) != 0 && !context.flags().Switch("yes");
  return asks ? Confirm(context, "Delete them?") : ExitCode::kSuccess;
}

Result<ApplyPlan> PlanApply(CommandContext& context, const document::Keys& wanted) {
  const bool prunes = context.flags().Switch("prune");
  const std::string prefix = AsDirectory(context.flags().Text("prefix"));
  if (prunes || !prefix.empty()) KEEL_RETURN_IF_ERROR(CheckNoTables(context, prefix));
  ApplyPlan plan;
  std::vector<keel::KeyValue> before;
  std::map<std::string, keel::KeyValue> temporary;
  Progress progress(&context.terminal(), {.what = "reading", .write = HumanCount});
  uint64_t count = 0;
  const auto take = [&](const mvccpb::KeyValue& kv) {
    progress.Update(++count);
    const auto found = wanted.find(kv.key());
    if (found == wanted.end()) {
      if (!prunes || IsKeelsOwnKey(kv, prefix)) return true;
      if (HasLeaseOrTtl(kv)) {
        ++plan.temporary_kept;
        return true;
      }
    }
    before.push_back({.key = kv.key(),
                      .value = kv.value(),
                      .create_revision = Revision(kv.create_revision()),
                      .mod_revision = Revision(kv.mod_revision()),
                      .version = static_cast<uint64_t>(kv.version()),
                      .lease = keel::LeaseId(kv.lease()),
                      .expires_at_ms = static_cast<uint64_t>(kv.expires_at_ms())});
    if (HasLeaseOrTtl(kv)) temporary[kv.key()] = before.back();
    if (found != wanted.end() && found->second == kv.value()) {
      plan.unchanged.push_back({.key = kv.key(), .mod_revision = before.back().mod_revision});
    }
    return true;
  };
  const auto add_total = [&](uint64_t total) { progress.SetTotal(count + total); };
  std::vector<WalkOptions> ranges = RangesOfKeys(wanted);
  if (prunes) ranges.assign(1, WalkOptions{.prefix = prefix});
  for (WalkOptions& range : ranges) {
    range.revision = static_cast<int64_t>(plan.read_at.value());
    KEEL_ASSIGN_OR_RETURN(const WalkResult walked,
                          WalkPrefix(context.calls(), range, add_total, take));
    plan.read_at = Revision(walked.revision);
  }
  std::vector<keel::KeyValue> after;
  for (const auto& [key, value] : wanted) {
    after.push_back({.key = key, .value = value});
    if (const auto old = temporary.find(key); old != temporary.end()) {
      after.back().lease = old->second.lease;
      after.back().expires_at_ms = old->second.expires_at_ms;
    }
  }
  plan.changes = keel::DiffKeys(std::move(before), std::move(after));
  return plan;
}

keel::WriteReport WritePlan(CommandContext& context, const ApplyPlan& plan) {
  const bool is_dry = context.flags().Switch("dry-run");
  const keel::Kv kv = context.calls().client().WithNote(context.calls().options().note);
  keel::WriteReport report = keel::WriteAtOnce(
      kv, plan.changes,
      {.read_at = plan.read_at, .only_checks = is_dry, .unchanged = plan.unchanged});
  if (is_dry && report.status.code() == Code::kPermissionDenied) {
    context.terminal().Note("you may not write these keys");
    return {};
  }
  if (!keel::IsTooLarge(report.status) || !context.flags().Switch("split")) return report;
  if (is_dry) {
    context.terminal().Note("the changes need several transactions");
    return {};
  }
  Progress progress(&context.terminal(),
                    {.what = "writing", .write = HumanCount, .total = plan.changes.size()});
  return keel::WriteChanges(kv, plan.changes, {.on_progress = [&](size_t finished) {
                              progress.Update(finished);
                              return !interrupt::StopRequested();
                            }});
}

ExitCode FailApply(const CommandContext& context, const keel::WriteReport& report) {
  const std::string words = DescribeFailure(report.status);
  std::string result = report.written.empty() ? "nothing was written"
                                              : "only " + std::to_string(report.written.size()) +
                                                    " changes were written";
  if (!report.unknown.empty()) result = "the last transaction may have been written";
  if (keel::IsTooLarge(report.status) && !context.flags().Switch("split")) {
    return context.Fail(ExitCode::kError,
                        "the changes do not fit into one transaction (" + words + "); " + result +
                            ": use --split, if readers may see a part of them for a moment");
  }
  if (report.status.code() == Code::kInvalidArgument ||
      report.status.code() == Code::kPermissionDenied) {
    return context.Fail(ExitCode::kError, words + "; " + result, report.status);
  }
  const std::string key =
      report.conflicts.empty() ? "" : ", such as " + Quote(report.conflicts[0].key);
  return context.Fail(interrupt::StopRequested() ? ExitCode::kInterrupted : ExitCode::kError,
                      words + key + "; " + result + ": run the command again");
}

std::string ApplyText(const CommandContext& context, const ApplyPlan& plan,
                      const keel::WriteReport& report) {
  std::string text = DiffText(context.terminal(), plan.changes) + CountChanges(plan.changes);
  const std::vector<Revision>& revisions = report.revisions;
  if (revisions.size() == 1) text += " at revision " + std::to_string(revisions[0].value());
  if (revisions.size() > 1) {
    text += " in " + std::to_string(revisions.size()) + " transactions, up to revision " +
            std::to_string(revisions.back().value());
  }
  if (context.flags().Switch("dry-run") && !plan.changes.empty())
    text += " (dry run: nothing was written)";
  if (plan.temporary_kept != 0)
    text += "; keys with a lease or TTL, not pruned: " + std::to_string(plan.temporary_kept);
  return text + "\n";
}

// Returns the limits that keep the history of all keys under the prefix, if there are any.
Result<std::optional<keel::KeepRequest>> FindKeptPrefix(const keel::History& history,
                                                        const std::string& prefix) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<keel::KeptPrefix> all, history.ListKept({}));
  for (const keel::KeptPrefix& kept : all) {
    if (prefix.starts_with(kept.limits.prefix)) return std::optional(kept.limits);
  }
  return std::optional<keel::KeepRequest>();
}

// Follows --keep-history. Returns a hint if the prefix's history is not kept, and could be.
Result<std::string> KeepOrOfferHistory(CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::string prefix = AsDirectory(flags.Text("prefix"));
  if (prefix.empty() || flags.Switch("dry-run")) return std::string();
  const keel::History history(context.calls().client());
  const auto kept = FindKeptPrefix(history, prefix);
  if (!flags.IsSet("keep-history")) {
    if (!kept.ok() || kept->has_value()) return std::string();
    return "The history of " + Printable(prefix) +
           " ends at the next compaction. To keep it, add --keep-history 365d.";
  }
  KEEL_RETURN_IF_ERROR(kept.status());
  keel::KeepRequest limits = kept->value_or(keel::KeepRequest{.prefix = prefix});
  const keel::Milliseconds age = ToMilliseconds(flags.DurationUs("keep-history"));
  if (std::exchange(limits.age, age) >= age) return std::string();
  if (limits.prefix != prefix) {
    return FailedPrecondition("the history is kept as a part of " + Quote(limits.prefix) +
                              ", for a shorter time: change that with keelctl history keep");
  }
  KEEL_RETURN_IF_ERROR(history.Keep(limits).status());
  return std::string();
}

ExitCode RunApply(CommandContext& context) {
  if (const Status status = CheckApplyFlags(context); !status.ok()) {
    return context.Fail(ExitCode::kBadArguments, status.message());
  }
  if (const Printed probe = CheckSimpleOrJson(context.style()); !probe.ok())
    return context.Print(probe);
  const Result<document::Keys> wanted = ReadWantedKeys(context);
  if (!wanted.ok()) return FailToReadFile(context, wanted.status());
  const Result<ApplyPlan> plan = PlanApply(context, *wanted);
  if (!plan.ok()) return context.Fail(plan.status());
  if (const ExitCode answer = AnnounceDeletions(context, *plan); answer != ExitCode::kSuccess)
    return answer;
  const Result<std::string> offer = KeepOrOfferHistory(context);
  if (!offer.ok()) {
    return context.Fail(ExitCode::kError, "--keep-history, which needs the role root: " +
                                              DescribeFailure(offer.status()) +
                                              "; nothing was written");
  }
  const keel::WriteReport report = WritePlan(context, *plan);
  if (!report.status.ok()) return FailApply(context, report);
  const auto json = [&] {
    JsonArray revisions;
    for (const Revision revision : report.revisions)
      revisions.Add(std::to_string(revision.value()));
    return JsonObject()
               .Bool("dry_run", context.flags().Switch("dry-run"))
               .Raw("revisions", revisions.End())
               .Raw("changes", ChangesJson(plan->changes))
               .End() +
           "\n";
  };
  const ExitCode code = context.Print(
      Show(context.style(), {[&] { return ApplyText(context, *plan, report); }, json}));
  if (!plan->changes.empty()) WarnOfRelease(context, AsDirectory(context.flags().Text("prefix")));
  if (!offer->empty() && !plan->changes.empty() && context.style().format != Format::kJson)
    context.terminal().Note(*offer);
  return code;
}

constexpr Flag kApplyFlags[] = {
    kConfigFileFlag,
    {"prefix", 0, FlagKind::kText, "", "the prefix of the keys, such as app/"},
    kNoteFlag,
    {"dry-run", 0, FlagKind::kSwitch, "false", "show and check the changes, but write nothing"},
    kConfigPruneFlag,
    {"yes", 'y', FlagKind::kSwitch, "false",
     "on a terminal, do not ask before --prune deletes keys"},
    {"whole-store", 0, FlagKind::kSwitch, "false", "allow --prune without a prefix"},
    kConfigFormatFlag,
    kConfigDepthFlag,
    {"split", 0, FlagKind::kSwitch, "false",
     "use several transactions if the changes do not fit into one"},
    {"keep-history", 0, FlagKind::kDuration, "0",
     "keep the history of the prefix for at least this long, such as 365d"},
};
constexpr std::string_view kApplyDetails =
    "Nested maps become key paths such as db/host, and a list is stored as JSON in one key. In a\n"
    "directory, db.yaml sets the keys under db/, and a file of any other type is one key. All\n"
    "changes are one transaction, which fails if another client has put one of the keys since\n"
    "they were read.\n"
    "--prune refuses empty inputs, and keeps keys with a lease or a TTL. The prefix must not\n"
    "contain a table. `keelctl get --tree PREFIX` prints keys in the same form.\n\n"
    "Example:\n"
    "  keelctl apply -f app.yaml --prefix app/ --prune --dry-run\n";

const Registration kApplyCommand(heading::kConfig, 10,
                                 {{"apply", "-f <file or directory> [options]",
                                   "Makes keys match YAML, JSON, TOML or properties files",
                                   RunApply, kApplyDetails, kApplyFlags}});

}  // namespace
}  // namespace keel::ctl
