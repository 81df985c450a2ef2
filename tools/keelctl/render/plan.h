// The command line of `render`, checked and with its templates parsed. A plain value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "keel/releases.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/render/template.h"

namespace keel::ctl {

struct RenderTarget {
  std::string source;
  std::string destination;
  templates::Template parsed;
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
  client::Instance instance;
};

// The texts of all templates, and the variables of the program.
struct RenderOutput {
  std::vector<std::string> texts;      // one for each target
  std::vector<std::string> variables;  // NAME=VALUE
};

// Returns INVALID_ARGUMENT for a mistake of the user.
[[nodiscard]] Result<RenderPlan> ReadRenderPlan(const CommandContext& context);
[[nodiscard]] Result<RenderOutput> RenderAll(const RenderPlan& plan,
                                             const templates::Source& source);

}  // namespace keel::ctl
