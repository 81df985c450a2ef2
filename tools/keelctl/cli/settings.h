// The global flags, which every command accepts, and the sources of their values.
//
// A value comes from the first of these that sets it: the command line; KEELCTL_NAME in the
// environment; ETCDCTL_NAME; the selected profile in the configuration file; the default. --profile
// or KEELCTL_PROFILE selects the profile; otherwise `default` is used if it exists. The file is
// $KEELCTL_CONFIG, or keel/keelctl.conf in $XDG_CONFIG_HOME or ~/.config:
//
//   [production]
//   endpoints = 10.0.0.1:2379,10.0.0.2:2379
//   user = root
//
// The functions are pure; the caller reads the file.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/cli/flags.h"
#include "tools/keelctl/output/printer.h"

namespace keel::ctl {

[[nodiscard]] std::span<const Flag> GlobalFlags();

using Environment = std::map<std::string, std::string, std::less<>>;
// The settings of each profile, by name.
using Profiles = std::map<std::string, std::map<std::string, std::string>, std::less<>>;

// Returns INVALID_ARGUMENT with the line number if a line is not [name], name = value or a comment.
[[nodiscard]] Result<Profiles> ParseProfiles(std::string_view text);
// Returns the path of the configuration file; empty if there is no home directory.
[[nodiscard]] std::string ProfilePath(const Environment& environment);

// Each sets the global flags that are not set yet.
Status FillFromEnvironment(const Environment& environment, FlagValues* values);
Status FillFromProfile(const Profiles& profiles, FlagValues* values);

// The checked values. SettingsOf() returns UNIMPLEMENTED for an unknown output format.
struct Settings {
  CallsOptions calls;
  Style style;
  bool debug = false;
};
[[nodiscard]] Result<Settings> SettingsOf(const FlagValues& values);

}  // namespace keel::ctl
