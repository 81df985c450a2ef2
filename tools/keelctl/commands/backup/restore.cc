// restore: brings back a cluster from whatever is left of it, or makes a drill
// (docs/design/recovery.md).
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "server/backup/restore/data_exchange.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/backup_source.h"
#include "tools/keelctl/commands/backup/host_restore.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/restorer.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

Status CheckPurpose(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (context.arguments().before_dashes > 1)
    return InvalidArgument("restore takes at most one argument: an archive, or a snapshot file");
  if (flags.Switch("drill") == flags.Switch("replace") &&
      (flags.Switch("drill") || !flags.Switch("dry-run"))) {
    return InvalidArgument(
        "choose --replace to replace the old cluster, or --drill to restore a test copy that "
        "changes nothing else. --dry-run only shows which data has survived");
  }
  if (flags.Switch("drill") && context.arguments().before_dashes == 0)
    return InvalidArgument("a drill needs a backup: the address of an archive, or a snapshot file");
  return {};
}

Status CheckRestoreFlags(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  KEEL_RETURN_IF_ERROR(CheckPurpose(context));
  const bool makes_directory = flags.IsSet("data-dir");
  const auto other_flags =
      makes_directory ? std::vector<std::string>{"address", "dir",     "peer-port",
                                                 "listen",  "timeout", "cert-validity"}
                      : std::vector<std::string>{"initial-cluster", "initial-cluster-token",
                                                 "encryption-key-file", "encryption-key-command"};
  for (const std::string& flag : other_flags) {
    if (!flags.IsSet(flag) || flags.Switch("dry-run")) continue;
    return InvalidArgument(
        "--" + flag +
        (makes_directory
             ? " does not go with --data-dir"
             : " needs --data-dir; for this host's member, end the command with `-- --" + flag +
                   "=VALUE`, and give absolute paths"));
  }
  if (makes_directory && (context.words().size() > context.arguments().before_dashes ||
                          flags.Text("data-dir").empty()))
    return InvalidArgument("--data-dir needs a directory, and takes no flags of keeld after --");
  // Otherwise the member would be alone for good, and the others could never join it.
  if (makes_directory && !flags.Switch("dry-run") &&
      (flags.Text("name").empty() || flags.Text("initial-cluster").empty())) {
    return InvalidArgument(
        "--data-dir needs the --name and the --initial-cluster that keeld will get");
  }
  return {};
}

std::string DescribeRestored(const FlagValues& flags, const restore::RestoreOptions& options,
                             const BackupSource::Outcome& outcome) {
  std::vector<std::string> others;
  const auto members = restore::ParseInitialCluster(options.initial_cluster);
  for (const auto& member : *members) {
    if (member.name != options.name) others.push_back(member.name);
  }
  const restore::Restored& member = outcome.member;
  return "Restored " + outcome.DescribeState() + " into " + options.data_dir +
         ".\nThe new cluster has the id " + Hex(member.cluster_id, 1) +
         ", and starts at revision " + std::to_string(member.revision.value()) + ".\nStart " +
         options.name + " with its usual flags" +
         (others.empty() ? ""
                         : ". Then start " + Join(others, " and ") +
                               " with theirs and with empty data directories: they join by "
                               "themselves, and writes wait for that") +
         (flags.Switch("replace") ? ".\nThe new cluster keeps the archive of the old one. Keep the "
                                    "old members stopped.\n"
                                  : ".\nThe new cluster has no archive, unless its members have "
                                    "--archive: set one with "
                                    "`keelctl settings set archive`.\n");
}

std::string RestoredAsJson(const BackupSource::Outcome& outcome) {
  const restore::RestoredPoint point = outcome.point.value_or(restore::RestoredPoint());
  return JsonObject()
             .Unsigned("clusterId", outcome.member.cluster_id)
             .Unsigned("memberId", outcome.member.member_id)
             .Unsigned("firstRevision", outcome.member.revision.value())
             .Unsigned("revision", outcome.member.old_revision.value())
             .Unsigned("index", point.at.index.value())
             .Unsigned("term", point.at.term.value())
             .Unsigned("timeMs", point.at.time_ms)
             .Unsigned("entries", point.entries)
             .Unsigned("checkedIndex", point.checked.value())
             .End() +
         "\n";
}

// keeld could not read root's new files, and its user could lead root through links to any place.
Status CheckIsNotRootForOtherUser(const std::string& data_dir) {
  for (const char* name : {"/VERSION", "/member", "/next"}) {
    struct stat file{};
    if (::geteuid() != 0 || ::lstat((data_dir + name).c_str(), &file) != 0 || file.st_uid == 0)
      continue;
    const std::string user = std::to_string(file.st_uid);
    return FailedPrecondition("the member in " + data_dir + " belongs to the user " + user +
                              ": run this command as that user, such as with `sudo -u '#" + user +
                              "'`");
  }
  return {};
}

Status RestoreDirectory(CommandContext& context) {
  const FlagValues& flags = context.flags();
  RestoreSite site{.data_dir = flags.Text("data-dir")};
  KEEL_ASSIGN_OR_RETURN(site.encryption_key, MemberKeyOf(context));
  KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(context));
  Restorer restorer(context, site, keys);
  if (flags.Switch("dry-run")) return restorer.ShowPlan();
  KEEL_RETURN_IF_ERROR(CheckIsNotRootForOtherUser(site.data_dir));
  KEEL_RETURN_IF_ERROR(restore::DataExchange::Finish(site.data_dir, site.owner));
  restore::RestoreOptions options{.name = flags.Text("name"),
                                  .data_dir = site.data_dir,
                                  .token = flags.Text("initial-cluster-token"),
                                  .is_alone = true,
                                  .is_survivor = restore::HoldsMember(site.data_dir),
                                  .encryption_key = site.encryption_key};
  if (options.is_survivor && flags.Switch("drill")) {
    return FailedPrecondition(site.data_dir +
                              " is not empty, and a drill never touches data that is there: give "
                              "another --data-dir");
  }
  KEEL_ASSIGN_OR_RETURN(options.initial_cluster, InitialClusterOf(context));
  KEEL_RETURN_IF_ERROR(restore::CheckInitialCluster(options));
  if (options.is_survivor)
    KEEL_RETURN_IF_ERROR(restore::DataExchange::Begin(site.data_dir, site.owner).status());
  KEEL_RETURN_IF_ERROR(restorer.Choose());
  KEEL_ASSIGN_OR_RETURN(const BackupSource::Outcome outcome, restorer.Restore(options));
  if (context.style().format == Format::kJson) context.Out(RestoredAsJson(outcome));
  PrintAdvice(context,
              DescribeRestored(flags, options, outcome) + restorer.DescribeEffects(outcome));
  return {};
}

ExitCode RunRestore(CommandContext& context) {
  if (const Printed known = CheckSimpleOrJson(context.style()); !known.ok())
    return context.Print(known);
  if (const Status bad = CheckRestoreFlags(context); !bad.ok()) return FailForArchive(context, bad);
  const Status status = context.flags().IsSet("data-dir")   ? RestoreDirectory(context)
                        : context.flags().Switch("dry-run") ? ShowPlanForHost(context)
                                                            : RestoreOnHost(context);
  return status.ok() ? ExitCode::kSuccess : FailForArchive(context, status);
}

constexpr Flag kRestoreSourceFlags[] = {
    {"replace", 0, FlagKind::kSwitch, "false",
     "replace the old cluster: keep its CA and its archive, and fence its members so that they "
     "refuse clients"},
    {"drill", 0, FlagKind::kSwitch, "false",
     "restore a test copy with a new CA and no archive; the real cluster can keep running"},
    {"dry-run", 0, FlagKind::kSwitch, "false",
     "only show which data has survived, and what would be restored"},
    {"force", 0, FlagKind::kSwitch, "false",
     "replace the cluster even if it may still accept writes, or if newer writes may exist "
     "elsewhere"},
    {"to", 0, FlagKind::kText, "",
     "the point in time to restore: a revision, an age such as 15m, or a time (default: the "
     "latest)"},
    kKeyFileFlag,
    kClusterIdFlag,
    kTimelineFlag,
    {"read-only", 0, FlagKind::kSwitch, "false",
     "refuse the writes of applications until `keelctl settings reset read-only`"},
    kSkipIdsFlag,
    kDropEncryptionFlag,
    {"skip-hash-check", 0, FlagKind::kSwitch, "false",
     "accept a state whose hash differs from the backup's"},
};
constexpr Flag kRestoreTargetFlags[] = {
    kCertValidityFlag,
    kRecoveryKeyFlag,
    {"data-dir", 0, FlagKind::kText, "",
     "only create this data directory, for a keeld that you start with your own flags"},
    {"initial-cluster", 0, FlagKind::kText, "",
     "with --data-dir: the --initial-cluster that all members will get"},
    {"initial-cluster-token", 0, FlagKind::kText, "keel-cluster",
     "with --data-dir: their --initial-cluster-token"},
    {"encryption-key-file", 0, FlagKind::kText, "", "with --data-dir: the key to encrypt it with"},
    kMemberKeyCommandFlag,
};
const std::vector<Flag> kRestoreFlags =
    JoinFlags({kRestoreSourceFlags, kHostFlags, kRestoreTargetFlags});
constexpr std::string_view kRestoreDetails =
    "The backup is the address of an archive, or a snapshot file of Keel or etcd. A host that "
    "still\n"
    "has its data knows the archive, and needs no argument.\n\n"
    "Use --replace for disaster recovery. It compares this host's disk, the backup and the\n"
    "members that answer, and restores the newest data. To prevent split brain, it refuses while\n"
    "the old cluster may still accept writes. It moves old files aside, and deletes none.\n"
    "Restore on one host only, and let the others join it.\n"
    "Use --drill to test a backup without touching the running cluster.\n\n"
    "The command sets up this host like `cluster init`; flags after -- go to keeld. With "
    "--data-dir, it\n"
    "only makes that directory, for members that you start with your own flags.\n\n"
    "  keelctl restore --dry-run\n"
    "  keelctl restore --replace\n"
    "  keelctl restore s3://backups/keel --replace --address 10.0.0.1 --recovery-key recovery.key\n"
    "  keelctl restore a.keel --drill --dir drill --address 127.0.0.1:4001\n";

const Registration kRestoreCommand(heading::kBackup, 30,
                                   {{"restore",
                                     "[backup] --replace|--drill [options] [-- flags of keeld]",
                                     "Restores a cluster from a backup or a surviving disk",
                                     RunRestore, kRestoreDetails, kRestoreFlags}});

}  // namespace
}  // namespace keel::ctl
