#include "tools/keelctl/text/shell_command.h"

#include <algorithm>
#include <cctype>
#include <string_view>
#include <utility>

#include "base/text.h"

namespace keel::ctl {
namespace {

// The shell runs these itself, and `exec` might not find them.
constexpr std::string_view kShellBuiltins[] = {
    "!",      ".",    ":",      "[",     "[[",   "alias", "cd",     "command", "echo",  "eval",
    "exec",   "exit", "export", "false", "hash", "kill",  "printf", "pwd",     "read",  "set",
    "source", "test", "time",   "trap",  "true", "type",  "ulimit", "umask",   "unset", "wait"};

// Returns the length of the word at the start of `text`, with its quotes and substitutions.
size_t ShellWordLength(std::string_view text) {
  std::string closers;  // of the open quotes and brackets; the innermost is the last
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const char before = i == 0 ? '\0' : text[i - 1];
    const char closer = closers.empty() ? '\0' : closers.back();
    if (closer != '\0' && c == closer) {
      closers.pop_back();
    } else if (closer == '\'') {
      continue;
    } else if (c == '\\') {
      ++i;
    } else if (c == '"' || c == '`' || (c == '\'' && closer != '"')) {
      closers += c;
    } else if (c == '(' && (before == '$' || closer != '"')) {
      closers += ')';
    } else if (c == '{' && before == '$') {
      closers += '}';
    } else if (closer == '\0' && std::string_view(" \t;&|\n").find(c) != std::string_view::npos) {
      const bool is_redirection = (c == '&' || c == '|') && (before == '>' || before == '<');
      if (!is_redirection) return i;
    }
  }
  return text.size();
}

// Returns the words of a single command, or none if there are several commands.
std::vector<std::string_view> SplitSingleCommand(std::string_view text) {
  std::vector<std::string_view> words;
  while (!text.empty()) {
    if (text.starts_with("\\\n")) {
      text.remove_prefix(2);
    } else if (text.front() == ' ' || text.front() == '\t') {
      text.remove_prefix(1);
    } else {
      words.push_back(text.substr(0, ShellWordLength(text)));
      if (words.back().empty()) return {};
      text.remove_prefix(words.back().size());
    }
  }
  return words;
}

bool IsShellAssignment(std::string_view word) {
  const size_t equals = word.find('=');
  return equals != std::string_view::npos &&
         std::ranges::all_of(word.substr(0, equals),
                             [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; });
}

}  // namespace

std::vector<std::string> ShellWords(std::string command) {
  const std::vector<std::string_view> words = SplitSingleCommand(Trim(command));
  const auto program = std::ranges::find_if_not(words, IsShellAssignment);
  if (program != words.end() && !program->starts_with('(') &&
      std::ranges::count(kShellBuiltins, *program) == 0) {
    command.insert(static_cast<size_t>(program->data() - command.data()), "exec ");
  }
  return {"/bin/sh", "-c", std::move(command)};
}

std::string InQuotes(std::string_view text) {
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

std::string ShellQuote(const std::string& text) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("@%+=:,./_-").find(static_cast<char>(c)) != std::string_view::npos;
  };
  return !text.empty() && std::ranges::all_of(text, is_plain) ? text : InQuotes(text);
}

}  // namespace keel::ctl
