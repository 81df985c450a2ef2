// The command line of `render`, checked, and the output that it asks for. Both are plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "keel/releases.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/render/inputs.h"
#include "tools/keelctl/render/service_format.h"

namespace keel::ctl {

// One file. It has the value of a key, or if there is a format, the instances of services.
struct RenderTarget {
  std::string source;  // the key, or the names of the services with commas between them
  std::string destination;
  std::optional<ServiceFormat> format;
};

struct RenderPlan {
  std::vector<RenderTarget> targets;
  std::vector<std::string> program;
  std::optional<int> signal;
  std::optional<uint32_t> mode;
  // The prefixes of --env.
  std::vector<std::string> variable_prefixes;
  // The config whose releases this instance follows; empty without --prefix.
  std::string prefix;
  keel::Instance instance;
};

// The texts of all files, and the variables of the program.
struct RenderOutput {
  std::vector<std::string> texts;      // one for each target
  std::vector<std::string> variables;  // NAME=VALUE
  std::set<std::string> warnings;      // one for each instance with a bad address
};

// Returns INVALID_ARGUMENT for a mistake of the user.
[[nodiscard]] Result<RenderPlan> ReadRenderPlan(const CommandContext& context);
[[nodiscard]] Result<RenderOutput> RenderAll(const RenderPlan& plan, RenderInputs* inputs);

}  // namespace keel::ctl
