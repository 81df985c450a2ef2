#include "tools/keelctl/render/plan.h"

#include <algorithm>
#include <cctype>
#include <map>
#include <utility>

#include "base/fs/read_file.h"
#include "client/cpp/live/release_client.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/render/supervisor.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// Linux starts no program with a longer variable.
constexpr size_t kVariableBytesMax = (size_t{128} << 10) - 1;

Result<RenderTarget> ReadRenderTarget(const std::string& word) {
  RenderTarget target{.source = word.substr(0, word.find(':'))};
  KEEL_ASSIGN_OR_RETURN(const std::string text, ReadFile(target.source));
  if (target.source != word) {
    target.destination = word.substr(target.source.size() + 1);
  } else if (word.ends_with(".tmpl") || word.ends_with(".tpl") || word.ends_with(".ctmpl")) {
    target.destination = word.substr(0, word.rfind('.'));
  }
  if (target.destination.empty() || target.destination == target.source) {
    return InvalidArgument(target.source + " needs a destination: write " + target.source +
                           ":FILE, or " + target.source + ":- for standard output");
  }
  Result<templates::Template> parsed = templates::Template::Parse(text);
  if (!parsed.ok()) return parsed.status().WithContext(target.source);
  target.parsed = *std::move(parsed);
  return target;
}

Status ReadRenderInstance(const FlagValues& flags, RenderPlan* plan) {
  if (!flags.IsSet("prefix")) {
    if (!flags.IsSet("instance") && !flags.IsSet("label")) return {};
    return InvalidArgument("--instance and --label are for releases: add --prefix PREFIX");
  }
  plan->prefix = AsDirectory(flags.Text("prefix"));
  KEEL_RETURN_IF_ERROR(client::CheckConfigPrefix(plan->prefix));
  client::Instance instance{.name = flags.Text("instance")};
  for (const std::string& label : flags.All("label")) {
    KEEL_RETURN_IF_ERROR(client::AddLabels(label, &instance.labels));
  }
  KEEL_ASSIGN_OR_RETURN(plan->instance, client::CompleteInstance(std::move(instance)));
  return {};
}

// Returns NAME=VALUE for each key: db/host becomes DB_HOST. A later prefix overrides an earlier
// one.
Result<std::vector<std::string>> ReadVariables(const std::vector<std::string>& prefixes,
                                               const templates::Source& source) {
  std::map<std::string, std::string> values;
  for (const std::string& prefix : prefixes) {
    KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, source.list(AsDirectory(prefix)));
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
  if (dashes == context.words().begin() && !flags.IsSet("env")) {
    return InvalidArgument("render needs a template or --env; try: keelctl render --help");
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
    const auto is_same = [&](const RenderTarget& other) {
      return other.destination == target.destination;
    };
    if (std::ranges::any_of(plan.targets, is_same)) {
      return InvalidArgument("two templates have the destination " + target.destination);
    }
    plan.targets.push_back(std::move(target));
  }
  return plan;
}

Result<RenderOutput> RenderAll(const RenderPlan& plan, const templates::Source& source) {
  RenderOutput output;
  for (const RenderTarget& target : plan.targets) {
    Result<std::string> text = target.parsed.Render(source);
    if (!text.ok()) return text.status().WithContext(target.source);
    output.texts.push_back(*std::move(text));
  }
  KEEL_ASSIGN_OR_RETURN(output.variables, ReadVariables(plan.variable_prefixes, source));
  return output;
}

}  // namespace keel::ctl
