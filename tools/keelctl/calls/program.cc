#include "tools/keelctl/calls/program.h"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <thread>

#include "base/process/spawn.h"
#include "base/text.h"

namespace keel::ctl {

Result<int> RunProgram(const std::vector<std::string>& words,
                       const std::vector<std::string>& variables,
                       const std::function<bool()>& must_stop) {
  KEEL_ASSIGN_OR_RETURN(const pid_t child, Spawn({.arguments = words, .environment = variables}));
  int status = 0;
  for (bool polls = must_stop != nullptr;;) {
    const pid_t ended = waitpid(child, &status, polls ? WNOHANG : 0);
    if (ended == child) return ExitCodeOfStatus(status);
    if (ended < 0 && errno != EINTR) return ErrnoStatus(errno, words[0]);
    if (polls && must_stop()) {
      kill(child, SIGTERM);
      polls = false;
    }
    if (polls) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

Result<std::string> FindProgram(std::string_view name, const std::string& path) {
  const std::string file(name);
  std::error_code error;
  const std::string beside = std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  for (const std::string& directory : Split(beside + ":" + path, ':')) {
    const std::string program = directory + "/" + file;
    if (!directory.empty() && access(program.c_str(), X_OK) == 0)
      return std::filesystem::absolute(program, error).string();
  }
  return NotFound("this command needs " + file + ", which is neither in " + beside +
                  " nor in PATH: install the package " + (name == "keeld" ? "keel-server" : file) +
                  ", or run ./run build " + file);
}

int ExitCodeOfStatus(int status) {
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

}  // namespace keel::ctl
