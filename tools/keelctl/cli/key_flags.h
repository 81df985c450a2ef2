// The flags and help texts of the commands for keys, leases and locks, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr std::string_view kPutDetails =
    "Put a value with spaces in quotes.\n"
    "A text that begins with '-' looks like a flag: write `keelctl put -- <key> <value>`.\n"
    "If the value is missing, it is read from standard input (unless --ignore-value is set).\n"
    "A put without --ttl or --ignore-lease removes the key's TTL.\n";
inline constexpr std::string_view kAddDetails =
    "The value is a decimal 64-bit number; a missing key counts as 0. The key keeps its lease or\n"
    "TTL. The command prints the new value, and takes effect once even if a member fails.\n"
    "\n"
    "Example:\n"
    "  keelctl add stock/tea -1 --min 0\n";
inline constexpr std::string_view kTtlDetails =
    "Prints the remaining time, or `none`. With a time such as 30m, the key first gets that TTL\n"
    "instead of its TTL or lease. `keelctl put --ignore-value <key>` removes the TTL.\n";
inline constexpr std::string_view kTxnDetails =
    "Reads three lists from standard input, with one item per line and an empty line after each\n"
    "list: the compares, the requests if all compares hold, and the requests otherwise.\n"
    "\n"
    "  compare   TARGET(\"KEY\") OP \"VALUE\": TARGET is ver, create, mod, val or lease, and OP is "
    "one\n"
    "            of = != < >\n"
    "  request   put, get, del or add with their flags, as on the command line\n"
    "\n"
    "Example:\n"
    "  keelctl txn <<'TXN'\n"
    "  mod(\"key1\") > \"0\"\n"
    "\n"
    "  put key1 \"overwrote-key1\"\n"
    "\n"
    "  put key1 \"created-key1\"\n"
    "\n"
    "  TXN\n";
inline constexpr std::string_view kWatchDetails =
    "If there is a program after --, it runs for each event, with ETCD_WATCH_REVISION,\n"
    "ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE in its environment.\n"
    "ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END replace the arguments. With --interactive,\n"
    "each line of standard input is `watch [options] KEY [RANGE_END] [-- PROGRAM]` or\n"
    "`progress`. If the member fails, the watch continues on another one.\n";

inline constexpr std::array<Flag, 2> kTxnFlags = {
    {{"interactive", 'i', FlagKind::kSwitch, "false", "prompt for each of the three lists"},
     kNoteFlag}};
inline constexpr std::array<Flag, 5> kWatchFlags = {{
    {"interactive", 'i', FlagKind::kSwitch, "false", "read what to watch from standard input"},
    {"prefix", 0, FlagKind::kSwitch, "false", "watch all keys that begin with the key"},
    {"rev", 0, FlagKind::kText, "0",
     "start at this revision or moment, such as 15m (0: only new changes)"},
    {"prev-kv", 0, FlagKind::kSwitch, "false", "also show the previous value of each key"},
    {"progress-notify", 0, FlagKind::kSwitch, "false",
     "ask the server for regular progress reports"},
}};
inline constexpr std::array<Flag, 1> kCompactionFlags = {
    {{"physical", 0, FlagKind::kSwitch, "false",
      "wait until the old revisions are deleted from disk"}}};
inline constexpr std::array<Flag, 1> kTimeToLiveFlags = {
    {{"keys", 0, FlagKind::kSwitch, "false", "also show the keys that are attached to the lease"}}};
inline constexpr std::array<Flag, 1> kKeepAliveFlags = {
    {{"once", 0, FlagKind::kSwitch, "false", "renew the lease once and end"}}};
inline constexpr Flag kLibraryLayoutFlag = {
    "library-layout", 0, FlagKind::kSwitch, "false",
    "share the name with Keel's libraries instead of etcdctl"};
inline constexpr std::array<Flag, 2> kLockFlags = {
    {{"ttl", 0, FlagKind::kText, "10s",
      "time until the lock is released after its holder has died"},
     kLibraryLayoutFlag}};
inline constexpr std::string_view kLockDetails =
    "Waits for the lock, holds it until the command is interrupted, and releases it. If a\n"
    "program is given, keelctl holds the lock while it runs, and returns its exit code. The\n"
    "program has ETCD_LOCK_KEY and ETCD_LOCK_REV in its environment. If the lock is lost,\n"
    "because its key is gone or its lease could not be renewed, the program gets SIGTERM.\n"
    "As in etcdctl, every key under <lockname>/ counts as a client of the lock. With\n"
    "--library-layout, the keys are under __keel/locks/, apart from your data.\n";
inline constexpr std::array<Flag, 2> kElectFlags = {
    {{"listen", 'l', FlagKind::kSwitch, "false", "show the elected leader instead of campaigning"},
     kLibraryLayoutFlag}};
inline constexpr std::array<Flag, 4> kTreeFlags = {{
    {"depth", 0, FlagKind::kInteger, "2", "how many levels to show"},
    {"separator", 0, FlagKind::kText, "/", "the character that separates the levels of a key"},
    {"rows", 0, FlagKind::kInteger, "20", "the most entries to show for one level"},
    {"by-size", 0, FlagKind::kSwitch, "false", "sort by size instead of by name"},
}};

}  // namespace keel::ctl
