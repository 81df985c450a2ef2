// The flags and help texts of `history`, `diff`, `undo` and `demo`, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/backup_flags.h"

namespace keel::ctl {

inline constexpr Flag kOlderArchiveFlag = {
    "archive", 0, FlagKind::kText, "",
    "keeld's --archive, for moments before the kept history (or KEELCTL_ARCHIVE)"};

inline constexpr std::array<Flag, 7> kHistoryFlags = {{
    {"prefix", 0, FlagKind::kSwitch, "false", "the argument is a prefix, even if it is a key too"},
    {"from", 0, FlagKind::kText, "", "show only changes after this moment"},
    {"to", 0, FlagKind::kText, "", "show only changes up to this moment"},
    {"limit", 0, FlagKind::kInteger, "0", "show at most this many changes (0: all)"},
    {"keys-only", 0, FlagKind::kSwitch, "false", "leave out the values"},
    kOlderArchiveFlag,
    kKeyFileFlag,
}};
inline constexpr std::string_view kHistoryDetails =
    "The newest change comes first. The argument is a prefix if it ends in / or is not a key.\n"
    "A moment is a revision, an age such as 15m, or a time such as 2026-11-21T12:00:00Z.\n";

inline constexpr std::array<Flag, 4> kKeepFlags = {{
    {"for", 0, FlagKind::kDuration, "0", "keep changes up to this age, such as 365d"},
    {"versions", 0, FlagKind::kInteger, "0",
     "keep the last so many revisions that changed the prefix"},
    {"off", 0, FlagKind::kSwitch, "false",
     "end it, and delete the changes before the last compaction"},
    {"yes", 'y', FlagKind::kSwitch, "false", "lower or end the limits without asking"},
}};
inline constexpr std::string_view kKeepDetails =
    "history, diff, undo and the console then reach that far back. With both limits, a change "
    "stays\n"
    "while either covers it. Without arguments, the command lists the kept prefixes.\n"
    "\n"
    "Example:\n"
    "  keelctl history keep shop/ --for 365d\n";

inline constexpr std::array<Flag, 4> kDiffFlags = {{
    {"from", 0, FlagKind::kText, "", "the first moment"},
    {"to", 0, FlagKind::kText, "now", "the second moment"},
    kOlderArchiveFlag,
    kKeyFileFlag,
}};

inline constexpr std::array<Flag, 11> kUndoFlags = {{
    kNoteFlag,
    {"prefix", 0, FlagKind::kText, "", "restore the keys that begin with this prefix ('': all)"},
    {"to", 0, FlagKind::kText, "",
     "go back to this moment: a revision, an age such as 15m, or a time"},
    kToTimeFlag,
    kToRevisionFlag,
    {"until", 0, FlagKind::kText, "now", "leave keys alone that were changed after this moment"},
    {"dry-run", 0, FlagKind::kSwitch, "false", "show the preview, and write nothing"},
    {"yes", 'y', FlagKind::kSwitch, "false", "write without asking"},
    {"force", 0, FlagKind::kSwitch, "false",
     "also write keys that were changed since, and keys with leases"},
    kOlderArchiveFlag,
    kKeyFileFlag,
}};
inline constexpr std::string_view kUndoDetails =
    "Shows a preview, asks, and writes the old contents as a new revision, so watchers follow and\n"
    "the undo can be undone. A key that another client changes after the preview is left alone,\n"
    "and the exit code is then 1. Keys with leases are neither created nor deleted.\n"
    "An argument that ends in / is a prefix. Use --prefix for any other: app also covers apple/.\n";

inline constexpr std::array<Flag, 1> kDemoFlags = {
    {{"no-tour", 0, FlagKind::kSwitch, "false", "skip the tour, and go to the prompt"}}};
inline constexpr std::string_view kDemoDetails =
    "Starts three members on free ports of this machine, with the data of a small shop. The tour\n"
    "writes, watches, kills the leader, undoes a mistake and restores from the archive. All data\n"
    "is deleted at the end. The demo needs keeld and keel-sandbox beside keelctl or in PATH.\n";

}  // namespace keel::ctl
