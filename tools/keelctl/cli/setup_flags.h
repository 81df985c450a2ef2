// The flags and help texts of the commands that set up a cluster, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr auto kInitFlags = std::to_array<Flag>({
    {"address", 0, FlagKind::kText, "",
     "HOST or HOST:PORT, at which others reach this member; the port is 2379 by default"},
    {"name", 0, FlagKind::kText, "",
     "the member's name; by default that of this host, or of --dir"},
    {"dir", 0, FlagKind::kText, "", "keep all files here, and run keeld without root or systemd"},
    {"peer-port", 0, FlagKind::kInteger, "0",
     "the port for other members; by default the next one after the client port"},
    {"listen", 0, FlagKind::kText, "", "the IP address to listen on, if it differs from --address"},
    {"timeout", 0, FlagKind::kDuration, "10m", "how long to wait until the member serves"},
    // `cluster join` has only the flags above.
    {"cert-validity", 0, FlagKind::kDuration, "90d",
     "how long the members' certificates last; they are renewed after a third of it"},
    {"recovery-key", 0, FlagKind::kText, "",
     "a file with the key that seals the CAs in backups; by default a new key is made"},
});
inline constexpr std::string_view kInitDetails =
    "Makes the CAs, installs and starts the service, switches on logins, writes your profile, and\n"
    "prints the command for the other hosts, unless one has joined. You can repeat it: it starts\n"
    "the member, finishes what is missing, and never replaces data. Flags after -- go to keeld.\n"
    "\n"
    "  keelctl cluster init --address 10.0.0.1\n"
    "  keelctl cluster init --address 127.0.0.1:4001 --dir a\n";

inline constexpr auto kJoinFlags = std::to_array<Flag>({
    {"token", 0, FlagKind::kText, "", "the join token"},
    {"token-file", 0, FlagKind::kText, "",
     "a file with the join token, which other users then cannot see"},
    {"replace", 0, FlagKind::kText, "", "the name of a member whose disk or host is lost"},
    {"read-replica", 0, FlagKind::kSwitch, "false", "serve clients, but never vote"},
    kInitFlags[0],
    kInitFlags[1],
    kInitFlags[2],
    kInitFlags[3],
    kInitFlags[4],
    kInitFlags[5],
});
inline constexpr std::string_view kJoinDetails =
    "`keelctl cluster init` and `keelctl token create` print this command. Without --address, the\n"
    "member gets the address from which this host reaches the cluster. It votes once it has "
    "caught\n"
    "up. You can repeat the command at any time. Flags after -- go to keeld.\n";

inline constexpr auto kTokenCreateFlags = std::to_array<Flag>({
    {"ttl", 0, FlagKind::kDuration, "1h", "how long the token is valid, at most a year"},
    {"token-file", 0, FlagKind::kText, "", "write the token to this file instead of printing it"},
});
inline constexpr std::string_view kTokenCreateDetails =
    "Any number of hosts can join with a token. A member has access to everything, so keep the\n"
    "token as secret as the password of root.\n";

inline constexpr auto kAppAddFlags = std::to_array<Flag>({
    {"prefix", 0, FlagKind::kList, "", "the prefixes of the application's keys, such as shop/"},
    {"read-only", 0, FlagKind::kSwitch, "false", "the application may not change these keys"},
    {"dir", 0, FlagKind::kText, "", "the directory for its credentials; by default its name"},
    {"new-password", 0, FlagKind::kSwitch, "false", "replace the password of an existing user"},
});
inline constexpr std::string_view kAppAddDetails =
    "Makes a user with a random password, and the role app-NAME for the keys, locks and live "
    "config\n"
    "under each prefix. It writes ca.pem and keel.env, whose variables keelctl and all libraries\n"
    "read. If you repeat it with the same directory, it keeps the password and adds the prefixes.\n"
    "\n"
    "  keelctl app add checkout --prefix shop/\n";

}  // namespace keel::ctl
