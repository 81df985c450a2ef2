// A parsed scenario file: comments, commands, and the expected trace of each command.
//
//   # A comment, at the beginning of a line.
//   command at the beginning of a line
//     two spaces before each line of the trace that the command must produce
//
// Parsing does not check the commands. Rendering keeps comments and empty lines. Plain data.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace keel::raft {

struct ScriptLine {
  size_t number = 0;
  std::string text;  // the line as it is in the file
  bool is_command = false;
  std::vector<std::string> trace;  // the lines below a command, without the two spaces
};

struct Script {
  std::vector<ScriptLine> lines;

  [[nodiscard]] static Script Parse(std::string_view text);
  [[nodiscard]] std::string Render() const;
  // Returns the first comment line without its `# `.
  [[nodiscard]] std::string Title() const;
};

}  // namespace keel::raft
