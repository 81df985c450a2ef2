// shard add and shard list: manage the clusters over which libkeel's ShardedKv spreads its keys.
#include <string>
#include <vector>

#include "base/text.h"
#include "keel/sharded_kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Unlike other commands, these use sessions, so that a move survives a change of leader.
class ShardAccess {
 public:
  explicit ShardAccess(const Context& context)
      : home_(ToClientOptions(context.settings().calls)), shards_(&home_, OptionsOf(context)) {}
  [[nodiscard]] const client::Shards& shards() const { return shards_; }

 private:
  static client::Options OptionsOf(const Context& context) {
    client::Options options = ToClientOptions(context.settings().calls);
    options.prefix = context.words()[0];
    return options;
  }

  const client::Client home_;
  const client::Shards shards_;
};

}  // namespace

ExitCode RunShardAdd(Context& context) {
  if (context.words().size() != 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "shard add needs a prefix and the endpoints of the new cluster");
  }
  const std::vector<std::string> endpoints = SplitList(context.words()[1]);

  const Result<client::Shards::Progress> moved = [&] {
    Progress bar(&context.terminal(), {.what = "moving slots", .write = HumanCount});
    return ShardAccess(context).shards().Add(endpoints, [&](const client::Shards::Progress& now) {
      bar.SetTotal(now.slots_to_move);
      bar.Update(now.slots_moved);
      return !interrupt::StopRequested();
    });
  }();
  if (moved.status().code() == Code::kCancelled) {
    context.terminal().Note("all keys are available; run the same command again to finish");
  }
  if (moved.status().code() == Code::kDeadlineExceeded) {
    return context.Fail(ExitCode::kBadConnection, moved.status().message());  // names the cluster
  }
  if (!moved.ok()) return context.Fail(moved.status());
  context.Out("The cluster is a shard now; " + std::to_string(moved->keys_moved) +
              " keys were moved to it.\n");
  return ExitCode::kSuccess;
}

ExitCode RunShardList(Context& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "shard list needs a prefix");
  }
  const auto shards = ShardAccess(context).shards().List();
  if (!shards.ok()) return context.Fail(shards.status());
  for (size_t number = 0; number < shards->size(); ++number) {
    const client::Shards::Shard& shard = (*shards)[number];
    const std::string endpoints = Join(number == 0 ? context.endpoints() : shard.endpoints, ",");
    context.Out("shard " + std::to_string(number) + ": " + std::to_string(shard.keys) +
                " keys at " + endpoints +
                (shard.is_complete ? "\n" : " (not complete: run shard add again)\n"));
  }
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
