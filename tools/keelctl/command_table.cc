// The table of all commands, in the order in which the help lists them.
#include <array>

#include "tools/keelctl/cli/archive_flags.h"
#include "tools/keelctl/cli/backup_flags.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/config_flags.h"
#include "tools/keelctl/cli/history_flags.h"
#include "tools/keelctl/cli/key_help.h"
#include "tools/keelctl/cli/rollout_flags.h"
#include "tools/keelctl/cli/service_flags.h"
#include "tools/keelctl/cli/standby_flags.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"

namespace keel::ctl {
namespace {

using Kind = FlagKind;

constexpr std::array<Flag, 1> kNoteFlags = {kNoteFlag};
constexpr std::array<Flag, 2> kTxnFlags = {
    {{"interactive", 'i', Kind::kSwitch, "false", "prompt for each of the three lists"},
     kNoteFlag}};
constexpr std::array<Flag, 5> kWatchFlags = {{
    {"interactive", 'i', Kind::kSwitch, "false", "read what to watch from standard input"},
    {"prefix", 0, Kind::kSwitch, "false", "watch all keys that begin with the key"},
    {"rev", 0, Kind::kInteger, "0", "start at this revision (0: only new changes)"},
    {"prev-kv", 0, Kind::kSwitch, "false", "also show the previous value of each key"},
    {"progress-notify", 0, Kind::kSwitch, "false", "ask the server for regular progress reports"},
}};
constexpr std::array<Flag, 1> kCompactionFlags = {
    {{"physical", 0, Kind::kSwitch, "false",
      "wait until the old revisions are deleted from disk"}}};
constexpr std::array<Flag, 1> kTimeToLiveFlags = {
    {{"keys", 0, Kind::kSwitch, "false", "also show the keys that are attached to the lease"}}};
constexpr std::array<Flag, 1> kKeepAliveFlags = {
    {{"once", 0, Kind::kSwitch, "false", "Renew the lease once and end"}}};
constexpr std::array<Flag, 2> kMemberAddFlags = {{
    {"peer-urls", 0, Kind::kText, "", "the peer URLs of the new member, separated by commas"},
    {"learner", 0, Kind::kSwitch, "false", "add the member as a learner, which does not vote"},
}};
constexpr std::array<Flag, 1> kMemberUpdateFlags = {
    {{"peer-urls", 0, Kind::kText, "", "the new peer URLs, separated by commas"}}};
constexpr std::array<Flag, 1> kClusterFlags = {
    {{"cluster", 0, Kind::kSwitch, "false",
      "use all members of the cluster instead of --endpoints"}}};
constexpr std::array<Flag, 2> kHashKvFlags = {{
    {"cluster", 0, Kind::kSwitch, "false", "use all members of the cluster instead of --endpoints"},
    {"rev", 0, Kind::kInteger, "0", "hash up to this revision (0: all)"},
}};
constexpr std::array<Flag, 2> kDefragFlags = {{
    {"cluster", 0, Kind::kSwitch, "false", "use all members of the cluster instead of --endpoints"},
    {"data-dir", 0, Kind::kText, "", "not supported; exists only because etcdctl has it"},
}};
constexpr std::array<Flag, 1> kLockFlags = {
    {{"ttl", 0, Kind::kInteger, "10",
      "time in seconds until the lock is released after its holder has died"}}};
constexpr std::array<Flag, 1> kElectFlags = {
    {{"listen", 'l', Kind::kSwitch, "false", "show the elected leader instead of campaigning"}}};
constexpr std::array<Flag, 4> kReplaceFlags = {{
    {"name", 0, Kind::kText, "", "the new member's name, for the command that starts it"},
    {"data-dir", 0, Kind::kText, "", "its data directory, for that command (default: NAME.keel)"},
    {"client-url", 0, Kind::kText, "",
     "its client URL, for that command (default: the old one, or the port below the peer URL's)"},
    {"wait", 0, Kind::kDuration, "10m", "how long to wait until the new member has caught up"},
}};
constexpr std::array<Flag, 2> kDoctorFlags = {{
    {"watch-for", 0, Kind::kDuration, "1s", "how long to observe the cluster"},
    {"slow-sync", 0, Kind::kDuration, "64ms",
     "report disks on which one in ten syncs of the log takes longer"},
}};
constexpr std::array<Flag, 4> kTreeFlags = {{
    {"depth", 0, Kind::kInteger, "2", "how many levels to show"},
    {"separator", 0, Kind::kText, "/", "the character that separates the levels of a key"},
    {"rows", 0, Kind::kInteger, "20", "the most entries to show for one level"},
    {"by-size", 0, Kind::kSwitch, "false", "sort by size instead of by name"},
}};
constexpr std::array<Flag, 3> kStatsFlags = {{
    {"depth", 0, Kind::kInteger, "1", "how many levels of a key form its prefix"},
    {"separator", 0, Kind::kText, "/", "the character that separates the levels of a key"},
    {"watch-for", 0, Kind::kDuration, "0", "count changes for this time, to show rates"},
}};
constexpr std::array<Flag, 2> kTopFlags = {{
    {"interval", 0, Kind::kDuration, "2s", "time between two screens"},
    {"count", 0, Kind::kInteger, "0",
     "how many screens to show (0: until interrupted; one if the output is not a terminal)"},
}};
constexpr std::array<Flag, 12> kPlanFlags = {{
    {"measure", 0, Kind::kDuration, "0", "measure the cluster's write rates for this time"},
    {"writes", 0, Kind::kInteger, "0", "puts per second (0: the measured rate, or none)"},
    {"key-size", 0, Kind::kText, "0", "size of a key (0: the cluster's average, or 32)"},
    {"value-size", 0, Kind::kText, "0", "size of a value (0: the cluster's average, or 256)"},
    {"keys", 0, Kind::kInteger, "0", "number of live keys now (0: as many as the cluster has)"},
    {"new-keys", 0, Kind::kText, "0", "the part of the puts that create a new key, from 0 to 1"},
    {"history", 0, Kind::kDuration, "1h", "how long old versions are kept (auto compaction)"},
    {"compression", 0, Kind::kText, "1", "size on disk divided by size of the data (0.5: half)"},
    {"growth", 0, Kind::kText, "0", "growth of the write rate per month, in percent"},
    {"disk", 0, Kind::kText, "100GB", "disk size of a member"},
    {"horizon", 0, Kind::kDuration, "8760h", "how far to look ahead"},
    {"members", 0, Kind::kInteger, "3", "number of members, if there is no cluster to ask"},
}};
constexpr std::string_view kPlanDetails =
    "Values that are not given are taken from the cluster at --endpoints, if it answers: the\n"
    "number of keys, their sizes and, with --measure, the rate of writes. Without a cluster,\n"
    "set --writes and --keys. The forecast is for one member; every member stores all data.\n";
constexpr std::string_view kShardDetails =
    "For keys that programs store with libkeel's ShardedKv under this prefix. --endpoints names\n"
    "the home cluster. Your certificate and user, and those of the programs, must be valid in all\n"
    "clusters. Programs can read and write meanwhile. If the command is interrupted, run it "
    "again.\n";
constexpr std::array<Flag, 10> kMirrorFlags = {{
    {"prefix", 0, Kind::kText, "", "copy only keys that begin with this prefix"},
    {"dest-prefix", 0, Kind::kText, "", "the prefix that replaces it in the destination"},
    {"no-dest-prefix", 0, Kind::kSwitch, "false", "strip the prefix in the destination"},
    {"delete", 0, Kind::kSwitch, "false",
     "delete keys under the destination's prefix that the source does not have"},
    {"dest-cert", 0, Kind::kText, "", "this client's certificate for the destination"},
    {"dest-key", 0, Kind::kText, "", "the key of --dest-cert"},
    {"dest-cacert", 0, Kind::kText, "", "the CA certificates for the destination"},
    {"dest-insecure-transport", 0, Kind::kSwitch, "true", "connections without TLS"},
    {"dest-user", 0, Kind::kText, "", "username[:password] for the destination"},
    {"dest-password", 0, Kind::kText, "", "the password of --dest-user"},
}};
constexpr std::array<Flag, 4> kCertFlags = {{
    {"hosts", 0, Kind::kList, "", "names and IP addresses of the servers, beside localhost"},
    {"dir", 0, Kind::kText, "certs", "the directory of the files"},
    {"client", 0, Kind::kText, "client", "name in the client's certificate, and of its files"},
    {"days", 0, Kind::kInteger, "365", "days for which the certificates are valid"},
}};
constexpr std::array<Flag, 5> kPerfFlags = {{
    {"load", 0, Kind::kText, "s", "the workload: s(small), m(medium), l(large), xl(xLarge)"},
    {"prefix", 0, Kind::kText, "/etcdctl-check-perf/",
     "the prefix of the keys that the check writes"},
    {"duration", 0, Kind::kDuration, "60s", "how long to write"},
    {"auto-compact", 0, Kind::kSwitch, "false", "compact when the check is finished"},
    {"auto-defrag", 0, Kind::kSwitch, "false", "defragment when the check is finished"},
}};
constexpr std::array<Flag, 4> kDatascaleFlags = {{
    {"load", 0, Kind::kText, "s", "the workload: s(small), m(medium), l(large), xl(xLarge)"},
    {"prefix", 0, Kind::kText, "/etcdctl-check-datascale/",
     "the prefix of the keys that the check writes"},
    {"auto-compact", 0, Kind::kSwitch, "false", "compact when the check is finished"},
    {"auto-defrag", 0, Kind::kSwitch, "false", "defragment when the check is finished"},
}};
constexpr std::array<Flag, 3> kUserAddFlags = {{
    {"interactive", 0, Kind::kSwitch, "true",
     "ask for the password on the terminal; with =false, read it from standard input"},
    {"new-user-password", 0, Kind::kText, "", "the password, for use in scripts"},
    {"no-password", 0, Kind::kSwitch, "false", "the user needs no password"},
}};
constexpr std::array<Flag, 1> kUserGetFlags = {
    {{"detail", 0, Kind::kSwitch, "false", "also show the permissions of each role"}}};
constexpr std::array<Flag, 1> kUserPasswordFlags = {
    {{"interactive", 0, Kind::kSwitch, "true",
      "ask for the password on the terminal; with =false, read it from standard input"}}};
constexpr std::array<Flag, 2> kPermissionFlags = {{
    {"prefix", 0, Kind::kSwitch, "false",
     "the permission applies to all keys that begin with the key"},
    {"from-key", 0, Kind::kSwitch, "false",
     "the permission applies to the key and all greater keys"},
}};

constexpr std::string_view kCertDetails =
    "Writes ca.pem, server.pem and client.pem for the client port, and peer-ca.pem and peer.pem\n"
    "for the peer port, each with its key. If the CAs exist, the command keeps them and replaces\n"
    "the others. With another --client it adds a certificate for that client. Members and\n"
    "clients notice new files without a restart.\n";
constexpr std::string_view kLockDetails =
    "Waits for the lock, holds it until the command is interrupted, and releases it. If a\n"
    "program is given, keelctl holds the lock while it runs, and returns its exit code. The\n"
    "program has ETCD_LOCK_KEY and ETCD_LOCK_REV in its environment. If the lock is lost,\n"
    "because its lease was revoked or could not be renewed, the program gets SIGTERM.\n";

constexpr auto kCommands = std::to_array<Command>({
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
    {"top", "[options]", "Shows the status and the rates of the cluster, updated continuously", "",
     kTopFlags, RunTop},
    {"tree", "[options] [prefix]", "Shows the number and size of keys by prefix, as a tree", "",
     kTreeFlags, RunTree},
    {"stats", "[options] [prefix]", "Shows the number, size and write rate of keys by prefix", "",
     kStatsFlags, RunStats},
    {"plan", "[options]", "Forecasts disk, memory and network, and when a disk will be full",
     kPlanDetails, kPlanFlags, RunPlan},
    {"edit", "<key>", "Opens a value in $EDITOR and writes it back",
     "The value is written only if no other client has changed the key in the meantime.\n",
     kNoteFlags, RunEdit},
    {"shell",
     "",
     "Starts a prompt for all commands, with history and completion of keys",
     "End it with `exit` or Ctrl-D.\n",
     {},
     RunShell},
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
    {"history", "[options] <key or prefix>", "Shows who changed keys, when, and how",
     kHistoryDetails, kHistoryFlags, RunHistory},
    {"history keep", "[<prefix> --for <duration> | --versions <number> | --off]",
     "Keeps the history of a prefix beyond compactions", kKeepDetails, kKeepFlags, RunHistoryKeep},
    {"diff", "<prefix> --from <moment> [--to <moment>] [options]",
     "Shows how the keys under a prefix differ between two moments", kDiffDetails, kDiffFlags,
     RunDiff},
    {"undo", "<key or prefix> --to-time <time> | --to-revision <revision> [options]",
     "Brings back the old contents of keys, after a preview", kUndoDetails, kUndoFlags, RunUndo},
    {"compaction", "[options] <revision>", "Compacts the history before a revision", "",
     kCompactionFlags, RunCompaction},
    {"apply", "-f <file or directory> [options]",
     "Makes keys match YAML, JSON, TOML or properties files", kApplyDetails, kApplyFlags, RunApply},
    {"render", "[options] <template>[:<destination>]... [-- program]",
     "Keeps files and a program's environment in step with keys", kRenderDetails, kRenderFlags,
     RunRender},
    {"rollout start", "--prefix <prefix> -f <file> | --draft <id> [options]",
     "Gives a candidate for a config to some instances", kRolloutStartDetails, kRolloutStartFlags,
     RunRolloutStart},
    {"rollout status", "[--prefix <prefix>]",
     "Shows releases and drafts, and how the instances take them", "", kRolloutPrefixFlags,
     RunRolloutStatus},
    {"rollout widen", "--prefix <prefix> [options]", "Gives the candidate to more instances", "",
     kRolloutWidenFlags, RunRolloutWiden},
    {"rollout promote", "--prefix <prefix> [options]",
     "Makes the candidate the config of all instances", "", kRolloutPromoteFlags,
     RunRolloutPromote},
    {"rollout abort", "--prefix <prefix> [options]", "Ends a release, and takes the candidate back",
     "", kRolloutAbortFlags, RunRolloutAbort},
    {"rollout propose", "--prefix <prefix> -f <file> [options]",
     "Writes a draft, which a releaser can start", "", kRolloutProposeFlags, RunRolloutPropose},
    {"rollout withdraw", "--prefix <prefix>", "Deletes a draft", "", kRolloutPrefixFlags,
     RunRolloutWithdraw},
    {"rollout roles", "--prefix <prefix>",
     "Creates the roles of proposers, releasers and instances", kRolloutRolesDetails,
     kRolloutPrefixFlags, RunRolloutRoles},
    {"instances",
     "[prefix]",
     "Shows which instance runs which version of a config",
     "",
     {},
     RunInstances},
    {"schema set", "[options] <prefix> <file>", "Sets the JSON Schema of a prefix",
     kSchemaSetDetails, kSchemaSetFlags, RunSchemaSet},
    {"schema show", "<prefix>", "Prints the schema of a prefix", "", {}, RunSchemaShow},
    {"schema list", "", "Lists the prefixes that have schemas", "", {}, RunSchemaList},
    {"schema remove", "<prefix>", "Removes the schema of a prefix", "", {}, RunSchemaRemove},
    {"services",
     "[name]",
     "Lists the services, or the instances of one",
     kServicesDetails,
     {},
     RunServices},
    {"services list", "[name]", "The same as services", "", {}, RunServices},
    {"services register", "[options] <name> <address>",
     "Keeps an instance of a service registered until it is stopped", kServicesRegisterDetails,
     kServicesRegisterFlags, RunServicesRegister},
    {"lease grant",
     "<ttl>",
     "Creates a lease with a time to live in seconds",
     "",
     {},
     RunLeaseGrant},
    {"lease revoke", "<leaseID>", "Revokes a lease and deletes its keys", "", {}, RunLeaseRevoke},
    {"lease timetolive", "<leaseID> [options]", "Shows the remaining time of a lease", "",
     kTimeToLiveFlags, RunLeaseTimeToLive},
    {"lease list", "", "Lists all active leases", "", {}, RunLeaseList},
    {"lease keep-alive", "[options] <leaseID>", "Keeps a lease alive by renewing it", "",
     kKeepAliveFlags, RunLeaseKeepAlive},
    {"member add", "<memberName> [options]", "Adds a member to the cluster", "", kMemberAddFlags,
     RunMemberAdd},
    {"member remove",
     "<memberID>",
     "Removes a member from the cluster permanently",
     "",
     {},
     RunMemberRemove},
    {"member update", "<memberID> [options]", "Changes the peer URLs of a member", "",
     kMemberUpdateFlags, RunMemberUpdate},
    {"member list",
     "",
     "Lists the members with their names and addresses",
     "The simple format is ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.\n",
     {},
     RunMemberList},
    {"member promote", "<memberID>", "Promotes a learner to a voter", "", {}, RunMemberPromote},
    {"member replace", "<old member's ID or name> <new peer URL> [options]",
     "Replaces a member by a new one",
     "Adds the new member as a learner, waits until it has started, caught up and become a\n"
     "voter, and then removes the old one. If the old member is down, it may have to be removed\n"
     "first; the command then says so. After an interruption, run it again to continue.\n",
     kReplaceFlags, RunMemberReplace},
    {"cluster upgrade",
     "",
     "Raises the cluster version, once all members run a new release",
     "Until then the cluster uses no new command or format, and members can go back to the old\n"
     "release. Afterwards they cannot, so save a snapshot first. All members must be running.\n",
     {},
     RunClusterUpgrade},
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
    {"move-leader",
     "<transferee-member-id>",
     "Transfers the leadership to another member",
     "",
     {},
     RunMoveLeader},
    {"lock", "<lockname> [exec-command arg1 arg2 ...]",
     "Holds a lock while a command runs, or until interrupted", kLockDetails, kLockFlags, RunLock},
    {"elect", "<election-name> [proposal]", "Campaigns in an election, or shows who is elected", "",
     kElectFlags, RunElect},
    {"survivor", "[options] [data directory | report]...",
     "Names the member to recover from when the majority is lost", kSurvivorDetails, kSurvivorFlags,
     RunSurvivor},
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
    {"restore", "--archive <directory> --to-time <moment> [options]",
     "Creates a data directory for a member of a new cluster from any moment in an archive",
     kArchiveRestoreDetails, kArchiveRestoreFlags, RunRestore},
    {"archive status", "<directory> [options]",
     "Shows which moments can be restored from an archive", "", kArchiveFlags, RunArchiveStatus},
    {"archive verify", "<directory> [options]",
     "Checks every byte of an archive and that its parts fit together", kArchiveVerifyDetails,
     kArchiveFlags, RunArchiveVerify},
    {"archive prune", "<directory> [options]", "Removes old data from an archive", "",
     kArchivePruneFlags, RunArchivePrune},
    {"export", "[options] [prefix]", "Writes all keys under a prefix as JSON lines", kExportDetails,
     kExportFlags, RunExport},
    {"import", "[options] <filename>", "Imports the keys of an export into the cluster",
     kImportDetails, kImportFlags, RunImport},
    {"make-mirror", "[options] <destination>",
     "Copies keys to another cluster and keeps them up to date", "", kMirrorFlags, RunMakeMirror},
    {"migrate", "--from <endpoints> --to <endpoints> [options]",
     "Moves a running etcd to Keel, with the same revisions", kMigrateDetails, kMigrateFlags,
     RunMigrate},
    {"standby follow", "--from <endpoints> | --archive <directory> [options]",
     "Keeps a standby cluster up to date", kFollowDetails, kFollowFlags, RunStandbyFollow},
    {"standby promote", "[options]", "Makes a standby take writes", kPromoteDetails, kPromoteFlags,
     RunStandbyPromote},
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
    {"shard add",
     "<prefix> <endpoints>",
     "Adds a cluster to the shards, and moves keys to it",
     kShardDetails,
     {},
     RunShardAdd},
    {"shard list", "<prefix>", "Lists the shards with their numbers of keys", "", {}, RunShardList},
    {"cert", "[options]", "Makes CAs and certificates for TLS", kCertDetails, kCertFlags, RunCert},
    {"check perf", "[options]", "Checks the performance of the cluster under load", "", kPerfFlags,
     RunCheckPerf},
    {"check datascale", "[options]",
     "Checks the memory usage of a member for a given amount of data", "", kDatascaleFlags,
     RunCheckDatascale},
    {"auth enable", "", "Enables authentication", "", {}, RunAuthEnable},
    {"auth disable", "", "Disables authentication", "", {}, RunAuthDisable},
    {"auth status", "", "Shows whether authentication is enabled", "", {}, RunAuthStatus},
    {"user add", "<user name or user:password> [options]", "Adds a user", "", kUserAddFlags,
     RunUserAdd},
    {"user get", "<user name> [options]", "Shows the roles of a user", "", kUserGetFlags,
     RunUserGet},
    {"user list", "", "Lists all users", "", {}, RunUserList},
    {"user delete", "<user name>", "Deletes a user", "", {}, RunUserDelete},
    {"user passwd", "<user name> [options]", "Changes the password of a user", "",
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

constexpr auto kGroups = std::to_array<Group>({
    {"rollout", "Staged releases of config"},
    {"schema", "JSON Schemas, which keep broken config out of a prefix"},
    {"lease", "Lease related commands"},
    {"member", "Membership related commands"},
    {"cluster", "The cluster as a whole"},
    {"endpoint", "Endpoint related commands"},
    {"alarm", "Alarm related commands"},
    {"snapshot", "Snapshots of the store"},
    {"archive", "The continuous archive"},
    {"standby", "A second cluster that follows the first"},
    {"switchover", "The steps after migrate --switch"},
    {"shard", "The clusters over which ShardedKv spreads keys"},
    {"check", "Checks of the cluster's properties"},
    {"auth", "Enable or disable authentication"},
    {"user", "User related commands"},
    {"role", "Role related commands"},
});

// Fills in the flags of put, get, del and add, which txn uses too.
std::vector<Command> Complete() {
  static std::vector<Flag> get_flags(GetFlags().begin(), GetFlags().end());
  get_flags.insert(get_flags.end(), kGetTreeFlags.begin(), kGetTreeFlags.end());
  std::vector<Command> commands(kCommands.begin(), kCommands.end());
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

std::span<const Group> Groups() { return kGroups; }

}  // namespace keel::ctl
