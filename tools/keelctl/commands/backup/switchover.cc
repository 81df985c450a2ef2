// switchover confirm, undo: the steps after `migrate --switch`.

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/cluster_copy.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

ExitCode RunSwitchoverConfirm(CommandContext& context) {
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (before->is_standby() || before->fence() != api::FENCE_NONE) {
    return context.Fail(
        ExitCode::kError,
        "this cluster has not taken over: run the command at the target, after the switch");
  }
  if (!before->holds_leases()) {
    context.Out("No leases are held, so there is nothing to confirm.\n");
    return ExitCode::kSuccess;
  }
  const auto released = context.calls().Any<api::StandbyResponse>(
      method::kReleaseLeases, api::ReleaseLeasesRequest(), {.is_idempotent = true});
  if (!released.ok()) return context.Fail(released.status());
  context.Out("Confirmed. All leases start again with their full time, and can expire.\n");
  return ExitCode::kSuccess;
}

ExitCode RunSwitchoverUndo(CommandContext& context) {
  CallsOptions options = context.calls().options();
  options.avoid_fenced = false;
  Calls source(options);
  const auto before = source.Any<api::StandbyResponse>(
      method::kStandbyStatus, api::StandbyStatusRequest(), {.is_idempotent = true});
  if (before.status().code() == Code::kUnimplemented) {
    return context.Fail(ExitCode::kError, "this cluster is etcd: run `keelctl alarm disarm`");
  }
  if (!before.ok()) return context.Fail(before.status());
  if (before->fence() == api::FENCE_NONE) {
    return context.Fail(ExitCode::kError,
                        "this cluster is not fenced: run the command at the source");
  }
  const auto lifted = SetFence(source, api::FENCE_NONE, 0);
  if (!lifted.ok()) return context.Fail(lifted.status());
  context.Out(
      "The fence is lifted. This cluster serves clients again; make sure that the cluster " +
      Hex(before->fence_target_id()) + " does not.\n");
  return ExitCode::kSuccess;
}

constexpr std::string_view kSwitchoverConfirmDetails =
    "Run it at the target. etcd cannot be fenced and goes on renewing leases, so no lease expires\n"
    "at the target until you confirm that all members of etcd are stopped.\n";
constexpr std::string_view kSwitchoverUndoDetails =
    "Run it at the source, and only if the target is still a standby or is stopped for good.\n"
    "Writes that the target has taken do not come back.\n";

const Registration kSwitchoverCommands(
    heading::kMigration, 20,
    {{"switchover confirm", "", "Confirms that the source is stopped, so that leases expire again",
      RunSwitchoverConfirm, kSwitchoverConfirmDetails},
     {"switchover undo", "", "Lifts the fence of a source, so that it serves clients again",
      RunSwitchoverUndo, kSwitchoverUndoDetails}},
    "The steps after migrate --switch");

}  // namespace
}  // namespace keel::ctl
