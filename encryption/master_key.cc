#include "encryption/master_key.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <optional>
#include <utility>

#include "backup/crypt.h"

namespace keel::encryption {

namespace {

constexpr int kExitPollMs = 5;

// Starts the command in its own process group, so that a timeout can kill its children too. The
// command does not inherit the signals that keeld blocks or ignores.
Result<pid_t> StartShell(const std::string& command, int output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigaddset(&signals, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes,
                           POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
  std::array<std::string, 3> words = {"sh", "-c", command};
  const std::array<char*, 4> arguments = {words[0].data(), words[1].data(), words[2].data()};
  pid_t pid = 0;
  const int error = posix_spawn(&pid, "/bin/sh", &actions, &attributes, arguments.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return ErrnoStatus(error, "start /bin/sh");
  return pid;
}

// Reads from the pipe what is available now, and keeps as much as a key can have.
void ReadAvailable(int pipe, std::string* output) {
  std::array<char, 4096> buffer;
  const ssize_t count = ::read(pipe, buffer.data(), buffer.size());
  if (count > 0) output->append(buffer.data(), static_cast<size_t>(count));
  if (output->size() > backup::kKeyTextBytesMax) output->resize(backup::kKeyTextBytesMax);
}

// Waits for the end of the process, not of the pipe: the command may leave an agent running that
// keeps the pipe open.
Result<std::string> CollectOutput(pid_t pid, int pipe, std::chrono::milliseconds timeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  std::string output;
  int status = 0;
  while (true) {
    const pid_t ended = ::waitpid(pid, &status, WNOHANG);
    if (ended < 0) return ErrnoStatus(errno, "wait for the command");
    ReadAvailable(pipe, &output);
    if (ended == pid) break;
    if (std::chrono::steady_clock::now() >= deadline) {
      ::kill(-pid, SIGKILL);
      ::waitpid(pid, &status, 0);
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

Result<std::string> RunKeyCommand(const KeySource& source) {
  std::array<int, 2> pipe;
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "create a pipe");
  ::fcntl(pipe[0], F_SETFL, O_NONBLOCK);
  const Result<pid_t> pid = StartShell(source.command, pipe[1]);
  ::close(pipe[1]);
  const Result<std::string> output =
      pid.ok() ? CollectOutput(*pid, pipe[0], std::chrono::milliseconds(source.command_timeout_ms))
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

Result<std::string> LoadKey(FileSystem* files, const KeySource& source) {
  if (source.file.empty() && source.command.empty()) return std::string();
  const bool is_file = !source.file.empty();
  Result<std::string> key =
      is_file ? backup::ReadKeyFile(files, source.file) : RunKeyCommand(source);
  if (!key.ok()) return key.status().WithContext(source.flag + (is_file ? "-file" : "-command"));
  return key;
}

}  // namespace keel::encryption
