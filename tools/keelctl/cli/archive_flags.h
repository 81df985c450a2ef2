// The flags and help texts of `restore` and the `archive` commands, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/backup_flags.h"

namespace keel::ctl {

inline constexpr Flag kClusterIdFlag = {
    "cluster-id", 0, FlagKind::kText, "",
    "the id of the cluster (hexadecimal), if the address has archives of several"};
inline constexpr std::array<Flag, 2> kArchiveFlags = {kClusterIdFlag, kKeyFileFlag};
inline constexpr std::array<Flag, 5> kArchivePruneFlags = {{
    {"keep", 0, FlagKind::kDuration, "7d", "how far back every moment stays restorable"},
    {"daily-bases", 0, FlagKind::kInteger, "30", "for how many days before that one base is kept"},
    {"dry-run", 0, FlagKind::kSwitch, "false", "show what would be removed, but remove nothing"},
    kClusterIdFlag,
    kKeyFileFlag,
}};
inline constexpr std::array<Flag, 14> kArchiveRestoreFlags = {{
    {"archive", 0, FlagKind::kText, "", "the directory or the s3:// address (keeld's --archive)"},
    {"to", 0, FlagKind::kText, "",
     "restore every write up to this moment: a revision, an age such as 15m, or a time"},
    kToTimeFlag,
    kToRevisionFlag,
    {"latest", 0, FlagKind::kSwitch, "false", "restore everything in the archive"},
    kClusterIdFlag,
    kRestoreFlags[0],
    kRestoreFlags[1],
    kRestoreFlags[2],
    kRestoreFlags[3],
    kRestoreFlags[4],
    kRestoreFlags[5],
    kRestoreFlags[6],
    kRestoreFlags[7],
}};
inline constexpr std::string_view kArchiveRestoreDetails =
    "Run it for each member with the same target, --initial-cluster and token, and the member's "
    "own\n"
    "--name; then start all of them. The old cluster must not run: otherwise it could archive\n"
    "more data between two runs with --latest, and the members would not fit together. Times are\n"
    "those in the log, which never go back. An age means another time in each run, so use it only\n"
    "for the first member, and give the others the time that the command prints.\n";
inline constexpr std::string_view kArchiveVerifyDetails =
    "Reads the whole archive. A gap that keeld has recorded is reported but is not an error:\n"
    "moments before and after it can be restored.\n";

}  // namespace keel::ctl
