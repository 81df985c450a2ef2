// The flags and help texts of the commands for clusters and members, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr std::array<Flag, 2> kMemberAddFlags = {{
    {"peer-urls", 0, FlagKind::kText, "", "the peer URLs of the new member, separated by commas"},
    {"learner", 0, FlagKind::kSwitch, "false", "add the member as a learner, which does not vote"},
}};
inline constexpr std::array<Flag, 1> kMemberUpdateFlags = {
    {{"peer-urls", 0, FlagKind::kText, "", "the new peer URLs, separated by commas"}}};
inline constexpr std::array<Flag, 1> kClusterFlags = {
    {{"cluster", 0, FlagKind::kSwitch, "false",
      "use all members of the cluster instead of --endpoints"}}};
inline constexpr std::array<Flag, 2> kHashKvFlags = {{
    {"cluster", 0, FlagKind::kSwitch, "false",
     "use all members of the cluster instead of --endpoints"},
    {"rev", 0, FlagKind::kText, "0", "hash up to this revision or moment (0: all)"},
}};
inline constexpr std::array<Flag, 2> kDefragFlags = {{
    {"cluster", 0, FlagKind::kSwitch, "false",
     "use all members of the cluster instead of --endpoints"},
    {"data-dir", 0, FlagKind::kText, "", "not supported; exists only because etcdctl has it"},
}};
inline constexpr std::array<Flag, 4> kReplaceFlags = {{
    {"name", 0, FlagKind::kText, "", "the new member's name, for the command that starts it"},
    {"data-dir", 0, FlagKind::kText, "",
     "its data directory, for that command (default: NAME.keel)"},
    {"client-url", 0, FlagKind::kText, "",
     "its client URL, for that command (default: the old one, or the port below the peer URL's)"},
    {"wait", 0, FlagKind::kDuration, "10m", "how long to wait until the new member has caught up"},
}};
inline constexpr std::array<Flag, 1> kConsoleFlags = {{
    {"no-browser", 0, FlagKind::kSwitch, "false", "only print the link"},
}};
inline constexpr std::array<Flag, 2> kDoctorFlags = {{
    {"watch-for", 0, FlagKind::kDuration, "1s", "how long to observe the cluster"},
    {"slow-sync", 0, FlagKind::kDuration, "64ms",
     "report disks on which one in ten syncs of the log takes longer"},
}};
inline constexpr std::array<Flag, 2> kTopFlags = {{
    {"interval", 0, FlagKind::kDuration, "2s", "time between two screens"},
    {"count", 0, FlagKind::kInteger, "0",
     "how many screens to show (0: until interrupted; one if the output is not a terminal)"},
}};
inline constexpr std::array<Flag, 12> kPlanFlags = {{
    {"measure", 0, FlagKind::kDuration, "0", "measure the cluster's write rates for this time"},
    {"writes", 0, FlagKind::kInteger, "0", "puts per second (0: the measured rate, or none)"},
    {"key-size", 0, FlagKind::kText, "0", "size of a key (0: the cluster's average, or 32)"},
    {"value-size", 0, FlagKind::kText, "0", "size of a value (0: the cluster's average, or 256)"},
    {"keys", 0, FlagKind::kInteger, "0", "number of live keys now (0: as many as the cluster has)"},
    {"new-keys", 0, FlagKind::kText, "0",
     "the part of the puts that create a new key, from 0 to 1"},
    {"history", 0, FlagKind::kDuration, "1h", "how long old versions are kept (auto compaction)"},
    {"compression", 0, FlagKind::kText, "1",
     "size on disk divided by size of the data (0.5: half)"},
    {"growth", 0, FlagKind::kText, "0", "growth of the write rate per month, in percent"},
    {"disk", 0, FlagKind::kText, "100GB", "disk size of a member, if there is no cluster to ask"},
    {"horizon", 0, FlagKind::kDuration, "365d", "how far to look ahead"},
    {"members", 0, FlagKind::kInteger, "3", "number of members, if there is no cluster to ask"},
}};
inline constexpr std::string_view kPlanDetails =
    "Values that are not given are taken from the cluster at --endpoints, if it answers: the\n"
    "number of keys, their sizes and, with --measure, the rate of writes. Without a cluster,\n"
    "set --writes and --keys. The forecast is for one member; every member stores all data.\n";
inline constexpr std::array<Flag, 1> kUpgradeFlags = {
    {{"dry-run", 0, FlagKind::kSwitch, "false",
      "show the members' releases, the next step and the way back, but change nothing"}}};

}  // namespace keel::ctl
