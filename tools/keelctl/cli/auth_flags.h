// The flags and help texts of the commands for TLS, users and roles, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr std::array<Flag, 4> kCertFlags = {{
    {"hosts", 0, FlagKind::kList, "", "names and IP addresses of the servers, beside localhost"},
    {"dir", 0, FlagKind::kText, "certs", "the directory of the files"},
    {"client", 0, FlagKind::kText, "client", "name in the client's certificate, and of its files"},
    {"days", 0, FlagKind::kInteger, "365", "days for which the certificates are valid"},
}};
inline constexpr std::string_view kCertDetails =
    "Writes ca.pem, server.pem and client.pem for the client port, and peer-ca.pem and peer.pem\n"
    "for the peer port, each with its key. A later run keeps the CAs, and writes the certificate\n"
    "of --client. It replaces server.pem and peer.pem only if you give --hosts, which must then\n"
    "list all hosts. Members and clients notice new files without a restart.\n";
inline constexpr std::array<Flag, 1> kAuthEnableFlags = {
    {{"yes", 'y', FlagKind::kSwitch, "false", "do not ask, even if it locks you out"}}};
inline constexpr std::string_view kAuthEnableDetails =
    "The user root must exist. A client certificate then stands for the user with its common "
    "name.\n"
    "If your own user is missing or lacks the role root, keelctl warns, and asks at a terminal.\n";
inline constexpr std::array<Flag, 3> kUserAddFlags = {{
    {"interactive", 0, FlagKind::kSwitch, "true",
     "ask for the password on the terminal; with =false, read it from standard input"},
    {"new-user-password", 0, FlagKind::kText, "", "the password, for use in scripts"},
    {"no-password", 0, FlagKind::kSwitch, "false", "the user needs no password"},
}};
inline constexpr std::array<Flag, 1> kUserGetFlags = {
    {{"detail", 0, FlagKind::kSwitch, "false", "also show the permissions of each role"}}};
inline constexpr std::array<Flag, 1> kUserPasswordFlags = {
    {{"interactive", 0, FlagKind::kSwitch, "true",
      "ask for the password on the terminal; with =false, read it from standard input"}}};
inline constexpr std::array<Flag, 2> kPermissionFlags = {{
    {"prefix", 0, FlagKind::kSwitch, "false",
     "the permission applies to all keys that begin with the key"},
    {"from-key", 0, FlagKind::kSwitch, "false",
     "the permission applies to the key and all greater keys"},
}};

}  // namespace keel::ctl
