// snapshot save: writes the state of a running or stopped member to a file, which is created only
// when it is complete.
#include <unistd.h>

#include "backup/s3/address.h"
#include "net/io/system_clock.h"
#include "tools/backup/stopped_member.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/commands/snapshot_saver.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Run with low priority, because clients may be waiting for a member on the same machine.
constexpr int kNiceness = 10;
constexpr const char* kSaveOffline =
    "if the majority is lost, stop the member and save it with --data-dir (see `keelctl survivor`)";

constexpr uint64_t kMemberCheckTimeoutUs = 3'000'000;

ExitCode ReportSaved(CommandContext& context, const std::string& path) {
  // A stream may be standard output.
  if (IsStream(path)) {
    context.terminal().Note("Snapshot written to " + (path == "-" ? "standard output" : path));
  } else {
    context.Out("Snapshot saved at " + path + "\n");
  }
  return ExitCode::kSuccess;
}

// A member that answers a linearizable read has every acknowledged write.
Result<std::string> FindCurrentMember(CommandContext& context) {
  etcdserverpb::RangeRequest read;
  read.set_key("health");
  std::string failures;
  for (const std::string& endpoint : context.endpoints()) {
    const Status status =
        context.calls()
            .At<etcdserverpb::RangeResponse>(endpoint, method::kRange, read,
                                             {.timeout_us = kMemberCheckTimeoutUs})
            .status();
    if (status.ok()) return endpoint;
    if (interrupt::StopRequested()) return Cancelled("interrupted; no file was saved");
    failures += "\n  " + endpoint + ": " + DescribeFailure(status);
  }
  return Unavailable(std::string("no member is known to be up to date; ") + kSaveOffline +
                     failures);
}

ExitCode SaveDataDirectory(CommandContext& context) {
  const std::string& path = context.words()[0];
  const auto key = KeyOf(context);
  if (!key.ok()) return context.Fail(ExitCode::kIo, key.status().message());
  const auto member_key = MemberKeyOf(context);
  if (!member_key.ok()) return context.Fail(ExitCode::kIo, member_key.status().message());
  const net::SystemClock clock;
  const auto member = restore::SaveStoppedMember(
      {.clock = &clock,
       .data_dir = context.flags().Text("data-dir"),
       .encryption_key = *member_key,
       .scratch_parent =
           IsStream(path) || backup::IsUrl(path) ? TemporaryDirectory() : DirectoryOf(path)},
      {.create_file = [&] { return CreateSnapshotFile(path); },
       .key = *key,
       .accepts_damage = context.flags().Switch("accept-damage"),
       .on_progress =
           [] {
             return interrupt::StopRequested() ? Cancelled("interrupted; no file was saved")
                                               : Status();
           }});
  if (!member.ok()) {
    const bool is_interrupted = member.status().code() == Code::kCancelled;
    return context.Fail(is_interrupted ? ExitCode::kInterrupted : ExitCode::kIo,
                        member.status().message());
  }
  if (!member->problem.empty()) {
    context.terminal().Note("acknowledged writes may be missing, because " + member->problem);
  }
  return ReportSaved(context, path);
}

// Such a member does not learn that its last entries were committed, and has not applied them.
bool HasNoLeader(Calls& calls) {
  const auto status =
      calls.Any<etcdserverpb::StatusResponse>(method::kStatus, etcdserverpb::StatusRequest());
  return status.ok() && status->leader() == 0;
}

}  // namespace

ExitCode RunSnapshotSave(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "snapshot save expects one argument");
  }
  if (context.flags().IsSet("data-dir")) return SaveDataDirectory(context);
  const std::string& path = context.words()[0];
  const auto rate = ParseBytes(context.flags().Text("rate"));
  if (!rate.ok()) return context.Fail(ExitCode::kBadFeature, rate.status().message());
  const auto key = KeyOf(context);
  if (!key.ok()) return context.Fail(ExitCode::kIo, key.status().message());
  net::SystemClock clock;
  auto file = CreateSnapshotFile(path);
  if (!file.ok()) return context.Fail(ExitCode::kIo, file.status().message());
  SnapshotSaver saving(*std::move(file), {.key = *key, .clock = &clock});
  std::optional<Calls> chosen;
  if (context.endpoints().size() > 1) {
    const Result<std::string> endpoint = FindCurrentMember(context);
    if (!endpoint.ok()) return context.Fail(ExitCode::kError, endpoint.status().message());
    context.terminal().Note("saving from " + *endpoint);
    CallsOptions options = context.calls().options();
    options.endpoints = {*endpoint};
    chosen.emplace(std::move(options));
  }
  Calls& calls = chosen.has_value() ? *chosen : context.calls();
  // This applies to this thread and the threads that it starts. A failure is harmless.
  (void)!nice(kNiceness);
  const Status status = ReceiveSnapshot({.calls = &calls,
                                         .terminal = &context.terminal(),
                                         .bytes_per_s = *rate,
                                         .wants_chunks = true},
                                        &saving);
  if (!status.ok()) {
    if (status.message().starts_with("s3://")) return context.Fail(ExitCode::kIo, status.message());
    if (NeverSent(status)) return context.Fail(status);
    const std::string advice =
        status.code() == Code::kUnavailable ? std::string("; ") + kSaveOffline : "";
    return context.Fail(ExitCode::kInterrupted, DescribeFailure(status) + advice);
  }
  if (HasNoLeader(calls)) {
    context.terminal().Note(
        std::string("the member has no leader, so the snapshot may lack acknowledged writes; ") +
        kSaveOffline);
  }
  return ReportSaved(context, path);
}

}  // namespace keel::ctl
