// The flags and help texts of `rollout`, for the table of commands.
#pragma once

#include <array>
#include <string_view>

#include "tools/keelctl/cli/config_flags.h"

namespace keel::ctl {

inline constexpr Flag kRolloutPrefixFlag = {"prefix", 0, FlagKind::kText, "",
                                            "the prefix of the config, such as shop/"};
inline constexpr Flag kPercentFlag = {"percent", 0, FlagKind::kInteger, "",
                                      "choose this share of the instances, from 1 to 100"};
inline constexpr Flag kChosenLabelFlag = {
    "label", 0, FlagKind::kText, "",
    "choose the instances with this label, such as zone=a or instance=web-1; may be repeated"};
inline constexpr Flag kRolloutWaitFlag = {
    "wait", 0, FlagKind::kSwitch, "false",
    "wait until the chosen instances run the candidate; abort if one rejects it"};
inline constexpr Flag kRolloutTimeoutFlag = {"timeout", 0, FlagKind::kDuration, "1m",
                                             "with --wait, also abort after this time"};
inline constexpr Flag kRolloutSoakFlag = {
    "soak", 0, FlagKind::kDuration, "15s",
    "with --wait, watch the instances for this long; a crash shows after 10s"};
inline constexpr Flag kDespiteRejectionFlag = {
    "force", 0, FlagKind::kSwitch, "false",
    "go on although instances have rejected the candidate, have stopped, or do not run it yet"};

inline constexpr std::array<Flag, 1> kRolloutPrefixFlags = {kRolloutPrefixFlag};
inline constexpr std::array<Flag, 2> kRolloutAbortFlags = {
    {kRolloutPrefixFlag,
     {"note", 'm', FlagKind::kText, "",
      "the reason, which the history of __keel/releases/ shows"}}};
inline constexpr std::array<Flag, 3> kRolloutPromoteFlags = {kRolloutPrefixFlag,
                                                             kDespiteRejectionFlag, kNoteFlag};
inline constexpr std::array<Flag, 7> kRolloutWidenFlags = {
    kRolloutPrefixFlag,  kPercentFlag,     kChosenLabelFlag,     kRolloutWaitFlag,
    kRolloutTimeoutFlag, kRolloutSoakFlag, kDespiteRejectionFlag};
inline constexpr std::array<Flag, 12> kRolloutStartFlags = {{
    kRolloutPrefixFlag,
    kConfigFileFlag,
    kPercentFlag,
    kChosenLabelFlag,
    kRolloutWaitFlag,
    kRolloutTimeoutFlag,
    kRolloutSoakFlag,
    kNoteFlag,
    {"dry-run", 0, FlagKind::kSwitch, "false", "show and check the candidate, but write nothing"},
    kConfigPruneFlag,
    kConfigFormatFlag,
    kConfigDepthFlag,
}};

inline constexpr std::string_view kRolloutStartDetails =
    "The candidate is the config as `keelctl apply` would leave it. An instance is chosen if it\n"
    "fits --percent and every --label; the same flags always choose the same instances. Other\n"
    "clients see the candidate only after `rollout promote`.\n"
    "\n"
    "Example:\n"
    "  keelctl rollout start -f shop.yaml --prefix shop/ --percent 10 --wait -m 'raise the limit'\n"
    "  keelctl rollout widen --prefix shop/ --percent 50 --wait\n"
    "  keelctl rollout promote --prefix shop/\n";

}  // namespace keel::ctl
