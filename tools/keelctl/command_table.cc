// The table of all commands, in the sections and the order in which the help lists them.
#include <array>
#include <vector>

#include "tools/keelctl/cli/archive_flags.h"
#include "tools/keelctl/cli/auth_flags.h"
#include "tools/keelctl/cli/backup_flags.h"
#include "tools/keelctl/cli/cluster_flags.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/config_flags.h"
#include "tools/keelctl/cli/history_flags.h"
#include "tools/keelctl/cli/key_flags.h"
#include "tools/keelctl/cli/rollout_flags.h"
#include "tools/keelctl/cli/service_flags.h"
#include "tools/keelctl/cli/setup_flags.h"
#include "tools/keelctl/cli/standby_flags.h"
#include "tools/keelctl/cli/table_flags.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"

namespace keel::ctl {
namespace {

constexpr auto kStartCommands = std::to_array<Command>({
    {"demo", "[options]", "Starts a temporary cluster with sample data, and gives a tour",
     kDemoDetails, kDemoFlags, RunDemo},
    {"status",
     "",
     "Shows the cluster on one screen",
     "Members with their roles, lag, sizes and versions; keys, quota, alarms. The exit code is 0\n"
     "if there is a leader and a read through consensus succeeds.\n",
     {},
     RunStatus},
    {"doctor", "[options]", "Finds what is wrong with the cluster, and says what to do",
     "The exit code is 0 if there are no faults; warnings do not count.\n", kDoctorFlags,
     RunDoctor},
    {"console", "[options]", "Opens the web console with your certificate or login",
     "Serves the console on 127.0.0.1 until Ctrl-C, and prints a link that works once. On a\n"
     "desktop it also starts a browser: the program in $BROWSER, or else xdg-open.\n",
     kConsoleFlags, RunConsole},
});

constexpr auto kKeyCommands = std::to_array<Command>({
    {"put",
     "[options] <key> <value> (<value> can also be given from stdin)",
     "Puts a key",
     kPutDetails,
     {},
     RunPut},
    {"get", "[options] <key> [range_end]", "Gets a key or a range of keys", "", {}, RunGet},
    {"del", "[options] <key> [range_end]", "Deletes a key or a range of keys", "", {}, RunDelete},
    {"add", "[options] <key> <delta>", "Adds a number to a counter", kAddDetails, {}, RunAdd},
    {"ttl", "<key> [new TTL]", "Shows or renews the TTL of a key", kTtlDetails, {}, RunTtl},
    {"txn", "[options]", "Runs a transaction that is read from standard input", kTxnDetails,
     kTxnFlags, RunTxn},
    {"watch", "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
     "Shows changes of keys as they happen", kWatchDetails, kWatchFlags, RunWatch},
    {"tree", "[options] [prefix]", "Shows the number, size and writes of keys by prefix, as a tree",
     "", kTreeFlags, RunTree},
});

constexpr auto kTableCommands = std::to_array<Command>({
    {"table create", "<name> [options]", "Creates a table, or adds indexes to it",
     kTableCreateDetails, kTableCreateFlags, RunTableCreate},
    {"table list", "[name]", "Lists the tables with their indexes", "", {}, RunTableList},
    {"table query", "<name> [field=value]... [options]", "Finds rows by an index",
     kTableQueryDetails, kTableQueryFlags, RunTableQuery},
    {"table insert", "<name> <JSON object> [options]", "Adds a row, and prints its number", "",
     kTableInsertFlags, RunTableInsert},
    {"table update", "<name> <id> [field=value]... [options]",
     "Changes some fields of a row, and prints it", kTableUpdateDetails, kTableUpdateFlags,
     RunTableUpdate},
    {"table verify", "<name>", "Compares the indexes with the rows", "", {}, RunTableVerify},
    {"table drop", "<name> [options]", "Drops a table or one index; the rows stay as keys", "",
     kTableDropFlags, RunTableDrop},
    {"queue create", "<name> [options]", "Creates a queue, or changes its settings", "",
     kQueueCreateFlags, RunQueueCreate},
    {"queue list", "[name]", "Lists the queues with their depth and age", "", {}, RunQueueList},
    {"queue enqueue", "<name> <JSON> [options]", "Adds a task, and prints its number", "",
     kQueueEnqueueFlags, RunQueueEnqueue},
    {"queue dead", "<name> [options]", "Lists the dead letters, the oldest first", "",
     kQueueDeadFlags, RunQueueDead},
    {"queue retry", "<name> <task>... | <name> --all", "Makes dead letters due again", "",
     kQueueRetryFlags, RunQueueRetry},
    {"queue drop", "<name> [options]", "Drops a queue; its tasks stay as keys", "", kQueueDropFlags,
     RunQueueDrop},
});

constexpr auto kLeaseCommands = std::to_array<Command>({
    {"lease grant",
     "<ttl>",
     "Creates a lease with a time to live",
     "The TTL is a duration such as 30m, which is rounded up to seconds, or a number of seconds.\n",
     {},
     RunLeaseGrant},
    {"lease revoke", "<leaseID>", "Revokes a lease and deletes its keys", "", {}, RunLeaseRevoke},
    {"lease timetolive", "<leaseID> [options]", "Shows the remaining time of a lease", "",
     kTimeToLiveFlags, RunLeaseTimeToLive},
    {"lease list", "", "Lists all active leases", "", {}, RunLeaseList},
    {"lease keep-alive", "[options] <leaseID>", "Keeps a lease alive by renewing it", "",
     kKeepAliveFlags, RunLeaseKeepAlive},
    {"lock", "<lockname> [exec-command arg1 arg2 ...]",
     "Holds a lock while a command runs, or until interrupted", kLockDetails, kLockFlags, RunLock},
    {"elect", "<election-name> [proposal]", "Campaigns in an election, or shows who is elected", "",
     kElectFlags, RunElect},
});

constexpr auto kHistoryCommands = std::to_array<Command>({
    {"history", "[options] <key or prefix>", "Shows who changed keys, when, and how",
     kHistoryDetails, kHistoryFlags, RunHistory},
    {"history keep", "[<prefix> --for <duration> | --versions <number> | --off]",
     "Keeps the history of a prefix beyond compactions", kKeepDetails, kKeepFlags, RunHistoryKeep},
    {"diff", "<prefix> --from <moment> [--to <moment>] [options]",
     "Shows how the keys under a prefix differ between two moments", kMomentDetails, kDiffFlags,
     RunDiff},
    {"undo", "<key or prefix> --to <moment> [options]",
     "Brings back the old contents of keys, after a preview", kUndoDetails, kUndoFlags, RunUndo},
    {"compaction", "[options] <revision or moment>",
     "Deletes the history before a revision or moment", kMomentDetails, kCompactionFlags,
     RunCompaction},
});

constexpr auto kConfigCommands = std::to_array<Command>({
    {"apply", "-f <file or directory> [options]",
     "Makes keys match YAML, JSON, TOML or properties files", kApplyDetails, kApplyFlags, RunApply},
    {"render", "[options] [<key>:<file>]... [-- program]",
     "Keeps files and a program's environment in step with keys and services", kRenderDetails,
     kRenderFlags, RunRender},
    {"rollout start", "--prefix <prefix> -f <file> [options]",
     "Gives a candidate for a config to some instances", kRolloutStartDetails, kRolloutStartFlags,
     RunRolloutStart},
    {"rollout status", "[--prefix <prefix>]", "Shows releases, and how the instances take them", "",
     kRolloutPrefixFlags, RunRolloutStatus},
    {"rollout widen", "--prefix <prefix> [options]", "Gives the candidate to more instances", "",
     kRolloutWidenFlags, RunRolloutWiden},
    {"rollout promote", "--prefix <prefix> [options]",
     "Makes the candidate the config of all instances", "", kRolloutPromoteFlags,
     RunRolloutPromote},
    {"rollout abort", "--prefix <prefix> [options]", "Ends a release, and takes the candidate back",
     "", kRolloutAbortFlags, RunRolloutAbort},
    {"instances",
     "[prefix]",
     "Shows which instance runs which version of a config",
     "",
     {},
     RunInstances},
    {"services",
     "[name]",
     "Lists the services, or the instances of one",
     kServicesDetails,
     {},
     RunServices},
    {"services register", "[options] <name> <address>",
     "Keeps an instance of a service registered until it is stopped", kServicesRegisterDetails,
     kServicesRegisterFlags, RunServicesRegister},
});

constexpr auto kSetupCommands = std::to_array<Command>({
    {"cluster init", "[options] [-- flags of keeld]", "Starts a secure cluster on this host",
     kInitDetails, kInitFlags, RunClusterInit},
    {"cluster join", "<address of a member> [options] [-- flags of keeld]",
     "Makes this host a member of a cluster", kJoinDetails, kJoinFlags, RunClusterJoin},
    {"token create", "[options]", "Prints the command with which another host joins",
     kTokenCreateDetails, kTokenCreateFlags, RunTokenCreate},
    {"token list", "", "Lists the valid join tokens", "", {}, RunTokenList},
    {"token revoke", "<token or its id>", "Ends a join token", "", {}, RunTokenRevoke},
    {"app add", "<name> --prefix <prefix> [options]",
     "Gives an application a user, a role and credentials", kAppAddDetails, kAppAddFlags,
     RunAppAdd},
    {"settings list",
     "",
     "Lists the settings of the cluster",
     "SOURCE is cluster if the value holds on all members. FLAG is that of the member that "
     "answers.\n",
     {},
     RunSettingsList},
    {"settings set",
     "<name> <value>",
     "Changes a setting on all members, without a restart",
     "`settings set archive s3://BUCKET/PREFIX` switches on backups, after the voters have tried\n"
     "that address. Lowering archive-retention or max-kept-history-bytes deletes older data.\n",
     {},
     RunSettingsSet},
    {"settings reset",
     "<name>",
     "Returns a setting to its default",
     "For a flag of etcd, each member's flag holds again. `settings reset archive` ends the "
     "backups.\n",
     {},
     RunSettingsReset},
});

constexpr auto kClusterCommands = std::to_array<Command>({
    {"top", "[options]", "Shows the status and the rates of the cluster, updated continuously", "",
     kTopFlags, RunTop},
    {"member add", "<memberName> [options]", "Adds a member to the cluster", "", kMemberAddFlags,
     RunMemberAdd},
    {"member remove",
     "<member's name or ID>",
     "Removes a member from the cluster permanently",
     "",
     {},
     RunMemberRemove},
    {"member update", "<member's name or ID> [options]", "Changes the peer URLs of a member", "",
     kMemberUpdateFlags, RunMemberUpdate},
    {"member list",
     "",
     "Lists the members with their names and addresses",
     "The simple format is ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.\n",
     {},
     RunMemberList},
    {"member promote",
     "<member's name or ID>",
     "Promotes a learner to a voter",
     "",
     {},
     RunMemberPromote},
    {"member replace", "<old member's name or ID> <new peer URL> [options]",
     "Replaces a member by a new one",
     "Adds the new member as a learner, waits until it has started, caught up and become a\n"
     "voter, and then removes the old one. If the old member is down, it may have to be removed\n"
     "first; the command then says so. After an interruption, run it again to continue.\n",
     kReplaceFlags, RunMemberReplace},
    {"move-leader",
     "<member's name or ID>",
     "Transfers the leadership to another member",
     "",
     {},
     RunMoveLeader},
    {"cluster upgrade", "", "Raises the cluster version, once all members run a new release",
     "Until then the cluster uses no new command or format, and members can go back to the old\n"
     "release. Afterwards they cannot, so save a snapshot first. All members must be running.\n",
     kUpgradeFlags, RunClusterUpgrade},
    {"endpoint health", "", "Checks whether each endpoint is healthy, and how fast it answers", "",
     kClusterFlags, RunEndpointHealth},
    {"endpoint status", "", "Shows the version, size, leader and log position of each endpoint",
     "The simple format is endpoint, ID, version, db size, is leader, is learner, raft term, raft\n"
     "index, raft applied index, errors.\n",
     kClusterFlags, RunEndpointStatus},
    {"endpoint hashkv", "",
     "Shows a hash of the keys at one revision for each endpoint, to compare them", "",
     kHashKvFlags, RunEndpointHashKv},
    {"alarm list", "", "Lists all alarms", "", {}, RunAlarmList},
    {"alarm disarm", "", "Clears all alarms", "", {}, RunAlarmDisarm},
    {"defrag", "", "Defragments the storage of members to free disk space", "", kDefragFlags,
     RunDefrag},
    {"plan", "[options]", "Forecasts disk, memory and network, and when a disk will be full",
     kPlanDetails, kPlanFlags, RunPlan},
});

constexpr auto kBackupCommands = std::to_array<Command>({
    {"snapshot save", "<filename>", "Saves a snapshot of one member to a file",
     kSnapshotSaveDetails, kSnapshotSaveFlags, RunSnapshotSave},
    {"snapshot status", "<filename>", "Checks the checksums of a snapshot and shows a summary",
     "The simple format is hash, revision, total keys (counting all versions), total size.\n",
     kSnapshotFileFlags, RunSnapshotStatus},
    {"snapshot verify", "<filename>",
     "Checks every byte of a snapshot and the consistency of its data", "", kSnapshotFileFlags,
     RunSnapshotVerify},
    {"snapshot restore", "<filename> [options]",
     "Creates a data directory for a member of a new cluster from a snapshot", kRestoreDetails,
     kRestoreFlags, RunSnapshotRestore},
    {"archive status", "<address> [options]", "Shows which moments can be restored from an archive",
     "", kArchiveFlags, RunArchiveStatus},
    {"archive verify", "<address> [options]",
     "Checks every byte of an archive and that its parts fit together", kArchiveVerifyDetails,
     kArchiveFlags, RunArchiveVerify},
    {"archive drop-fork", "<address> --timeline <id>",
     "Removes the history that a copy of the cluster has left in its archive", kDropForkDetails,
     kDropForkFlags, RunArchiveDropFork},
    {"restore", "<backup> [options] [-- flags of keeld]",
     "Restores a cluster from an archive or a snapshot", kArchiveRestoreDetails,
     kArchiveRestoreFlags, RunRestore},
    {"survivor", "[options] [data directory | report]...",
     "Names the member to recover from when the majority is lost", kSurvivorDetails, kSurvivorFlags,
     RunSurvivor},
    {"export", "[options] [prefix]", "Writes all keys under a prefix as JSON lines", kExportDetails,
     kExportFlags, RunExport},
    {"import", "[options] <filename>", "Imports the keys of an export into the cluster",
     kImportDetails, kImportFlags, RunImport},
});

constexpr auto kCopyCommands = std::to_array<Command>({
    {"migrate", "--from <endpoints> --to <endpoints> [options]",
     "Moves a running etcd to Keel, with the same revisions", kMigrateDetails, kMigrateFlags,
     RunMigrate},
    {"switchover confirm",
     "",
     "Confirms that the source is stopped, so that leases expire again",
     kConfirmDetails,
     {},
     RunSwitchoverConfirm},
    {"switchover undo",
     "",
     "Lifts the fence of a source, so that it serves clients again",
     kUndoSwitchDetails,
     {},
     RunSwitchoverUndo},
    {"standby follow", "--from <endpoints> [options]", "Keeps a standby cluster up to date",
     kFollowDetails, kFollowFlags, RunStandbyFollow},
    {"standby promote", "[options]", "Makes a standby take writes", kPromoteDetails, kPromoteFlags,
     RunStandbyPromote},
});

constexpr auto kAuthCommands = std::to_array<Command>({
    {"cert", "[options]", "Makes CAs and certificates for TLS", kCertDetails, kCertFlags, RunCert},
    {"auth enable", "[options]", "Enables authentication", kAuthEnableDetails, kAuthEnableFlags,
     RunAuthEnable},
    {"auth disable", "", "Disables authentication", "", {}, RunAuthDisable},
    {"auth status", "", "Shows whether authentication is enabled", "", {}, RunAuthStatus},
    {"auth revoke-tokens", "", "Ends the login tokens of all users", "", {}, RunAuthRevokeTokens},
    {"user add", "<user name or user:password> [options]", "Adds a user", "", kUserAddFlags,
     RunUserAdd},
    {"user get", "<user name> [options]", "Shows the roles of a user", "", kUserGetFlags,
     RunUserGet},
    {"user list", "", "Lists all users", "", {}, RunUserList},
    {"user delete", "<user name>", "Deletes a user", "", {}, RunUserDelete},
    {"user passwd", "<user name> [options]", "Changes the password of a user",
     "As in etcd, this gives no password to a user who was added with --no-password.\n",
     kUserPasswordFlags, RunUserPassword},
    {"user grant-role",
     "<user name> <role name>",
     "Grants a role to a user",
     "",
     {},
     RunUserGrantRole},
    {"user revoke-role",
     "<user name> <role name>",
     "Revokes a role from a user",
     "",
     {},
     RunUserRevokeRole},
    {"role add", "<role name>", "Adds a role", "", {}, RunRoleAdd},
    {"role get", "<role name>", "Shows the permissions of a role", "", {}, RunRoleGet},
    {"role list", "", "Lists all roles", "", {}, RunRoleList},
    {"role delete", "<role name>", "Deletes a role", "", {}, RunRoleDelete},
    {"role grant-permission", "[options] <role name> <permission type> <key> [endkey]",
     "Grants a role permission to read or write keys", "", kPermissionFlags, RunRoleGrant},
    {"role revoke-permission", "<role name> <key> [endkey]", "Revokes a permission from a role", "",
     kPermissionFlags, RunRoleRevoke},
});

constexpr auto kAboutCommands = std::to_array<Command>({
    {"version", "", "Prints the versions of keelctl and of the API", "", {}, RunVersion},
    {"completion",
     "<bash|zsh|fish>",
     "Prints the completion script for a shell",
     "bash:  source <(keelctl completion bash)\n"
     "zsh:   keelctl completion zsh > \"${fpath[1]}/_keelctl\"\n"
     "fish:  keelctl completion fish | source\n",
     {},
     RunCompletion},
    {"man",
     "",
     "Prints the manual page in roff format",
     "Read it: keelctl man | man -l -\n",
     {},
     RunMan},
});

constexpr auto kSections = std::to_array<Section>({
    {"Getting started", kStartCommands},
    {"Setting up a cluster", kSetupCommands},
    {"Keys", kKeyCommands},
    {"Tables and queues", kTableCommands},
    {"Leases, locks and elections", kLeaseCommands},
    {"History", kHistoryCommands},
    {"Config and services", kConfigCommands},
    {"Members and maintenance", kClusterCommands},
    {"Backup and recovery", kBackupCommands},
    {"Migration and standbys", kCopyCommands},
    {"TLS, users and roles", kAuthCommands},
    {"About keelctl", kAboutCommands},
});

constexpr auto kGroups = std::to_array<Group>({
    {"table", "Rows of JSON, with indexes"},
    {"queue", "Tasks for workers, and dead letters"},
    {"rollout", "Staged releases of config"},
    {"lease", "Leases, which delete their keys when they expire"},
    {"member", "The members of the cluster"},
    {"cluster", "The cluster as a whole"},
    {"token", "The tokens with which hosts join the cluster"},
    {"endpoint", "Queries to single members"},
    {"settings", "The archive, compaction, quota and limits of requests"},
    {"alarm", "The alarms NOSPACE and CORRUPT"},
    {"snapshot", "Snapshots of the store"},
    {"archive", "The continuous archive"},
    {"standby", "A second cluster that follows the first"},
    {"switchover", "The steps after migrate --switch"},
    {"app", "The access of applications"},
    {"auth", "Enable or disable authentication"},
    {"user", "Users and their roles"},
    {"role", "Roles and their permissions"},
});

// Fills in the flags of put, get, del and add, which txn uses too.
std::vector<Command> Complete() {
  static std::vector<Flag> get_flags(GetFlags().begin(), GetFlags().end());
  get_flags.insert(get_flags.end(), kGetTreeFlags.begin(), kGetTreeFlags.end());
  std::vector<Command> commands;
  for (const Section& section : kSections) {
    commands.insert(commands.end(), section.commands.begin(), section.commands.end());
  }
  for (Command& command : commands) {
    if (command.run == RunPut) command.flags = PutFlags();
    if (command.run == RunGet) command.flags = get_flags;
    if (command.run == RunDelete) command.flags = DeleteFlags();
    if (command.run == RunAdd) command.flags = AddFlags();
  }
  return commands;
}

}  // namespace

std::span<const Command> Commands() {
  static const std::vector<Command> commands = Complete();
  return commands;
}

std::span<const Section> Sections() { return kSections; }
std::span<const Group> Groups() { return kGroups; }

}  // namespace keel::ctl
