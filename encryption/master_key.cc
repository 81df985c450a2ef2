#include "encryption/master_key.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <optional>
#include <utility>

#include "backup/crypt.h"
#include "base/process/spawn.h"

namespace keel::encryption {

namespace {

constexpr int kExitPollMs = 5;

// Reads from the pipe what is available now, and keeps as much as a key can have.
void ReadAvailable(int pipe, std::string* output) {
  std::array<char, 4096> buffer;
  const ssize_t count = ::read(pipe, buffer.data(), buffer.size());
  if (count > 0) output->append(buffer.data(), static_cast<size_t>(count));
  if (output->size() > backup::kKeyTextBytesMax) output->resize(backup::kKeyTextBytesMax);
}

// Waits for the end of the process, not of the pipe: the command may leave an agent running that
// keeps the pipe open.
Result<std::string> CollectOutput(pid_t pid, int pipe, std::chrono::milliseconds timeout,
                                  const std::function<bool()>& must_stop) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  std::string output;
  int status = 0;
  while (true) {
    const pid_t ended = ::waitpid(pid, &status, WNOHANG);
    if (ended < 0) return ErrnoStatus(errno, "wait for the command");
    ReadAvailable(pipe, &output);
    if (ended == pid) break;
    const bool is_stopped = must_stop && must_stop();
    if (is_stopped || std::chrono::steady_clock::now() >= deadline) {
      ::kill(-pid, SIGKILL);
      Reap(pid);
      if (is_stopped) return Cancelled("the process was asked to stop");
      return DeadlineExceeded("the command did not finish within " +
                              std::to_string(timeout.count()) +
                              " ms: check that it can reach its key store and asks for no input");
    }
    ::poll(nullptr, 0, kExitPollMs);
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return output;
  const std::string how = WIFEXITED(status) ? "exit code " + std::to_string(WEXITSTATUS(status))
                                            : "signal " + std::to_string(WTERMSIG(status));
  return Unavailable("the command failed with " + how + ": see its messages on standard error");
}

Result<std::string> RunKeyCommand(const KeySource& source, const std::function<bool()>& must_stop) {
  std::array<int, 2> pipe;
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "create a pipe");
  ::fcntl(pipe[0], F_SETFL, O_NONBLOCK);
  // With its own process group, a timeout can kill the command's children too.
  const Result<pid_t> pid = Spawn({.arguments = {"/bin/sh", "-c", source.command},
                                   .has_own_group = true,
                                   .input = SpawnOptions::kNullDevice,
                                   .output = pipe[1]});
  ::close(pipe[1]);
  const Result<std::string> output =
      pid.ok() ? CollectOutput(*pid, pipe[0], std::chrono::milliseconds(source.command_timeout_ms),
                               must_stop)
               : Result<std::string>(pid.status());
  ::close(pipe[0]);
  if (!output.ok()) return output.status();
  std::optional<std::string> key = backup::ParseKey(*output);
  if (!key.has_value()) {
    return InvalidArgument(
        "the command printed no key: want 32 random bytes or 64 hexadecimal digits, and nothing "
        "else");
  }
  return std::move(*key);
}

}  // namespace

Result<std::string> LoadKey(FileSystem* files, const KeySource& source,
                            const std::function<bool()>& must_stop) {
  if (source.file.empty() && source.command.empty()) return std::string();
  const bool is_file = !source.file.empty();
  Result<std::string> key =
      is_file ? backup::ReadKeyFile(files, source.file) : RunKeyCommand(source, must_stop);
  if (!key.ok()) return key.status().WithContext(source.flag + (is_file ? "-file" : "-command"));
  return key;
}

}  // namespace keel::encryption
