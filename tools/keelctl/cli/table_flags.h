// The flags and help texts of `table` and `queue`, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr Flag kPageLimitFlag = {"limit", 0, FlagKind::kInteger, "100",
                                        "show at most this many (0: all)"};
inline constexpr Flag kCursorFlag = {"cursor", 0, FlagKind::kText, "",
                                     "continue after the page that has printed this cursor"};
inline constexpr Flag kDropYesFlag = {"yes", 'y', FlagKind::kSwitch, "false",
                                      "drop without asking"};

inline constexpr std::array<Flag, 2> kTableCreateFlags = {{
    {"index", 0, FlagKind::kList, "", "the fields of an index, up to three; may be repeated"},
    {"unique", 0, FlagKind::kList, "", "the fields of a unique index; may be repeated"},
}};
inline constexpr std::string_view kTableCreateDetails =
    "The rows are the keys that begin with the name and a slash. The command waits until the\n"
    "indexes are complete. If you interrupt it, the cluster goes on building them.\n"
    "\n"
    "Example:\n"
    "  keelctl table create orders --index user --index user,status --unique email\n";

inline constexpr std::array<Flag, 4> kTableQueryFlags = {{
    {"order-by", 0, FlagKind::kText, "", "sort by this field, which is the next one of the index"},
    {"reverse", 0, FlagKind::kSwitch, "false", "begin with the last row"},
    kPageLimitFlag,
    kCursorFlag,
}};
inline constexpr std::string_view kTableQueryDetails =
    "Give values for the first fields of an index with =, and bounds for its next field with <,\n"
    "<=, > or >=. Without a condition, the command lists the rows by their ids.\n"
    "A value is JSON if it is valid as such, and otherwise a string. So double quotes make a\n"
    "number a string: 'zip=\"10115\"'.\n"
    "\n"
    "Example:\n"
    "  keelctl table query orders user=ann 'total>=5' --reverse --limit 20\n";

inline constexpr std::array<Flag, 2> kTableInsertFlags = {{
    kNoteFlag,
    {"id", 0, FlagKind::kText, "", "the row's id, instead of the table's next number"},
}};

inline constexpr std::array<Flag, 4> kTableUpdateFlags = {{
    kNoteFlag,
    {"if", 0, FlagKind::kText, "", "fail unless the row has this field=value; may be repeated"},
    {"add", 0, FlagKind::kText, "", "add to a field, as in stock=-1; may be repeated"},
    {"remove", 0, FlagKind::kText, "", "remove this field; may be repeated"},
}};
inline constexpr std::string_view kTableUpdateDetails =
    "The row keeps its other fields. Write values as for `keelctl table query`.\n"
    "To delete a row, delete its key, in which a number has 20 digits.\n"
    "\n"
    "Examples:\n"
    "  keelctl table update orders 7 status=paid --if status=new\n"
    "  keelctl del orders/00000000000000000007\n";

inline constexpr std::array<Flag, 3> kTableDropFlags = {{
    {"index", 0, FlagKind::kList, "", "drop only the index on these fields"},
    {"unique", 0, FlagKind::kList, "", "drop only the unique index on these fields"},
    kDropYesFlag,
}};

inline constexpr std::array<Flag, 2> kQueueCreateFlags = {{
    {"max-attempts", 0, FlagKind::kInteger, "0",
     "attempts before a task becomes a dead letter (10 for a new queue)"},
    {"backoff", 0, FlagKind::kDuration, "0",
     "the wait after a task's first failure, which then doubles (1s for a new queue)"},
}};

inline constexpr std::array<Flag, 2> kQueueEnqueueFlags = {{
    kNoteFlag,
    {"delay", 0, FlagKind::kDuration, "0", "the task is due only after this time"},
}};

inline constexpr std::array<Flag, 2> kQueueDeadFlags = {{kPageLimitFlag, kCursorFlag}};

inline constexpr std::array<Flag, 2> kQueueRetryFlags = {{
    kNoteFlag,
    {"all", 0, FlagKind::kSwitch, "false", "retry all dead letters"},
}};

inline constexpr std::array<Flag, 1> kQueueDropFlags = {{kDropYesFlag}};

}  // namespace keel::ctl
