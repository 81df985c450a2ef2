// The flags and help texts of `apply`, `get --tree` and `render`, for the table of
// commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

// ReadConfigFiles reads these four.
inline constexpr Flag kConfigFileFlag = {
    "file", 'f', FlagKind::kText, "",
    "a file, a directory, or - for standard input; may be repeated"};
inline constexpr Flag kConfigPruneFlag = {
    "prune", 0, FlagKind::kSwitch, "false",
    "delete the keys under the prefix that the files do not have"};
inline constexpr Flag kConfigFormatFlag = {
    "format", 0, FlagKind::kText, "", "yaml, json, toml or properties (default: by the extension)"};
inline constexpr Flag kConfigDepthFlag = {
    "depth", 0, FlagKind::kInteger, "0",
    "store maps below this many levels as JSON in one key (0: never)"};

inline constexpr std::array<Flag, 10> kApplyFlags = {{
    kConfigFileFlag,
    {"prefix", 0, FlagKind::kText, "", "the prefix of the keys, such as app/"},
    kNoteFlag,
    {"dry-run", 0, FlagKind::kSwitch, "false", "show and check the changes, but write nothing"},
    kConfigPruneFlag,
    {"whole-store", 0, FlagKind::kSwitch, "false", "allow --prune without a prefix"},
    kConfigFormatFlag,
    kConfigDepthFlag,
    {"split", 0, FlagKind::kSwitch, "false",
     "use several transactions if the changes do not fit into one"},
    {"keep-history", 0, FlagKind::kDuration, "0",
     "keep the history of the prefix for at least this long, such as 365d"},
}};
inline constexpr std::string_view kApplyDetails =
    "Each level of a map is a level of the key, and a list is one key with JSON. In a directory,\n"
    "db.yaml sets the keys under db/, and a file of any other type is one key. All changes are\n"
    "one transaction, which fails if another client has put one of the keys since they were read.\n"
    "--prune refuses empty inputs, and keeps keys with a lease or a TTL.\n"
    "`keelctl get --tree PREFIX` prints keys in the same form.\n"
    "\n"
    "Example:\n"
    "  keelctl apply -f app.yaml --prefix app/ --prune --dry-run\n";

inline constexpr std::array<Flag, 2> kGetTreeFlags = {{
    {"tree", 0, FlagKind::kSwitch, "false",
     "print the keys under the prefix as a document for `apply`, except those that expire"},
    {"output", 'o', FlagKind::kText, "yaml", "the format of --tree: yaml or json"},
}};

inline constexpr std::array<Flag, 15> kRenderFlags = {{
    {"service", 0, FlagKind::kText, "",
     "write the instances of services to a file, as NAME[,NAME]:FILE; may be repeated"},
    {"format", 0, FlagKind::kText, "{address}",
     "the line for each instance; give one for each --service"},
    {"exec", 0, FlagKind::kText, "", "run this program, and restart it after a change"},
    {"signal", 0, FlagKind::kText, "",
     "send this signal, such as HUP, instead of a restart when files change"},
    {"reload", 0, FlagKind::kText, "", "run this command, instead of a restart, when files change"},
    {"check", 0, FlagKind::kText, "",
     "replace a file only if this command succeeds; $KEEL_FILE is the new one"},
    {"env", 0, FlagKind::kText, "",
     "give the program the keys under this prefix as variables; may be repeated"},
    {"prefix", 0, FlagKind::kText, "",
     "follow the releases of the config under this prefix, and report the version"},
    {"instance", 0, FlagKind::kText, "",
     "the name of this instance in releases (default: $KEEL_INSTANCE, or the host name)"},
    {"label", 0, FlagKind::kText, "",
     "a label such as zone=a for releases; may be repeated (default: $KEEL_LABELS)"},
    {"cache-directory", 0, FlagKind::kText, "",
     "keep a copy here, to start while Keel is down (default: $KEEL_CACHE_DIRECTORY)"},
    {"once", 0, FlagKind::kSwitch, "false", "render once, and ignore later changes"},
    {"mode", 0, FlagKind::kText, "",
     "the permissions of the files, such as 0600 (default: keep them)"},
    {"wait", 0, FlagKind::kDuration, "100ms", "time to collect further changes before rendering"},
    {"kill-timeout", 0, FlagKind::kDuration, "10s", "time between TERM and KILL at a restart"},
}};
inline constexpr std::string_view kRenderDetails =
    "KEY:FILE writes the value of a key to a file; the file - is standard output. All keys come\n"
    "from one revision, and each file is replaced atomically. After an error, such as a missing\n"
    "key, the old files stay. The program gets keelctl's signals, and keelctl ends with its exit\n"
    "code. A --check that fails is repeated; a --reload is not.\n"
    "With --prefix, a version that lacks a key or fails --check is reported as rejected.\n"
    "A program that starts from the cache gets KEEL_FROM_CACHE=true.\n"
    "\n"
    "A line of --format that has {address}, {host}, {ip}, {port}, {weight} or {id} is written\n"
    "once for each instance. Other lines are written once for each service, whose name is\n"
    "{service}. Instances with the weight 0 are left out, and with {ip} those with a host name.\n"
    "\n"
    "Examples:\n"
    "  keelctl render app/config:/etc/app.conf --reload 'systemctl reload app'\n"
    "  keelctl render --service orders:/etc/nginx/orders.servers --format 'server {address};' \\\n"
    "    --reload 'nginx -s reload'\n"
    "  keelctl render --env app/ --exec ./server\n";

}  // namespace keel::ctl
