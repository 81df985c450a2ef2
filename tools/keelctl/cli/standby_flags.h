// The flags and help texts of `migrate` and `standby`, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/backup_flags.h"

namespace keel::ctl {

inline constexpr Flag kFromFlag = {"from", 0, FlagKind::kText, "",
                                   "the endpoints of the source, separated by commas"};
inline constexpr Flag kToFlag = {"to", 0, FlagKind::kText, "",
                                 "the endpoints of the new Keel cluster (default: --endpoints)"};
inline constexpr Flag kFromCaFlag = {
    "from-cacert", 0, FlagKind::kText, "",
    "the CA of the source, if it does not use --cacert, --cert and --key"};
inline constexpr Flag kFromCertFlag = {"from-cert", 0, FlagKind::kText, "",
                                       "the client certificate for the source"};
inline constexpr Flag kFromKeyFlag = {"from-key", 0, FlagKind::kText, "",
                                      "the key of that certificate"};
inline constexpr Flag kFromUserFlag = {
    "from-user", 0, FlagKind::kText, "",
    "username:password at the source, if the standby still has an older password"};
inline constexpr Flag kWorkDirFlag = {"work-dir", 0, FlagKind::kText, "keel-copy",
                                      "the directory for a temporary copy of the source"};

inline constexpr std::array<Flag, 9> kMigrateFlags = {{
    kFromFlag,
    kToFlag,
    {"switch", 0, FlagKind::kSwitch, "false",
     "in the end, make the source refuse writes and the target take them"},
    {"dry-run", 0, FlagKind::kSwitch, "false",
     "only check both clusters, and say what would be copied"},
    kFromCaFlag,
    kFromCertFlag,
    kFromKeyFlag,
    kFromUserFlag,
    kWorkDirFlag,
}};
inline constexpr std::string_view kMigrateDetails =
    "Copies a running etcd or Keel into a new cluster, with revisions, history, leases and users,\n"
    "and compares both. Without --switch it then follows the source, and changes nothing there.\n"
    "After an interruption, the same command continues. --user must be a root user of the "
    "source.\n";

inline constexpr std::array<Flag, 7> kFollowFlags = {{
    kFromFlag,
    kToFlag,
    kFromCaFlag,
    kFromCertFlag,
    kFromKeyFlag,
    kFromUserFlag,
    kWorkDirFlag,
}};
inline constexpr std::string_view kFollowDetails =
    "A new cluster becomes a standby: it serves reads and watches with the source's revisions, "
    "and\n"
    "refuses writes. The command runs until the standby is promoted. `keelctl status` shows the "
    "lag.\n";

inline constexpr std::array<Flag, 2> kPromoteFlags = {{
    {"bump-revision", 0, FlagKind::kInteger, "1000000000",
     "how much to add to the revision, so that the source's last revisions never repeat"},
    {"hold-leases", 0, FlagKind::kSwitch, "false",
     "the source may still run: let no lease expire until `switchover confirm`"},
}};
inline constexpr std::string_view kPromoteDetails =
    "Use it when the source is lost. Writes that were not copied yet are lost too, so clients "
    "must\n"
    "read again: the history is marked as compacted. While the source runs, use `migrate "
    "--switch`.\n";

inline constexpr std::string_view kConfirmDetails =
    "Run it at the target. etcd cannot be fenced and goes on renewing leases, so no lease expires\n"
    "at the target until you confirm that all members of etcd are stopped.\n";
inline constexpr std::string_view kUndoSwitchDetails =
    "Run it at the source, and only if the target is still a standby or is stopped for good.\n"
    "Writes that the target has taken do not come back.\n";

}  // namespace keel::ctl
