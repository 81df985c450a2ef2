// Reads the files that `apply` and `rollout start` get on their command line.
#pragma once

#include "base/document/tree.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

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

// Follows these four flags. The keys have no prefix.
[[nodiscard]] Result<document::Keys> ReadConfigFiles(const CommandContext& context);
// Prints the error, and returns the exit code for wrong contents or for a file that cannot be read.
ExitCode FailToReadFile(const CommandContext& context, const Status& status);

}  // namespace keel::ctl
