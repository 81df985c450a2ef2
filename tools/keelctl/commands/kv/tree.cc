// tree: shows keys by prefix, as a tree with counts and sizes.
#include <algorithm>
#include <chrono>

#include "keel/watch.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/kv/prefixes.h"
#include "tools/keelctl/commands/own_keys.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Reads all keys under the prefix, and shows a progress bar.
Result<WalkResult> CountKeys(CommandContext& context, const std::string& prefix,
                             OwnKeyFilter* filter, PrefixTree* tree) {
  Progress progress(&context.terminal(), {.what = "read", .write = HumanCount});
  const bool counts_versions = context.flags().DurationUs("watch-for") == 0;
  uint64_t read = 0;
  return WalkPrefix(
      context.calls(), {.prefix = prefix, .serializable = true},
      [&progress](uint64_t total) { progress.SetTotal(total); },
      [&](const mvccpb::KeyValue& kv) {
        progress.Update(++read);
        if (filter->Hides(kv.key())) return true;
        const uint64_t size = kv.key().size() + kv.value().size();
        const auto writes = static_cast<uint64_t>(counts_versions ? kv.version() : 0);
        tree->Add(std::string_view(kv.key()).substr(prefix.size()),
                  {.keys = 1, .bytes = size, .largest = size, .writes = writes});
        return true;
      });
}

// Counts the puts and deletes under the prefix for the time of --watch-for.
Status CountWatchedWrites(CommandContext& context, const std::string& prefix, OwnKeyFilter* filter,
                          PrefixTree* tree) {
  const std::chrono::microseconds duration(context.flags().DurationUs("watch-for"));
  if (duration.count() == 0) return {};
  keel::Watcher watcher(context.calls().client(), {.range = keel::KeyRange::Prefix(prefix)});
  const auto end = std::chrono::steady_clock::now() + duration;
  while (std::chrono::steady_clock::now() < end) {
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    KEEL_ASSIGN_OR_RETURN(const auto batch, watcher.NextFor(std::chrono::milliseconds(50)));
    if (!batch.has_value()) continue;
    for (const keel::Event& event : batch->events) {
      if (filter->Hides(event.kv.key)) continue;
      tree->Add(std::string_view(event.kv.key).substr(prefix.size()), {.writes = 1});
    }
  }
  return {};
}

std::string JsonNode(const std::string& name, const PrefixTree::Node& node) {
  JsonArray children;
  for (const auto& [child, below] : node.children) children.Add(JsonNode(child, *below));
  return JsonObject()
      .Text("name", name)
      .Unsigned("keys", node.totals.keys)
      .Unsigned("bytes", node.totals.bytes)
      .Unsigned("largest", node.totals.largest)
      .Unsigned("writes", node.totals.writes)
      .Raw("children", children.End())
      .End();
}

ExitCode RunTree(CommandContext& context) {
  if (context.words().size() > 1) {
    return context.Fail(ExitCode::kBadArguments, "tree takes at most one argument, a prefix");
  }
  const std::string& separator = context.flags().Text("separator");
  PrefixTree tree(
      separator.empty() ? '/' : separator.front(),
      static_cast<size_t>(std::clamp<int64_t>(context.flags().Integer("depth"), 1, 64)));
  const std::string prefix = context.words().empty() ? "" : context.words()[0];
  OwnKeyFilter filter(prefix);
  const Result<WalkResult> walked = CountKeys(context, prefix, &filter, &tree);
  if (!walked.ok()) return context.Fail(walked.status());
  if (const Status why = CountWatchedWrites(context, prefix, &filter, &tree); !why.ok())
    return context.Fail(why);
  filter.NoteIfHidden(context.terminal());
  const std::string name = prefix.empty() ? "(all)" : prefix;
  const auto rows = static_cast<size_t>(std::max<int64_t>(2, context.flags().Integer("rows")));
  return context.Print(Show(
      context.style(), {.simple =
                            [&] {
                              return tree.Draw({.root_name = name,
                                                .children_max = rows,
                                                .by_size = context.flags().Switch("by-size")}) +
                                     "as of revision " + std::to_string(walked->revision) + "\n";
                            },
                        .json = [&] { return JsonNode(prefix, tree.root()) + "\n"; }}));
}

constexpr Flag kTreeFlags[] = {
    {"depth", 0, FlagKind::kInteger, "2", "how many levels to show"},
    {"separator", 0, FlagKind::kText, "/", "the character that separates the levels of a key"},
    {"rows", 0, FlagKind::kInteger, "20", "the maximum number of entries on one level"},
    {"by-size", 0, FlagKind::kSwitch, "false", "sort by size instead of by name"},
    {"watch-for", 0, FlagKind::kDuration, "0",
     "watch for this long, and count only the puts and deletes in that time as WRITES"},
};

const Registration kTreeCommand(heading::kKeys, 80,
                                {{"tree", "[options] [prefix]",
                                  "Shows the number, size and writes of keys by prefix, as a tree",
                                  RunTree, "", kTreeFlags}});

}  // namespace
}  // namespace keel::ctl
