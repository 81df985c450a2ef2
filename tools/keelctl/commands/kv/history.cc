// history shows the changes of keys one by one. history keep says how long they last.
#include "keel/history.h"

#include <algorithm>
#include <cstdio>
#include <string>
#include <utility>

#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/own_keys.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// A word names one key if that key exists or has changes, and otherwise a prefix.
Result<keel::KeyRange> KeyOrPrefix(const CommandContext& context, const HistoryAccess& access) {
  const std::string& word = context.words().front();
  const auto prefix = keel::KeyRange::Prefix(word);
  if (context.flags().Switch("prefix") || word.empty() || word.ends_with('/')) return prefix;
  const auto key = keel::KeyRange::One(word);
  const keel::History& history = access.history();
  KEEL_ASSIGN_OR_RETURN(const keel::HistoryPage page,
                        history.ListChanges({.range = key, .keys_only = true, .page_size = 1}));
  if (!page.entries.empty()) return key;
  // The user may be allowed to read only the key.
  const auto first = access.client().Get(prefix, {.limit = 1, .keys_only = true});
  if (first.status().code() == Code::kPermissionDenied) return key;
  KEEL_RETURN_IF_ERROR(first.status());
  return !first->kvs.empty() && first->kvs.front().key == word ? key : prefix;
}

Result<keel::HistoryRequest> HistoryRequestOf(const CommandContext& context,
                                              const HistoryAccess& access,
                                              const keel::DiffRequest& bounds) {
  const FlagValues& flags = context.flags();
  keel::HistoryRequest request{.keys_only = flags.Switch("keys-only")};
  KEEL_ASSIGN_OR_RETURN(request.range, KeyOrPrefix(context, access));
  // Hidden changes do not count for the limit, and would fill many small pages.
  if (flags.Integer("limit") > 0 && !request.range.Contains(kOwnKeysPrefix))
    request.page_size = static_cast<uint64_t>(flags.Integer("limit"));
  if (flags.IsSet("to")) {
    KEEL_ASSIGN_OR_RETURN(request.revision_max, access.history().Resolve(bounds.to, request.range));
  }
  if (!flags.IsSet("from")) return request;
  // If the history begins later, the command lists all of it and says where it begins.
  const Result<Revision> from = access.history().Resolve(bounds.from, request.range);
  if (from.status().code() != Code::kOutOfRange) KEEL_RETURN_IF_ERROR(from.status());
  if (from.ok()) request.revision_min = from->Next();
  return request;
}

JsonObject AddOrigin(const keel::Origin& origin, JsonObject json) {
  json.Unsigned("revision", origin.revision.value());
  if (origin.time_ms != 0) json.Text("time", FormatTimestamp(origin.time_ms));
  if (!origin.user.empty()) json.Text("user", origin.user);
  if (!origin.note.empty()) json.Text("note", origin.note);
  return json;
}

std::string EntryText(const Terminal& terminal, const keel::HistoryEntry& entry, Revision last,
                      bool keys_only) {
  std::string text;
  if (entry.origin.revision != last) {
    text = (last.IsNone() ? "" : "\n") +
           terminal.Paint(Colour::kCyan, DescribeOrigin(entry.origin)) + "\n";
  }
  return text + (keys_only ? KeyLine(terminal, entry.change) : DiffText(terminal, entry.change));
}

std::string HintAtOlderChanges(const HistoryAccess& access, const keel::KeyRange& range) {
  std::vector<std::string> inner;
  for (const auto& [limits, start] :
       access.history().ListKept({}).value_or(std::vector<keel::KeptPrefix>())) {
    if (range.Contains(limits.prefix) && range.begin != limits.prefix)
      inner.push_back(Quote(limits.prefix));
  }
  if (!inner.empty()) return " Ask for " + Join(inner, " or ") + " to see its kept history.";
  return access.has_archive() ? "" : " Add --archive for older changes.";
}

ExitCode ShowHistory(CommandContext& context, HistoryAccess& access) {
  const Result<keel::DiffRequest> bounds = BoundsOf(context);
  if (!bounds.ok()) return context.Fail(ExitCode::kBadFeature, bounds.status().message());
  const Result<keel::HistoryRequest> request = HistoryRequestOf(context, access, *bounds);
  if (!request.ok())
    return access.Fail(request.status(), keel::KeyRange::Prefix(context.words().front()));
  const bool is_json = context.style().format == Format::kJson;
  const int64_t limit = context.flags().Integer("limit");
  int64_t count = 0;
  Revision last;
  JsonArray changes;
  OwnKeyFilter filter(context.words().front());
  const auto start = access.history().VisitChanges(*request, [&](const keel::HistoryEntry& entry) {
    if (filter.Hides(entry.change.key)) return true;
    if (is_json) {
      changes.Add(AddOrigin(entry.origin, ChangeJson(entry.change)).End());
    } else {
      access.EndProgress();
      context.Out(EntryText(context.terminal(), entry, last, request->keys_only));
    }
    last = entry.origin.revision;
    // A reader such as `head` may have closed the pipe.
    return ++count != limit && std::ferror(stdout) == 0;
  });
  access.EndProgress();
  if (!start.ok()) return access.Fail(start.status(), request->range);
  filter.NoteIfHidden(context.terminal());
  if (is_json) {
    const std::string start_json = AddOrigin(*start, JsonObject()).End();
    context.Out(JsonObject().Raw("changes", changes.End()).Raw("start", start_json).End() + "\n");
    return ExitCode::kSuccess;
  }
  if (count == 0) {
    context.terminal().Note("No changes were found.");
    HintAtRow(context, context.words().front());
  }
  const bool is_cut = start->revision > std::max(request->revision_min.Prev(), Revision(1));
  if (is_cut && (count != limit || limit == 0) && std::ferror(stdout) == 0) {
    context.terminal().Note("The history begins after " + DescribeOrigin(*start) + "." +
                            HintAtOlderChanges(access, request->range));
  }
  return ExitCode::kSuccess;
}

std::string DescribeLimits(const keel::KeepRequest& limits) {
  constexpr int64_t kDayMs = 86'400'000;
  const int64_t age_ms = limits.age.count();
  std::vector<std::string> parts;
  if (age_ms != 0) {
    parts.push_back(age_ms % kDayMs == 0
                        ? std::to_string(age_ms / kDayMs) + "d"
                        : FormatDuration(static_cast<uint64_t>(age_ms) * 1'000'000));
  }
  if (limits.versions != 0) parts.push_back(std::to_string(limits.versions) + " versions");
  return Join(parts, ", and at least ");
}

ExitCode PrintKept(CommandContext& context, const std::vector<keel::KeptPrefix>& all) {
  Table table{.heading = {"PREFIX", "KEPT", "BEGINS AFTER"}};
  JsonArray json;
  for (const auto& [limits, start] : all) {
    table.rows.push_back({Printable(limits.prefix), DescribeLimits(limits), DescribeOrigin(start)});
    json.Add(JsonObject()
                 .Text("prefix", limits.prefix)
                 .Number("for_ms", limits.age.count())
                 .Unsigned("versions", limits.versions)
                 .Raw("start", AddOrigin(start, JsonObject()).End())
                 .End());
  }
  const auto simple = [&] {
    return all.empty() ? "no prefix has its history kept\n" : table.DrawPlain();
  };
  return context.Print(Show(context.style(), {simple, [&] { return json.End() + "\n"; }}));
}

// Lower limits delete history at once, so the user must agree to them.
ExitCode CheckNewLimits(const CommandContext& context, const keel::KeepRequest& wanted,
                        const std::vector<keel::KeptPrefix>& all) {
  for (const auto& [limits, start] : all) {
    if (limits.prefix == wanted.prefix) {
      const bool is_lower = wanted.age < limits.age || wanted.versions < limits.versions;
      if (!is_lower || context.flags().Switch("yes")) break;
      return Confirm(context, "The history of " + Quote(limits.prefix) + " is kept for " +
                                  DescribeLimits(limits) + ". Delete what is no longer covered?");
    }
    if (limits.prefix.starts_with(wanted.prefix) || wanted.prefix.starts_with(limits.prefix)) {
      return context.Fail(ExitCode::kError,
                          Quote(wanted.prefix) + " overlaps " + Quote(limits.prefix) +
                              ", whose history is kept for " + DescribeLimits(limits) +
                              ": change the limits of that prefix, or choose another one");
    }
  }
  return ExitCode::kSuccess;
}

ExitCode RunHistoryKeep(CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::vector<std::string>& words = context.words();
  const bool has_limit = flags.DurationUs("for") > 0 || flags.Integer("versions") > 0;
  const bool lists = words.empty() && !has_limit && !flags.Switch("off");
  if (!lists && (words.size() != 1 || words[0].empty() || has_limit == flags.Switch("off") ||
                 flags.Integer("versions") < 0)) {
    return context.Fail(ExitCode::kBadArguments,
                        "history keep takes one prefix, and limits above 0 or --off, such as: "
                        "history keep app/ --for 365d");
  }
  if (const Printed probe = CheckSimpleOrJson(context.style()); !probe.ok())
    return context.Print(probe);
  const auto client = MakeClientWithSession(context.calls().options());
  const keel::History history(*client);
  Result<std::vector<keel::KeptPrefix>> all = history.ListKept({});
  if (!all.ok()) return context.Fail(all.status());
  if (lists) return PrintKept(context, *all);
  const keel::KeepRequest wanted{.prefix = words[0],
                                 .age = ToMilliseconds(flags.DurationUs("for")),
                                 .versions = static_cast<uint64_t>(flags.Integer("versions"))};
  if (const ExitCode code = CheckNewLimits(context, wanted, *all); code != ExitCode::kSuccess)
    return code;
  if (const Status kept = history.Keep(wanted).status(); !kept.ok()) return context.Fail(kept);
  all = history.ListKept({});
  return all.ok() ? PrintKept(context, *all) : context.Fail(all.status());
}

ExitCode RunHistory(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "history takes one key or prefix; '' is all keys");
  }
  if (context.flags().Integer("limit") < 0) {
    return context.Fail(ExitCode::kBadFeature, "--limit must not be negative; 0 shows all changes");
  }
  return HistoryAccess::Run(context, ShowHistory);
}

constexpr Flag kHistoryFlags[] = {
    {"prefix", 0, FlagKind::kSwitch, "false", "the argument is a prefix, even if it is a key too"},
    {"from", 0, FlagKind::kText, "", "show only changes after this moment"},
    {"to", 0, FlagKind::kText, "", "show only changes up to this moment"},
    {"limit", 0, FlagKind::kInteger, "0", "show at most this many changes (0: all)"},
    {"keys-only", 0, FlagKind::kSwitch, "false", "leave out the values"},
    kOlderArchiveFlag,
    kRecoveryKeyFlag,
    kKeyFileFlag,
};
constexpr std::string_view kHistoryDetails =
    "The newest change comes first. The argument is a prefix if it ends in / or is not a key.\n"
    "A moment is a revision, an age such as 15m, or a time such as 2026-11-21T12:00:00Z.\n";
constexpr Flag kHistoryKeepFlags[] = {
    {"for", 0, FlagKind::kDuration, "0", "keep changes up to this age, such as 365d"},
    {"versions", 0, FlagKind::kInteger, "0", "keep the last N revisions that changed the prefix"},
    {"off", 0, FlagKind::kSwitch, "false",
     "stop keeping the history, and delete the changes before the last compaction"},
    {"yes", 'y', FlagKind::kSwitch, "false", "lower or remove the limits without asking"},
};
constexpr std::string_view kHistoryKeepDetails =
    "Compaction then keeps these changes, so that history, diff, undo and the console can use\n"
    "them. If you set both limits, a change is kept while it is within either one. Without\n"
    "arguments, the command lists the kept prefixes.\n\n"
    "Example:\n"
    "  keelctl history keep config/ --for 365d\n";

const Registration kHistoryCommands(
    heading::kHistory, 10,
    {{"history", "[options] <key or prefix>", "Shows who changed keys, when, and how", RunHistory,
      kHistoryDetails, kHistoryFlags},
     {"history keep", "[<prefix> --for <duration> | --versions <number> | --off]",
      "Protects the history of a prefix from compaction", RunHistoryKeep, kHistoryKeepDetails,
      kHistoryKeepFlags}});

}  // namespace
}  // namespace keel::ctl
