// shell: a prompt for all commands. On a terminal, libedit provides editing, history and
// completion. From a pipe, the lines are read as they are.
#ifdef KEEL_HAVE_LIBEDIT
#include <editline/readline.h>
#endif
#include <unistd.h>

#include <clocale>
#include <cstdlib>
#include <cstring>
#include <cwchar>

#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// Returns the environment for the commands of the shell, which inherit its global flags.
Environment Inherited(const CommandContext& context) {
  Environment environment;
  for (const std::string_view name :
       {"HOME", "XDG_CONFIG_HOME", "KEELCTL_CONFIG", "EDITOR", "VISUAL", "TMPDIR"}) {
    if (const std::string value = context.Variable(name); !value.empty()) {
      environment[std::string(name)] = value;
    }
  }
  for (const Flag& flag : GlobalFlags()) {
    if (flag.name == "help" || flag.name == "debug") continue;
    std::string name = "KEELCTL_";
    for (const char c : flag.name) {
      name += c == '-' ? '_' : static_cast<char>(c - 'a' + 'A');
    }
    environment[name] = context.flags().Text(flag.name);
  }
  return environment;
}

#ifdef KEEL_HAVE_LIBEDIT

// libedit's callbacks have no parameter for user data, so their data is here while a shell runs.
struct Completion {
  CommandContext* context = nullptr;
  std::vector<std::string> matches;
  size_t next = 0;
};
Completion completion;

std::vector<std::string> KeysFrom(CommandContext& context, const std::string& prefix) {
  constexpr int64_t kKeysMax = 50;
  constexpr uint64_t kWaitTimeoutUs = 500'000;
  pb::RangeRequest request;
  request.set_key(prefix.empty() ? std::string(1, '\0') : prefix);
  request.set_range_end(PrefixEnd(prefix));
  request.set_keys_only(true);
  request.set_serializable(true);
  request.set_limit(kKeysMax);
  request.set_skip_count(true);
  const auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, request,
                                                             {.timeout_us = kWaitTimeoutUs});
  std::vector<std::string> keys;
  for (int i = 0; answer.ok() && i < answer->kvs_size(); ++i) keys.push_back(answer->kvs(i).key());
  return keys;
}

// Returns the completions at the cursor: commands, flags of the command, or keys.
std::vector<std::string> MatchesOf(const std::string& line, const std::string& word) {
  std::vector<std::string> matches;
  const std::string before = line.substr(0, line.size() - word.size());
  for (const Command& command : Commands()) {
    const std::string name(command.name);
    if (name.starts_with(before + word)) {
      const std::string rest = name.substr(before.size());
      matches.push_back(rest.substr(0, rest.find(' ')));
    }
    if (!before.starts_with(name + " ") || !word.starts_with("-")) continue;
    for (const Flag& flag : command.flags) {
      const std::string spelling = "--" + std::string(flag.name);
      if (spelling.starts_with(word)) matches.push_back(spelling);
    }
  }
  if (matches.empty() && !before.empty()) matches = KeysFrom(*completion.context, word);
  return matches;
}

char* NextMatch(const char* /*word*/, int again) {
  if (again == 0) completion.next = 0;
  if (completion.next == completion.matches.size()) return nullptr;
  return strdup(completion.matches[completion.next++].c_str());
}

char** CompleteWord(const char* word, int /*start*/, int end) {
  rl_attempted_completion_over = 1;
  completion.matches = MatchesOf(std::string(rl_line_buffer, static_cast<size_t>(end)), word);
  return rl_completion_matches(word, NextMatch);
}

// libedit itself would miss a Ctrl-C that arrives just before it waits for a key.
int ReadCharacter(FILE* /*input*/) {
  std::mbstate_t state{};
  char byte = 0;
  while (interrupt::ReadInput({&byte, 1}).value_or(0) == 1) {
    wchar_t character = 0;
    const size_t used = std::mbrtowc(&character, &byte, 1, &state);
    if (used <= 1) return character;
    const bool is_invalid = used == static_cast<size_t>(-1);
    if (is_invalid) state = {};
  }
  return EOF;
}

std::string HistoryPath(const CommandContext& context) {
  const std::string home = context.Variable("HOME");
  return home.empty() ? "" : home + "/.keelctl_history";
}

class Prompt {
 public:
  explicit Prompt(CommandContext* context) : history_(HistoryPath(*context)) {
    completion.context = context;
    // In the default locale, libedit drops all characters that are not ASCII.
    (void)std::setlocale(LC_CTYPE, "C.UTF-8");
    rl_readline_name = "keelctl";
    rl_getc_function = ReadCharacter;
    using_history();
    stifle_history(1000);
    if (!history_.empty()) read_history(history_.c_str());
    rl_attempted_completion_function = CompleteWord;
  }
  ~Prompt() {
    if (!history_.empty()) write_history(history_.c_str());
    completion = {};
  }
  Prompt(const Prompt&) = delete;
  Prompt& operator=(const Prompt&) = delete;

  std::optional<std::string> Read() {
    char* line = readline("keel> ");
    if (line == nullptr) return std::nullopt;
    std::string text = line;
    std::free(line);
    if (!Trim(text).empty()) add_history(text.c_str());
    return text;
  }

 private:
  const std::string history_;
};

#endif  // KEEL_HAVE_LIBEDIT

// Runs one line. Returns true if it ends the shell.
bool RunShellLine(const std::string& line, const Environment& environment, Terminal* terminal) {
  const auto words = SplitWords(line);
  if (!words.ok()) {
    terminal->Note("Error: " + std::string(words.status().message()));
    return false;
  }
  if (words->empty() || words->front().starts_with("#")) return false;
  if (words->front() == "exit" || words->front() == "quit") return true;
  if (words->front() == "shell") {
    terminal->Note("Error: the shell is already running");
    return false;
  }
  (void)RunLine(*words, environment, terminal);
  // At a prompt, Ctrl-C ends only the command. A script must not go on without it.
  const bool is_typed = isatty(STDIN_FILENO) == 1;
  if (interrupt::StopRequested() && !(is_typed && interrupt::InterruptedByKey())) return true;
  interrupt::Forget();
  return false;
}

}  // namespace

ExitCode RunShell(CommandContext& context) {
  const Environment environment = Inherited(context);
  Terminal& terminal = context.terminal();
#ifdef KEEL_HAVE_LIBEDIT
  if (isatty(STDIN_FILENO) == 1) {
    Prompt prompt(&context);
    while (true) {
      const auto line = prompt.Read();
      // Ctrl-C clears the line and the shell continues.
      const bool is_cleared = !line && interrupt::InterruptedByKey();
      if (!line && !is_cleared) break;
      interrupt::Forget();
      if (is_cleared) {
        terminal.Out("\n");
      } else if (RunShellLine(*line, environment, &terminal)) {
        break;
      }
    }
    return ExitCode::kSuccess;
  }
#endif
  while (const auto line = terminal.ReadLine(/*take_unended=*/true)) {
    if (interrupt::StopRequested() || RunShellLine(*line, environment, &terminal)) break;
  }
  if (interrupt::StopRequested()) return context.Fail(ExitCode::kInterrupted, "interrupted");
  const Status& input = terminal.input_status();
  return input.ok() ? ExitCode::kSuccess : context.Fail(ExitCode::kIo, input.message());
}

}  // namespace keel::ctl
