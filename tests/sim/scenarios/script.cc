#include "tests/sim/scenarios/script.h"

#include <sstream>

namespace keel::raft {

Script Script::Parse(std::string_view text) {
  Script script;
  std::istringstream stream{std::string(text)};
  size_t number = 0;
  for (std::string line; std::getline(stream, line);) {
    ++number;
    const bool is_trace = line.rfind("  ", 0) == 0;
    if (is_trace && !script.lines.empty() && script.lines.back().is_command) {
      script.lines.back().trace.push_back(line.substr(2));
      continue;
    }
    const bool is_command = !line.empty() && line[0] != '#';
    script.lines.push_back({.number = number, .text = line, .is_command = is_command});
  }
  return script;
}

std::string Script::Render() const {
  std::string text;
  for (const ScriptLine& line : lines) {
    text += line.text + '\n';
    for (const std::string& reported : line.trace) text += "  " + reported + '\n';
  }
  return text;
}

std::string Script::Title() const {
  for (const ScriptLine& line : lines) {
    if (line.text.rfind("# ", 0) == 0) return line.text.substr(2);
  }
  return "";
}

}  // namespace keel::raft
