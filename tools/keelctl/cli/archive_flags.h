// The flags and help texts of `restore` and the `archive` commands, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/backup_flags.h"
#include "tools/keelctl/cli/setup_flags.h"

namespace keel::ctl {

inline constexpr Flag kClusterIdFlag = {
    "cluster-id", 0, FlagKind::kText, "",
    "the id of the cluster (hexadecimal), if the address has archives of several"};
inline constexpr Flag kTimelineFlag = {"timeline", 0, FlagKind::kText, "",
                                       "the newest timeline of a history, if there is a fork"};
inline constexpr auto kArchiveFlags = std::to_array({kClusterIdFlag, kTimelineFlag, kKeyFileFlag});
inline constexpr auto kDropForkFlags = std::to_array<Flag>(
    {kClusterIdFlag,
     kTimelineFlag,
     kKeyFileFlag,
     {"yes", 'y', FlagKind::kSwitch, "false", "drop the history without asking"}});
inline constexpr auto kArchiveRestoreFlags = std::to_array<Flag>({
    {"to", 0, FlagKind::kText, "",
     "a revision, an age such as 15m, or a time; by default the newest moment"},
    kKeyFileFlag,
    kClusterIdFlag,
    kTimelineFlag,
    {"dry-run", 0, FlagKind::kSwitch, "false", "only say what the restore would bring back"},
    {"read-only", 0, FlagKind::kSwitch, "false",
     "refuse the writes of applications until `keelctl settings reset read-only`"},
    {"skip-hash-check", 0, FlagKind::kSwitch, "false",
     "accept a state whose hash differs from the backup's"},
    kInitFlags[0],
    kInitFlags[1],
    kInitFlags[2],
    kInitFlags[3],
    kInitFlags[4],
    kInitFlags[5],
    kInitFlags[6],
    {"recovery-key", 0, FlagKind::kText, "",
     "the file with the key that seals the CAs in the backup; with it, clients keep their trust"},
    {"data-dir", 0, FlagKind::kText, "",
     "only create this data directory, for a keeld that you start with your own flags"},
    {"initial-cluster", 0, FlagKind::kText, "", "with --data-dir: the flag that all members have"},
    {"initial-cluster-token", 0, FlagKind::kText, "keel-cluster", "likewise"},
    {"encryption-key-file", 0, FlagKind::kText, "", "with --data-dir: the key to encrypt it with"},
    kMemberKeyCommandFlag,
});
inline constexpr std::string_view kArchiveRestoreDetails =
    "The backup is the address of an archive, or a snapshot file of Keel or etcd. The command "
    "first\n"
    "says what it will bring back. Only one member restores, and the others join it.\n"
    "\n"
    "With --address, it sets up this host like `cluster init`, and prints the command for the "
    "other\n"
    "hosts. Flags after -- go to keeld. With --data-dir, run it for the first member by name, and\n"
    "then start all members with their usual flags.\n"
    "\n"
    "  keelctl restore s3://backups/keel --to 15m --dry-run\n"
    "  keelctl restore s3://backups/keel --address 10.0.0.1 --recovery-key recovery.key\n"
    "  keelctl restore a.keel --name n1 --data-dir n1.keel --initial-cluster n1=http://h1:2380\n";
inline constexpr std::string_view kArchiveVerifyDetails =
    "Reads everything that the archive's newest manifest promises. A gap that keeld has recorded "
    "is\n"
    "reported but is not an error: moments before and after it can be restored.\n";
inline constexpr std::string_view kDropForkDetails =
    "If a copy of a cluster's disks has run, the archive has two histories. Stop the copy, and "
    "give\n"
    "its --timeline. The command deletes only that history's manifests. A running cluster's log\n"
    "names its own timeline in event=archive_forked.\n";

}  // namespace keel::ctl
