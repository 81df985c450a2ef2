// The help texts of the commands for keys, for the table of commands.
#pragma once

#include <string_view>

namespace keel::ctl {

inline constexpr std::string_view kPutDetails =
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
    "After `add KEY 1 --placeholder ####`, the new value replaces #### in keys and values.\n"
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

}  // namespace keel::ctl
