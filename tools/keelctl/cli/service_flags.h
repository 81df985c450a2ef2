// The flags and help texts of `services`, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/flags.h"

namespace keel::ctl {

inline constexpr std::string_view kServicesDetails =
    "Without a name, it lists all services and counts their instances.\n"
    "`keelctl services register` adds an instance.\n";

inline constexpr std::array<Flag, 2> kServicesRegisterFlags = {{
    {"weight", 0, FlagKind::kInteger, "1",
     "the instance's share of the requests, up to 10000; with 0 it gets none"},
    {"label", 0, FlagKind::kText, "", "a label such as zone=a; may be repeated"},
}};
inline constexpr std::string_view kServicesRegisterDetails =
    "Run it beside a program that has no library. After an outage or a lost lease it registers\n"
    "again. The instance leaves the list at once after INT or TERM, and ten seconds after keelctl\n"
    "was killed. keelctl does not check whether the program answers.\n"
    "\n"
    "Example:\n"
    "  keelctl services register orders 10.0.0.7:8080 --weight 3 --label zone=a\n";

}  // namespace keel::ctl
