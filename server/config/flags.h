// The flags of keeld, which gflags holds: definitions, defaults, validators and current values.
//
// One thread at a time: the main thread at the start, and later that of the StartMonitor.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/config/config.h"

namespace keel::server {

using Environment = std::map<std::string, std::string>;  // maps variable names to values

// Sets the flags from the command line (without the program's name), then those that are left from
// the environment, where KEEL_NAME and ETCD_NAME stand for --name; or all of them from the file
// that --config-file names. NOT_FOUND for an unknown flag, INVALID_ARGUMENT for other errors; the
// message names the flag and says what to do.
[[nodiscard]] Result<Config> ParseFlags(const std::vector<std::string>& arguments,
                                        const Environment& environment);

// Builds the configuration from the current values of the flags; ParseFlags calls it. Returns
// INVALID_ARGUMENT if the flags conflict.
[[nodiscard]] Result<Config> MakeConfig();

// Fills the TLS options of `config` from the flags. MakeConfig calls it.
[[nodiscard]] Status SetTls(Config* config);

// Fills `config->setting_flags`. MakeConfig calls it after it has filled their fields.
[[nodiscard]] Status SetSettingFlags(Config* config);

// Fills the options of --restore-from in `config`. MakeConfig calls it.
[[nodiscard]] Status SetRestore(Config* config);

// Fills the tracing options of `config` from the flags. MakeConfig calls it.
[[nodiscard]] Status SetTracing(Config* config);

}  // namespace keel::server
