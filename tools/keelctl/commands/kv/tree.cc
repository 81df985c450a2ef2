// tree: shows keys by prefix, as a tree with counts and sizes. stats: shows the same as a table,
// with the rate of changes.
#include <algorithm>
#include <chrono>
#include <map>
#include <optional>

#include "keel/watch.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/kv/prefixes.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kWatchPollInterval(20);

// Reads all keys under the command's prefix and shows a progress bar.
Result<WalkResult> WalkShown(CommandContext& context,
                             const std::function<void(const mvccpb::KeyValue&)>& take) {
  const std::string prefix = context.words().empty() ? "" : context.words()[0];
  Progress progress(&context.terminal(), {.what = "read", .write = HumanCount});
  uint64_t done = 0;
  return WalkPrefix(
      context.calls(), {.prefix = prefix, .serializable = true},
      [&progress](uint64_t total) { progress.SetTotal(total); },
      [&](const mvccpb::KeyValue& kv) {
        take(kv);
        progress.Update(++done);
        return true;
      });
}

char SeparatorOf(const CommandContext& context) {
  const std::string& text = context.flags().Text("separator");
  return text.empty() ? '/' : text.front();
}

size_t DepthOf(const CommandContext& context) {
  return static_cast<size_t>(std::clamp<int64_t>(context.flags().Integer("depth"), 1, 64));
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

struct Changes {
  uint64_t puts = 0;
  uint64_t deletes = 0;
  uint64_t bytes = 0;
};

// Counts the changes under the prefix for the given time.
Status CountEvents(CommandContext& context, uint64_t duration_us,
                   const std::function<Changes*(const std::string&)>& changes_of) {
  const std::string prefix = context.words().empty() ? "" : context.words()[0];
  client::Watcher watcher(&context.calls().client(), {.range = client::KeyRange::Prefix(prefix)});
  const auto end = std::chrono::steady_clock::now() + std::chrono::microseconds(duration_us);
  while (std::chrono::steady_clock::now() < end) {
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    KEEL_ASSIGN_OR_RETURN(const std::optional<client::WatchBatch> batch,
                          watcher.NextFor(kWatchPollInterval));
    if (!batch) continue;
    for (const client::Event& event : batch->events) {
      Changes* changes = changes_of(event.kv.key);
      ++(event.kind == client::Event::Kind::kPut ? changes->puts : changes->deletes);
      changes->bytes += event.kv.key.size() + event.kv.value.size();
    }
  }
  return {};
}

using Rows = std::map<std::string, std::pair<KeyTotals, Changes>>;

std::string StatsTable(const Rows& rows, double seconds) {
  Table table{.heading = {"PREFIX", "KEYS", "BYTES", "AVERAGE", "LARGEST", "WRITES"}};
  if (seconds > 0) {
    for (const char* name : {"PUTS/S", "DELETES/S", "BYTES/S"}) table.heading.emplace_back(name);
  }
  for (const auto& [prefix, row] : rows) {
    const auto& [totals, changes] = row;
    table.rows.push_back(
        {prefix.empty() ? "(none)" : prefix, HumanCount(static_cast<double>(totals.keys)),
         HumanBytes(totals.bytes), HumanBytes(totals.bytes / std::max<uint64_t>(totals.keys, 1)),
         HumanBytes(totals.largest), HumanCount(static_cast<double>(totals.writes))});
    if (seconds <= 0) continue;
    auto& cells = table.rows.back();
    cells.push_back(Fixed(static_cast<double>(changes.puts) / seconds, 1));
    cells.push_back(Fixed(static_cast<double>(changes.deletes) / seconds, 1));
    cells.push_back(
        HumanBytes(static_cast<uint64_t>(static_cast<double>(changes.bytes) / seconds)));
  }
  return table.DrawPlain();
}

std::string StatsJson(const Rows& rows, double seconds) {
  JsonArray array;
  for (const auto& [prefix, row] : rows) {
    const auto& [totals, changes] = row;
    JsonObject object;
    object.Text("prefix", prefix)
        .Unsigned("keys", totals.keys)
        .Unsigned("bytes", totals.bytes)
        .Unsigned("largest", totals.largest)
        .Unsigned("writes", totals.writes);
    if (seconds > 0) {
      object.Real("putsPerSecond", static_cast<double>(changes.puts) / seconds)
          .Real("deletesPerSecond", static_cast<double>(changes.deletes) / seconds)
          .Real("bytesPerSecond", static_cast<double>(changes.bytes) / seconds);
    }
    array.Add(object.End());
  }
  return array.End() + "\n";
}

}  // namespace

ExitCode RunTree(CommandContext& context) {
  if (context.words().size() > 1) {
    return context.Fail(ExitCode::kBadArguments, "tree takes at most one argument, a prefix");
  }
  PrefixTree tree(SeparatorOf(context), DepthOf(context));
  const std::string prefix = context.words().empty() ? "" : context.words()[0];
  const auto walked = WalkShown(context, [&](const mvccpb::KeyValue& kv) {
    tree.Add({.key = std::string_view(kv.key()).substr(prefix.size()),
              .value_bytes = kv.value().size(),
              .version = static_cast<uint64_t>(kv.version())});
  });
  if (!walked.ok()) return context.Fail(walked.status());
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

ExitCode RunStats(CommandContext& context) {
  if (context.words().size() > 1) {
    return context.Fail(ExitCode::kBadArguments, "stats takes at most one argument, a prefix");
  }
  const char separator = SeparatorOf(context);
  const size_t depth = DepthOf(context);
  Rows rows;
  const auto walked = WalkShown(context, [&](const mvccpb::KeyValue& kv) {
    rows[PrefixTree::PrefixOf(kv.key(), separator, depth)].first.Add(
        kv.key().size() + kv.value().size(), static_cast<uint64_t>(kv.version()));
  });
  if (!walked.ok()) return context.Fail(walked.status());
  const uint64_t duration_us = context.flags().DurationUs("watch-for");
  if (duration_us > 0) {
    const Status status = CountEvents(context, duration_us, [&](const std::string& key) {
      return &rows[PrefixTree::PrefixOf(key, separator, depth)].second;
    });
    if (!status.ok()) return context.Fail(status);
  }
  const double seconds = static_cast<double>(duration_us) / 1e6;
  return context.Print(Show(context.style(), {.simple = [&] { return StatsTable(rows, seconds); },
                                              .json = [&] { return StatsJson(rows, seconds); }}));
}

}  // namespace keel::ctl
