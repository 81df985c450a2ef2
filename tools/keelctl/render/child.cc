#include "tools/keelctl/render/child.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <thread>
#include <utility>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::pair<std::string_view, int> kPassedSignals[] = {
    {"HUP", SIGHUP},   {"INT", SIGINT},   {"QUIT", SIGQUIT},  {"TERM", SIGTERM},
    {"USR1", SIGUSR1}, {"USR2", SIGUSR2}, {"WINCH", SIGWINCH}};
constexpr std::chrono::milliseconds kChildPollInterval(10);

std::atomic<pid_t> child_pid = 0;  // 0: no program runs
struct sigaction earlier_actions[NSIG];

// The handler sends the signal itself, because the main thread may be waiting for the cluster.
void PassSignalOn(int number) {
  const int error = errno;
  const bool ends = number == SIGINT || number == SIGTERM;
  const pid_t pid = child_pid;
  if (pid != 0) kill(ends ? -pid : pid, number);
  // This records that keelctl should stop.
  if (ends || (pid == 0 && number == SIGQUIT)) earlier_actions[SIGTERM].sa_handler(number);
  errno = error;
}

bool IsProgram(const std::string& word) {
  if (word.find('/') != std::string::npos) return access(word.c_str(), X_OK) == 0;
  const char* const path = std::getenv("PATH");
  return std::ranges::any_of(
      Split(path == nullptr ? "" : path, ':'), [&](const std::string& folder) {
        return !word.empty() && access((folder + "/" + word).c_str(), X_OK) == 0;
      });
}

bool HasSeveralCommands(std::string_view command) {
  char quote = 0;
  for (size_t i = 0; i < command.size(); ++i) {
    const char c = command[i];
    const bool is_redirection = c == '&' && i > 0 && command[i - 1] == '>';
    if (c == '\\' && quote != '\'') {
      ++i;
    } else if (quote != 0) {
      if (c == quote) quote = 0;
    } else if (c == '\'' || c == '"') {
      quote = c;
    } else if (std::string_view(";&|\n").find(c) != std::string::npos && !is_redirection) {
      return true;
    }
  }
  return false;
}

}  // namespace

Result<int> ParseSignal(const std::string& name) {
  for (const auto& [known, number] : kPassedSignals) {
    if (name == known || name == "SIG" + std::string(known)) return number;
  }
  return InvalidArgument("invalid signal " + Quote(name) +
                         ": want HUP, INT, QUIT, TERM, USR1, USR2 or WINCH");
}

std::vector<std::string> ShellWords(const std::string& command) {
  const bool is_one_program =
      !HasSeveralCommands(command) && IsProgram(command.substr(0, command.find_first_of(" \t")));
  return {"/bin/sh", "-c", (is_one_program ? "exec " : "") + command};
}

Child::Child(Options options) : options_(std::move(options)) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  struct sigaction action {};
  action.sa_handler = PassSignalOn;
  action.sa_flags = SA_RESTART;
  for (const auto& [name, number] : kPassedSignals)
    sigaction(number, nullptr, &earlier_actions[number]);
  for (const auto& [name, number] : kPassedSignals) sigaction(number, &action, nullptr);
}

Child::~Child() {
  Stop();
  prctl(PR_SET_CHILD_SUBREAPER, 0);
  for (const auto& [name, number] : kPassedSignals)
    sigaction(number, &earlier_actions[number], nullptr);
}

Status Child::Start(const std::vector<std::string>& variables) {
  KEEL_ASSIGN_OR_RETURN(child_pid, StartProgram(options_.words, variables, ProgramSession::kOwn));
  // The signal came too early for the handler to pass it on.
  if (interrupt::StopRequested()) kill(-child_pid, SIGTERM);
  return {};
}

void Child::Stop() {
  const pid_t group = child_pid;
  if (group == 0) return;
  kill(-group, SIGTERM);
  const auto deadline = std::chrono::steady_clock::now() + options_.kill_timeout;
  // A shell ends at once, while the program that it has started may still hold its ports.
  while (kill(-group, 0) == 0 && std::chrono::steady_clock::now() < deadline) {
    while (waitpid(-group, nullptr, WNOHANG) > 0) continue;
    std::this_thread::sleep_for(kChildPollInterval);
  }
  kill(-group, SIGKILL);
  while (waitpid(-group, nullptr, 0) > 0) continue;
  child_pid = 0;
}

void Child::Signal(int number) const {
  if (is_started()) kill(child_pid, number);
}

bool Child::is_started() const { return child_pid != 0; }

std::optional<int> Child::Poll() {
  int status = 0;
  // As a subreaper, this process must also collect the orphans of the program.
  for (pid_t ended = 0; is_started() && (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
    if (ended == child_pid) return ExitCodeOfStatus(status);
  }
  return std::nullopt;
}

}  // namespace keel::ctl
