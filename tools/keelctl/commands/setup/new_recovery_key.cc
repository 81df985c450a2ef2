// cluster new-recovery-key: replaces the lost or stolen recovery key of a running cluster.
#include <unistd.h>

#include <chrono>

#include "api/keel/console.pb.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/host_keys.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kBasePollInterval(200);

// Returns the id of the new key of the backups.
Result<uint64_t> ReplaceRecoveryKey(CommandContext& context, const std::string& path) {
  KEEL_RETURN_IF_ERROR(CheckIsOutsideHost(context, path));
  const HostKeys host{FindHostDirectory(context)};
  if (host.directory.empty() || host.IsReplica()) {
    return FailedPrecondition(
        "the recovery key seals the key of the CA, which is not here: run this command as root on "
        "the host of a voter");
  }
  KEEL_ASSIGN_OR_RETURN(const api::Ca ca, host.ReadCa());
  KEEL_ASSIGN_OR_RETURN(const api::SealedCa old, FetchSealedCa(context.calls()));
  if (access(path.c_str(), F_OK) == 0) {
    const Result<std::string> key = ReadRecoveryKey(path);
    return FailedPrecondition(path + " exists, and nothing was changed: name a new file" +
                              (key.ok() && CheckRecoveryKey(old, *key).ok()
                                   ? ". It is the cluster's recovery key now"
                                   : ""));
  }
  KEEL_ASSIGN_OR_RETURN(const std::string key, CreateRecoveryKey(path));
  KEEL_ASSIGN_OR_RETURN(api::SealedCa sealed, SealCa(ca, key));
  sealed.set_serial(old.serial());
  const Result<uint64_t> key_id = SaveWithNewKey(context.calls(), sealed, key);
  if (key_id.ok()) return key_id;
  return DescribeWithContext(
      key_id.status(),
      "keep " + path + ", and repeat the command to see whether the cluster has accepted it");
}

// A restore needs the CA under the new key too, which such a base has.
Status AwaitBaseWithKey(CommandContext& context, uint64_t key_id) {
  const auto deadline = std::chrono::steady_clock::now() +
                        std::chrono::microseconds(context.flags().DurationUs("timeout"));
  while (std::chrono::steady_clock::now() < deadline && !interrupt::StopRequested()) {
    const auto archive = context.calls().Any<api::ListArchiveResponse>(
        method::kListArchive, api::ListArchiveRequest(), {.is_idempotent = true});
    if (archive.ok() && !archive->is_encrypted()) return {};
    if (archive.ok() && !archive->bases().empty() && archive->bases().rbegin()->key_id() == key_id)
      return {};
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kBasePollInterval);
  }
  return FailedPrecondition(
      "the key is replaced, but the archive has no full snapshot with it yet: see `keelctl "
      "doctor`, and keep the old key until `keelctl restore --dry-run` accepts the new one");
}

Status NewRecoveryKey(CommandContext& context) {
  if (context.words().size() != 1) return InvalidArgument("name the file for the new key");
  const std::string& path = context.words()[0];
  KEEL_ASSIGN_OR_RETURN(const uint64_t key_id, ReplaceRecoveryKey(context, path));
  PrintAdvice(context, "The recovery key is now " + path +
                           ". Move it to a safe place away from these hosts.\n");
  KEEL_RETURN_IF_ERROR(AwaitBaseWithKey(context, key_id));
  PrintAdvice(context,
              "It opens this cluster's whole archive, and the old key opens nothing that is "
              "written from now "
              "on.\nEarlier snapshot files, and archives of earlier addresses or replaced "
              "clusters, still need the old "
              "key.\nIf that was stolen, its thief may have the key of the CA: consider a new CA "
              "(docs/reference/security.md).\n");
  return {};
}

ExitCode RunNewRecoveryKey(CommandContext& context) {
  return RunSetupCommand(context, NewRecoveryKey);
}

constexpr Flag kNewRecoveryKeyFlags[] = {
    {"timeout", 0, FlagKind::kDuration, "10m", "how long to wait for the archive"}};
constexpr std::string_view kNewRecoveryKeyDetails =
    "Run it on the host of a voter. It writes a new key into the file, changes the key of the\n"
    "backups, and waits until the new key alone can restore the cluster. It needs no old key.\n";

const Registration kNewRecoveryKeyCommand(
    heading::kSetup, 28,
    {{"cluster new-recovery-key", "<new file>", "Replaces a lost or stolen recovery key",
      RunNewRecoveryKey, kNewRecoveryKeyDetails, kNewRecoveryKeyFlags}});

}  // namespace
}  // namespace keel::ctl
