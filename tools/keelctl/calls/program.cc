#include "tools/keelctl/calls/program.h"

#include <sys/wait.h>

#include <cerrno>

#include "base/process/spawn.h"

namespace keel::ctl {

Result<int> RunProgram(const std::vector<std::string>& words,
                       const std::vector<std::string>& variables) {
  KEEL_ASSIGN_OR_RETURN(const pid_t child, Spawn({.arguments = words, .environment = variables}));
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
