#include "tools/keelctl/calls/program.h"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>

namespace keel::ctl {

Result<pid_t> StartProgram(const std::vector<std::string>& words,
                           const std::vector<std::string>& variables, ProgramSession session) {
  std::vector<std::string> copies = words;
  std::vector<char*> arguments;
  arguments.reserve(copies.size() + 1);
  for (std::string& word : copies) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  std::vector<std::string> named = variables;
  std::vector<char*> environment;
  environment.reserve(named.size() + 64);
  for (std::string& variable : named) environment.push_back(variable.data());
  // If a name occurred twice, programs would differ in which value they take.
  for (char** each = environ; *each != nullptr; ++each) {
    const std::string_view name(*each, std::string_view(*each).find('=') + 1);
    const auto replaces = [&](const std::string& variable) { return variable.starts_with(name); };
    if (std::none_of(named.begin(), named.end(), replaces)) environment.push_back(*each);
  }
  environment.push_back(nullptr);

  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t defaults;
  sigemptyset(&defaults);
  sigaddset(&defaults, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &defaults);
  posix_spawnattr_setflags(&attributes, session == ProgramSession::kOwn
                                            ? POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSID
                                            : POSIX_SPAWN_SETSIGDEF);
  pid_t child = 0;
  const int error = posix_spawnp(&child, arguments[0], nullptr, &attributes, arguments.data(),
                                 environment.data());
  posix_spawnattr_destroy(&attributes);
  if (error != 0) return ErrnoStatus(error, words[0]);
  return child;
}

Result<int> RunProgram(const std::vector<std::string>& words,
                       const std::vector<std::string>& variables) {
  KEEL_ASSIGN_OR_RETURN(const pid_t child, StartProgram(words, variables, ProgramSession::kShared));
  int status = 0;
  while (waitpid(child, &status, 0) < 0) {
    if (errno != EINTR) return ErrnoStatus(errno, words[0]);
  }
  return ExitCodeOfStatus(status);
}

int ExitCodeOfStatus(int status) {
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

}  // namespace keel::ctl
