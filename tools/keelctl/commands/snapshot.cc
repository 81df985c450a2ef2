// snapshot save: streams the state of one member into a file, which is created only when it is
// complete.
#include <unistd.h>

#include "net/system_clock.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/key_file.h"
#include "tools/keelctl/commands/snapshot_saver.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Run with low priority, because clients may be waiting for a member on the same machine.
constexpr int kNiceness = 10;

}  // namespace

ExitCode RunSnapshotSave(Context& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot save expects one argument");
  }
  if (context.endpoints().size() != 1) {
    return context.Fail(ExitCode::kInterrupted,
                        "snapshot must be requested to one selected node, not multiple [" +
                            Join(context.endpoints(), " ") + "]");
  }
  const std::string& path = context.words()[0];
  const auto rate = ParseBytes(context.flags().Text("rate"));
  if (!rate.ok()) return context.Fail(ExitCode::kBadFeature, rate.status().message());
  const auto key = KeyOf(context);
  if (!key.ok()) return context.Fail(ExitCode::kIo, key.status().message());
  net::SystemClock clock;
  SnapshotSaver saving({.path = path, .key = *key, .clock = &clock});
  if (const Status begun = saving.Begin(); !begun.ok()) {
    return context.Fail(ExitCode::kIo, begun.message());
  }
  // This applies to this thread and the threads that it starts. A failure is harmless.
  (void)!nice(kNiceness);
  const Status status = ReceiveSnapshot({.calls = &context.calls(),
                                         .terminal = &context.terminal(),
                                         .bytes_per_s = *rate,
                                         .wants_chunks = true},
                                        &saving);
  if (!status.ok()) {
    return NeverSent(status) ? context.Fail(status)
                             : context.Fail(ExitCode::kInterrupted, DescribeFailure(status));
  }
  context.Out("Snapshot saved at " + path + "\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
