// snapshot save: streams the state of one member into a file, which is created only when it is
// complete.
#include <unistd.h>

#include <chrono>

#include "client/raw.h"
#include "net/system_clock.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/command/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/key_file.h"
#include "tools/keelctl/commands/snapshot_saver.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Run with low priority, because clients may be waiting for a member on the same machine.
constexpr int kNiceness = 10;

// Limits the rate of a transfer by waiting after each piece. The member sends no faster than this
// side reads.
class Pace {
 public:
  explicit Pace(uint64_t bytes_per_s) : bytes_per_s_(bytes_per_s) {}
  void Wait(uint64_t bytes_so_far) const {
    if (bytes_per_s_ == 0) return;
    const auto due = std::chrono::microseconds(static_cast<int64_t>(
        1e6 * static_cast<double>(bytes_so_far) / static_cast<double>(bytes_per_s_)));
    interrupt::SleepUntil(began_ + due);
  }

 private:
  const uint64_t bytes_per_s_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

Status Receive(Context& context, client::RawStream* stream, SnapshotSaver* saving, uint64_t rate) {
  Progress progress(&context.terminal(), {.what = "saved", .write = [](double bytes) {
                                            return HumanBytes(static_cast<uint64_t>(bytes));
                                          }});
  const Pace pace(rate);
  pb::SnapshotResponse answer;
  // Without --command-timeout a snapshot may take any time, but the member must not be silent for
  // too long.
  const uint64_t silence_us =
      std::max<uint64_t>(context.settings().calls.command_timeout_us, 30'000'000);
  while (true) {
    // ReadNext notices a signal only when no message is waiting.
    if (interrupt::StopRequested()) return Cancelled("interrupted; no file was saved");
    switch (ReadNext(stream, &answer, silence_us)) {
      case ReadOutcome::kTimeout:
        return DeadlineExceeded("the member has stopped sending");
      case ReadOutcome::kInterrupted:
        return Cancelled("interrupted; no file was saved");
      case ReadOutcome::kEnded:
        KEEL_RETURN_IF_ERROR(stream->status());
        return saving->Finish();
      case ReadOutcome::kMessage:
        break;
    }
    KEEL_RETURN_IF_ERROR(saving->Add(answer));
    progress.SetTotal(saving->size_bytes() + answer.remaining_bytes());
    progress.Update(saving->size_bytes());
    pace.Wait(saving->size_bytes());
  }
}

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
  auto stream = context.calls().Open(method::kSnapshot, {{"keel-snapshot", "chunks"}});
  if (!stream.ok()) return context.Fail(stream.status());
  // If the stream has ended, Receive finds out why.
  if ((*stream)->Write(pb::SnapshotRequest())) (*stream)->CloseWrites();
  if (const Status status = Receive(context, stream->get(), &saving, *rate); !status.ok()) {
    return NeverSent(status) ? context.Fail(status)
                             : context.Fail(ExitCode::kInterrupted, DescribeFailure(status));
  }
  context.Out("Snapshot saved at " + path + "\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
