// get: reads keys, or with --tree prints them as a config file.
#include <algorithm>

#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/config/config_keys.h"
#include "tools/keelctl/commands/own_keys.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

ExitCode RunGetTree(CommandContext& context) {
  const FlagValues& flags = context.flags();
  const bool wants_json = !flags.IsSet("output") && context.style().format == Format::kJson;
  const std::string format = wants_json ? "json" : flags.Text("output");
  if ((!flags.Switch("tree") && !flags.Switch("prefix")) || context.words().size() > 1) {
    return context.Fail(ExitCode::kBadArguments,
                        "want one prefix: keelctl get --tree app/ -o yaml");
  }
  if (format != "yaml" && format != "json") {
    return context.Fail(ExitCode::kBadFeature,
                        "invalid -o " + Quote(format) + ": want yaml or json");
  }
  for (const std::string name :
       {"order", "sort-by", "limit", "from-key", "keys-only", "count-only", "print-value-only"}) {
    if (flags.IsSet(name))
      return context.Fail(ExitCode::kBadArguments, "--tree does not take --" + name);
  }
  const auto revision = FindRevisionAt(context, flags.Text("rev"));
  if (!revision.ok()) return context.Fail(revision.status());
  const std::string prefix = context.words().empty() ? "" : AsDirectory(context.words()[0]);
  document::Keys keys;
  size_t left_out = 0;
  Progress progress(&context.terminal(), {.what = "reading", .write = HumanCount});
  const auto walked = WalkPrefix(
      context.calls(),
      {.prefix = prefix,
       .serializable = flags.Text("consistency") == "s",
       .revision = std::max<int64_t>(0, *revision)},
      [&](uint64_t total) { progress.SetTotal(total); },
      [&](const mvccpb::KeyValue& kv) {
        // A file has no leases, so applying it would turn a lock into a permanent key.
        if (HasLeaseOrTtl(kv)) {
          ++left_out;
        } else if (!IsKeelsOwnKey(kv, prefix)) {
          keys.emplace(kv.key().substr(prefix.size()), kv.value());
        }
        progress.Update(keys.size() + left_out);
        return true;
      });
  if (!walked.ok()) return context.Fail(walked.status());
  for (const auto& [name, value] : keys) {
    if (format == "yaml" || (IsUtf8(name) && IsUtf8(value))) continue;
    return context.Fail(
        ExitCode::kBadFeature,
        Quote(prefix + name) + " has binary data, which JSON cannot hold: use -o yaml");
  }
  const document::Value tree = document::BuildTree(keys);
  context.Out(format == "yaml" ? ToYaml(tree)
                               : ToJson(tree, document::JsonStyle::kIndented) + "\n");
  if (left_out != 0) {
    context.terminal().Note("keys with a lease or TTL, left out: " + std::to_string(left_out) +
                            "; get --prefix without -o shows them");
  }
  return ExitCode::kSuccess;
}

ExitCode RunGet(CommandContext& context) {
  if (context.flags().Switch("tree") || context.flags().IsSet("output")) return RunGetTree(context);
  auto request = RangeRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const bool simple = context.style().format == Format::kSimple;
  if (request->count_only() && simple) {
    return context.Fail(ExitCode::kBadArguments,
                        "--count-only is only for `--write-out=fields` and `--write-out=json`");
  }
  if (context.flags().Switch("print-value-only")) {
    if (!simple) {
      return context.Fail(ExitCode::kBadArguments,
                          "print-value-only is only for `--write-out=simple`");
    }
    context.style().value_only = true;
  }
  const auto revision = FindRevisionAt(context, context.flags().Text("rev"));
  if (!revision.ok()) return context.Fail(revision.status());
  request->set_revision(std::max<int64_t>(0, *revision));
  request->set_skip_count(simple);  // the other formats print the count
  auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  if (request->range_end().empty() && answer->kvs().empty() && answer->count() == 0)
    HintAtRow(context, request->key());
  OwnKeyFilter filter(request->key());
  // Scripts get exactly what etcdctl prints.
  if (simple && context.terminal().is_terminal()) {
    auto& kvs = *answer->mutable_kvs();
    const auto hides = [&](const mvccpb::KeyValue& kv) { return filter.Hides(kv.key()); };
    kvs.erase(std::remove_if(kvs.begin(), kvs.end(), hides), kvs.end());
  }
  const ExitCode code = context.Print(PrintGet(context.style(), *answer));
  filter.NoteIfHidden(context.terminal());
  return code;
}

constexpr Flag kGetTreeFlags[] = {
    {"tree", 0, FlagKind::kSwitch, "false",
     "print the keys under the prefix as a document for `apply`, except those that expire"},
    {"output", 'o', FlagKind::kText, "yaml", "the format of --tree: yaml or json"},
};
const std::vector<Flag> kGetCommandFlags = JoinFlags({GetFlags(), kGetTreeFlags});

const Registration kGetCommand(heading::kKeys, 20,
                               {{"get", "[options] <key> [range_end]",
                                 "Gets a key or a range of keys", RunGet, "", kGetCommandFlags}});

}  // namespace
}  // namespace keel::ctl
