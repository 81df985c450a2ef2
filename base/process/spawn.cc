#include "base/process/spawn.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <string_view>

namespace keel {
namespace {

constexpr int kChildNotStarted = 127;

std::vector<char*> Pointers(std::vector<std::string>* texts) {
  std::vector<char*> pointers;
  for (std::string& text : *texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

// If a name occurred twice, programs would differ in which value they take.
std::vector<std::string> MergeEnvironment(const SpawnOptions& options) {
  std::vector<std::string> merged = options.environment;
  for (char** each = ::environ; *each != nullptr && options.inherits_environment; ++each) {
    const std::string_view name(*each, std::string_view(*each).find('=') + 1);
    const auto replaces = [&](const std::string& variable) { return variable.starts_with(name); };
    if (std::ranges::none_of(options.environment, replaces)) merged.emplace_back(*each);
  }
  return merged;
}

struct ExecParameters {
  std::vector<char*> arguments;
  std::vector<char*> environment;
  pid_t parent = 0;
  int error_pipe = -1;
};

bool Redirect(int descriptor, int stream) {
  if (descriptor == SpawnOptions::kInherited) return true;
  if (descriptor == SpawnOptions::kNullDevice) descriptor = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  if (descriptor < 0) return false;
  // If the caller has closed the stream, the descriptor may already have its number.
  return (descriptor == stream ? ::fcntl(stream, F_SETFD, 0) : ::dup2(descriptor, stream)) >= 0;
}

// Runs between fork and exec, so it must not lock or allocate. It returns only after an error.
void ExecProgram(const SpawnOptions& options, const ExecParameters& exec) {
  ::prctl(PR_SET_PDEATHSIG, options.death_signal);
  // The parent may have ended before the kernel knew the signal.
  if (::getppid() != exec.parent) return;
  if (options.network >= 0 && ::setns(options.network, CLONE_NEWNET) != 0) return;
  if (options.has_own_session) {
    ::setsid();
  } else if (options.has_own_group) {
    ::setpgid(0, 0);
  }
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::signal(SIGPIPE, SIG_DFL);
  if (!Redirect(options.output, STDOUT_FILENO) || !Redirect(options.errors, STDERR_FILENO) ||
      !Redirect(options.input, STDIN_FILENO)) {
    return;
  }
  if (!options.inherits_descriptors) {
    const auto kept = static_cast<unsigned>(exec.error_pipe);
    ::close_range(STDERR_FILENO + 1, kept - 1, 0);
    ::close_range(kept + 1, ~0U, 0);
  }
  ::execvpe(exec.arguments[0], exec.arguments.data(), exec.environment.data());
}

}  // namespace

Result<pid_t> Spawn(const SpawnOptions& options) {
  std::vector<std::string> arguments = options.arguments;
  std::vector<std::string> environment = MergeEnvironment(options);
  // The child writes its errno to this pipe. A successful exec closes it.
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return ErrnoStatus(errno, arguments.front());
  const ExecParameters exec{.arguments = Pointers(&arguments),
                            .environment = Pointers(&environment),
                            .parent = ::getpid(),
                            .error_pipe = ends[1]};
  const pid_t pid = ::fork();
  if (pid == 0) {
    ExecProgram(options, exec);
    const int failure = errno;
    [[maybe_unused]] const ssize_t ignored = ::write(ends[1], &failure, sizeof failure);
    ::_exit(kChildNotStarted);
  }
  int error = pid < 0 ? errno : 0;
  ::close(ends[1]);
  while (::read(ends[0], &error, sizeof error) < 0 && errno == EINTR) continue;
  ::close(ends[0]);
  if (error == 0) return pid;
  if (pid > 0) Reap(pid);
  return ErrnoStatus(error, arguments.front());
}

int Reap(pid_t pid) {
  int status = -1;  // stays if `pid` is not a child, and then does not look like a success
  while (::waitpid(pid, &status, 0) < 0 && errno == EINTR) continue;
  return status;
}

}  // namespace keel
