#include "base/process/command_output.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>

#include "base/process/spawn.h"

namespace keel {

namespace {

constexpr int kExitPollMs = 5;
// A pipe holds 64 KiB, so one read takes all that the command has left in it.
using PipeBuffer = std::array<char, 65'536>;

// Waits for the end of the process, not of the pipe: the command may leave an agent running that
// keeps the pipe open.
Result<std::string> CollectOutput(pid_t pid, int pipe, const CommandOptions& options) {
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::milliseconds(options.timeout_ms);
  std::string output;
  PipeBuffer buffer;
  int status = 0;
  while (true) {
    const pid_t ended = ::waitpid(pid, &status, WNOHANG);
    if (ended < 0) return ErrnoStatus(errno, "wait for the command");
    const ssize_t count = ::read(pipe, buffer.data(), buffer.size());
    if (count > 0) output.append(buffer.data(), static_cast<size_t>(count));
    output.resize(std::min(output.size(), options.output_bytes_max));
    if (ended == pid) break;
    const bool is_stopped = options.must_stop && options.must_stop();
    if (is_stopped || std::chrono::steady_clock::now() >= deadline) {
      ::kill(-pid, SIGKILL);
      Reap(pid);
      if (is_stopped) return Cancelled("the process was asked to stop");
      return DeadlineExceeded("the command did not finish within " +
                              std::to_string(options.timeout_ms) +
                              " ms: check that it can reach its key store and asks for no input");
    }
    ::poll(nullptr, 0, kExitPollMs);
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return output;
  const std::string how = WIFEXITED(status) ? "exit code " + std::to_string(WEXITSTATUS(status))
                                            : "signal " + std::to_string(WTERMSIG(status));
  return Unavailable("the command failed with " + how +
                     (options.shows_errors ? ": see its messages on standard error"
                                           : ": run it by hand to see its messages"));
}

}  // namespace

Result<std::string> ReadCommandOutput(const CommandOptions& options) {
  std::array<int, 2> pipe;
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "create a pipe");
  ::fcntl(pipe[0], F_SETFL, O_NONBLOCK);
  // With its own process group, a timeout can kill the command's children too.
  const Result<pid_t> pid = Spawn(
      {.arguments = {"/bin/sh", "-c", options.command},
       .has_own_group = true,
       .input = SpawnOptions::kNullDevice,
       .output = pipe[1],
       .errors = options.shows_errors ? SpawnOptions::kInherited : SpawnOptions::kNullDevice});
  ::close(pipe[1]);
  Result<std::string> output =
      pid.ok() ? CollectOutput(*pid, pipe[0], options) : Result<std::string>(pid.status());
  ::close(pipe[0]);
  return output;
}

}  // namespace keel
