#include "tools/flags/flags.h"

#include <gflags/gflags.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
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

const OnMistake* while_parsing = nullptr;

// gflags exits with 1 after a mistake, but for these tools 1 is a verdict.
void ExitIfParsing() {
  if (while_parsing == nullptr) return;
  std::fprintf(stderr, "%s\n", while_parsing->advice);
  std::_Exit(while_parsing->exit_code);
}

}  // namespace

CommandLine Parse(std::string_view file, int argc, const char* const* argv,
                  const OnMistake& on_mistake) {
  // gflags would put the words after "--" before the others.
  const auto* const dashes = std::find(argv, argv + argc, std::string_view("--"));
  const auto is_help = [](std::string_view word) { return word == "--help" || word == "-h"; };
  if (std::any_of(argv, dashes, is_help)) return {.wants_help = true};
  std::vector<const char*> arguments(argv, dashes);
  int count = static_cast<int>(arguments.size());
  char** rest = const_cast<char**>(arguments.data());  // gflags changes only their order
  std::atexit(ExitIfParsing);
  while_parsing = &on_mistake;
  gflags::ParseCommandLineNonHelpFlags(&count, &rest, /*remove_flags=*/true);
  std::vector<gflags::CommandLineFlagInfo> all;
  gflags::GetAllFlags(&all);
  for (const gflags::CommandLineFlagInfo& flag : all) {
    if (flag.is_default || flag.filename == file) continue;
    std::fprintf(stderr, "ERROR: unknown command line flag '%s'\n", flag.name.c_str());
    ExitIfParsing();
  }
  while_parsing = nullptr;
  CommandLine line{.words = {rest + 1, rest + count}};
  if (dashes != argv + argc) line.words.insert(line.words.end(), dashes + 1, argv + argc);
  return line;
}

bool IsGiven(const char* name) { return !gflags::GetCommandLineFlagInfoOrDie(name).is_default; }

std::string Describe(std::string_view file) {
  std::vector<gflags::CommandLineFlagInfo> all;
  gflags::GetAllFlags(&all);
  std::string text;
  for (const gflags::CommandLineFlagInfo& flag : all) {
    if (flag.filename != file || flag.description.empty()) continue;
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
