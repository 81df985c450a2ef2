#include "tools/flags/flags.h"

#include <gflags/gflags.h>

#include <algorithm>
#include <utility>

#include "base/text.h"

namespace keel::flags {

namespace {

constexpr size_t kDescriptionColumn = 25;
constexpr size_t kHelpColumns = 100;

// Breaks the description into lines that begin at its column.
std::string HelpRow(const std::string& usage, std::string_view description) {
  std::string text;
  std::string line = "  " + usage;
  if (line.size() >= kDescriptionColumn) text += std::exchange(line, "") + '\n';
  for (const std::string& word : Split(description, ' ')) {
    if (line.size() + 1 + word.size() > kHelpColumns) text += std::exchange(line, "") + '\n';
    line.resize(std::max(line.size() + 1, kDescriptionColumn), ' ');
    line += word;
  }
  return text + line + '\n';
}

}  // namespace

Result<CommandLine> Parse(std::string_view file, int argc, const char* const* argv) {
  CommandLine line;
  for (int at = 1; at < argc; ++at) {
    const std::string argument = argv[at];
    if (argument == "--help" || argument == "-h") return CommandLine{.wants_help = true};
    if (argument == "--") {
      line.words.insert(line.words.end(), argv + at + 1, argv + argc);
      break;
    }
    if (argument.size() < 2 || !argument.starts_with('-')) {
      line.words.push_back(argument);
      continue;
    }
    const size_t equals = argument.find('=');
    const std::string given = argument.substr(0, equals);
    const std::string name = given.substr(given.starts_with("--") ? 2 : 1);
    gflags::CommandLineFlagInfo flag;
    if (!gflags::GetCommandLineFlagInfo(name.c_str(), &flag) || flag.filename != file) {
      return InvalidArgument("unknown flag " + given + "; see --help");
    }
    const bool is_switch = flag.type == "bool";
    std::string value = "true";
    if (equals != std::string::npos) {
      value = argument.substr(equals + 1);
    } else if (!is_switch) {
      if (++at == argc) return InvalidArgument(given + " needs a value");
      value = argv[at];
    }
    if (gflags::SetCommandLineOption(name.c_str(), value.c_str()).empty()) {
      return InvalidArgument(given + " must be " +
                             (is_switch ? "true or false" : "a whole number") + ", not '" + value +
                             "'");
    }
  }
  return line;
}

bool IsGiven(const char* name) { return !gflags::GetCommandLineFlagInfoOrDie(name).is_default; }

std::string Describe(std::string_view file) {
  std::vector<gflags::CommandLineFlagInfo> all;
  gflags::GetAllFlags(&all);
  std::string text;
  for (const gflags::CommandLineFlagInfo& flag : all) {
    if (flag.filename != file) continue;
    std::string usage = "--" + flag.name;
    std::replace(usage.begin(), usage.end(), '_', '-');
    std::string description = flag.description;
    if (flag.type != "bool") {
      const size_t colon = description.find(": ");
      usage += ' ' + description.substr(0, colon);
      description.erase(0, colon + 2);
    }
    const std::string& usual = flag.default_value;
    if (!usual.empty() && usual != "0" && usual != "false") description += " (" + usual + ")";
    text += HelpRow(usage, description);
  }
  return text;
}

}  // namespace keel::flags
