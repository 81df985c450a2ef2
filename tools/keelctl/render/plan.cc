#include "tools/keelctl/render/plan.h"

#include <algorithm>
#include <cctype>
#include <map>
#include <utility>

#include "base/text.h"
#include "client/cpp/live/release_client.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/render/supervisor.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// Linux starts no program with a longer variable.
constexpr size_t kVariableBytesMax = (size_t{128} << 10) - 1;

// Splits at the last colon, because keys have colons more often than files do.
Result<RenderTarget> ReadRenderTarget(const std::string& word) {
  const size_t colon = word.rfind(':');
  if (colon == std::string::npos || colon == 0 || colon + 1 == word.size()) {
    return InvalidArgument("invalid argument " + Quote(word) +
                           ": want KEY:FILE or --service NAME:FILE; the file - is standard output");
  }
  return RenderTarget{.source = word.substr(0, colon), .destination = word.substr(colon + 1)};
}

Status ReadServiceTargets(const FlagValues& flags, RenderPlan* plan) {
  const std::vector<std::string>& services = flags.All("service");
  const std::vector<std::string>& formats = flags.All("format");
  if (!formats.empty() && formats.size() != services.size())
    return InvalidArgument("give one --format for each --service, in the same order");
  for (size_t i = 0; i < services.size(); ++i) {
    KEEL_ASSIGN_OR_RETURN(RenderTarget target, ReadRenderTarget(services[i]));
    for (const std::string& name : Split(target.source, ','))
      KEEL_RETURN_IF_ERROR(keel::CheckServiceName(name));
    KEEL_ASSIGN_OR_RETURN(
        target.format, ServiceFormat::Parse(formats.empty() ? flags.Text("format") : formats[i]));
    plan->targets.push_back(std::move(target));
  }
  return {};
}

Status ReadRenderInstance(const FlagValues& flags, RenderPlan* plan) {
  if (!flags.IsSet("prefix")) {
    if (!flags.IsSet("instance") && !flags.IsSet("label")) return {};
    return InvalidArgument("--instance and --label are for releases: add --prefix PREFIX");
  }
  plan->prefix = AsDirectory(flags.Text("prefix"));
  KEEL_RETURN_IF_ERROR(keel::CheckConfigPrefix(plan->prefix));
  keel::Instance instance{.name = flags.Text("instance")};
  for (const std::string& label : flags.All("label")) {
    KEEL_RETURN_IF_ERROR(keel::AddLabels(label, &instance.labels));
  }
  KEEL_ASSIGN_OR_RETURN(plan->instance, keel::CompleteInstance(std::move(instance)));
  return {};
}

// Returns NAME=VALUE for each key: db/host becomes DB_HOST. A later prefix overrides an earlier
// one.
Result<std::vector<std::string>> ReadVariables(const std::vector<std::string>& prefixes,
                                               RenderInputs* inputs) {
  std::map<std::string, std::string> values;
  for (const std::string& prefix : prefixes) {
    KEEL_ASSIGN_OR_RETURN(const keel::ConfigValues keys, inputs->List(AsDirectory(prefix)));
    std::map<std::string, std::string> key_by_name;
    for (const auto& [rest, value] : keys) {
      const std::string key = Quote(AsDirectory(prefix) + rest);
      std::string name;
      for (const unsigned char c : rest)
        name += std::isalnum(c) != 0 ? static_cast<char>(std::toupper(c)) : '_';
      if (const auto [first, is_new] = key_by_name.emplace(name, key); !is_new) {
        return InvalidArgument(first->second + " and " + key + " are both " + name +
                               ": rename one");
      }
      if (value.find('\0') != std::string::npos ||
          name.size() + value.size() >= kVariableBytesMax) {
        return InvalidArgument(key + " has a zero byte or more than 128 KiB: use a file for it");
      }
      if (!name.empty()) values[name] = value;
    }
  }
  std::vector<std::string> variables;
  variables.reserve(values.size());
  for (const auto& [name, value] : values) variables.push_back(name + "=" + value);
  return variables;
}

Result<std::string> RenderFile(const RenderTarget& target, RenderInputs* inputs,
                               std::set<std::string>* warnings) {
  if (!target.format.has_value()) {
    KEEL_ASSIGN_OR_RETURN(std::optional<std::string> value, inputs->Get(target.source));
    if (!value.has_value()) return NotFound("the key " + Quote(target.source) + " does not exist");
    return *std::move(value);
  }
  std::string text;
  for (const std::string& name : Split(target.source, ',')) {
    KEEL_ASSIGN_OR_RETURN(auto instances, inputs->ListInstances(name));
    text += target.format->Format(name, std::move(instances), warnings);
  }
  return text;
}

}  // namespace

Result<RenderPlan> ReadRenderPlan(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  const auto dashes =
      context.words().begin() + static_cast<std::ptrdiff_t>(context.arguments().before_dashes);
  RenderPlan plan{.program = {dashes, context.words().end()},
                  .variable_prefixes = flags.All("env")};
  KEEL_RETURN_IF_ERROR(ReadRenderInstance(flags, &plan));
  if (flags.IsSet("exec")) {
    if (!plan.program.empty())
      return InvalidArgument("give the program by --exec or after --, not both");
    plan.program = ShellWords(flags.Text("exec"));
  }
  if (plan.program.empty() && (flags.IsSet("env") || flags.IsSet("signal"))) {
    return InvalidArgument("--env and --signal need a program: add --exec COMMAND");
  }
  if (flags.IsSet("signal")) {
    KEEL_ASSIGN_OR_RETURN(plan.signal, ParseSignal(flags.Text("signal")));
  }
  if (flags.IsSet("mode")) {
    const uint64_t mode = ParseUint(flags.Text("mode"), 8).value_or(UINT64_MAX);
    if (mode > 0777)
      return InvalidArgument("invalid --mode " + Quote(flags.Text("mode")) + ": want 0 to 0777");
    plan.mode = static_cast<uint32_t>(mode);
  }
  for (auto word = context.words().begin(); word != dashes; ++word) {
    KEEL_ASSIGN_OR_RETURN(RenderTarget target, ReadRenderTarget(*word));
    plan.targets.push_back(std::move(target));
  }
  KEEL_RETURN_IF_ERROR(ReadServiceTargets(flags, &plan));
  if (plan.targets.empty() && !flags.IsSet("env")) {
    return InvalidArgument("render needs KEY:FILE, --service or --env; try: keelctl render --help");
  }
  for (const RenderTarget& target : plan.targets) {
    if (std::ranges::count(plan.targets, target.destination, &RenderTarget::destination) > 1)
      return InvalidArgument("the file " + target.destination + " is named twice");
  }
  return plan;
}

Result<RenderOutput> RenderAll(const RenderPlan& plan, RenderInputs* inputs) {
  RenderOutput output;
  for (const RenderTarget& target : plan.targets) {
    KEEL_ASSIGN_OR_RETURN(std::string text, RenderFile(target, inputs, &output.warnings));
    output.texts.push_back(std::move(text));
  }
  KEEL_ASSIGN_OR_RETURN(output.variables, ReadVariables(plan.variable_prefixes, inputs));
  return output;
}

}  // namespace keel::ctl
