#include "tools/keelctl/render/supervisor.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <thread>
#include <utility>

#include "base/process/spawn.h"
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

Result<pid_t> SpawnInSession(const std::vector<std::string>& words,
                             const std::vector<std::string>& variables,
                             int output = SpawnOptions::kInherited) {
  // After KILL, a server with worker processes would leave them behind.
  return Spawn({.arguments = words,
                .environment = variables,
                .has_own_session = true,
                .death_signal = SIGTERM,
                .output = output,
                .errors = output});
}

// A file for the output of a command. Unlike a pipe, it cannot block the command.
class OutputFile {
 public:
  OutputFile() = default;
  OutputFile(const OutputFile&) = delete;
  OutputFile& operator=(const OutputFile&) = delete;
  ~OutputFile() { close(fd_); }

  [[nodiscard]] int fd() const { return fd_; }

  // Prints the new output to standard error, and keeps its end in `tail`.
  void PassOn(std::string* tail) {
    constexpr size_t kTailBytesMax = 4096;
    std::array<char, kTailBytesMax> buffer{};
    for (ssize_t got = 0; !interrupt::StopRequested() &&
                          (got = pread(fd_, buffer.data(), buffer.size(), offset_)) > 0;
         offset_ += got) {
      (void)std::fwrite(buffer.data(), 1, static_cast<size_t>(got), stderr);
      tail->append(buffer.data(), static_cast<size_t>(got));
      if (tail->size() > kTailBytesMax) tail->erase(0, tail->size() - kTailBytesMax);
    }
  }

 private:
  const int fd_ = memfd_create("output", MFD_CLOEXEC);
  off_t offset_ = 0;
};

}  // namespace

Result<int> ParseSignal(const std::string& name) {
  for (const auto& [known, number] : kPassedSignals) {
    if (name == known || name == "SIG" + std::string(known)) return number;
  }
  return InvalidArgument("invalid signal " + Quote(name) +
                         ": want HUP, INT, QUIT, TERM, USR1, USR2 or WINCH");
}

Result<int> RunUntilStopped(const std::vector<std::string>& words,
                            const std::vector<std::string>& variables, std::string* output) {
  std::optional<OutputFile> file;
  if (output != nullptr && file.emplace().fd() < 0) return ErrnoStatus(errno, "memfd_create");
  KEEL_ASSIGN_OR_RETURN(
      const pid_t pid,
      SpawnInSession(words, variables, file ? file->fd() : SpawnOptions::kInherited));
  while (!interrupt::StopRequested()) {
    int status = 0;
    const pid_t ended = waitpid(pid, &status, WNOHANG);
    if (ended < 0) return ErrnoStatus(errno, words[0]);
    if (file.has_value()) file->PassOn(output);
    if (ended == pid) return ExitCodeOfStatus(status);
    std::this_thread::sleep_for(kChildPollInterval);
  }
  kill(-pid, SIGKILL);
  while (waitpid(-pid, nullptr, 0) > 0) continue;
  return Cancelled("interrupted");
}

Supervisor::Supervisor(Options options) : options_(std::move(options)) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  struct sigaction action{};
  action.sa_handler = PassSignalOn;
  action.sa_flags = SA_RESTART;
  for (const auto& [name, number] : kPassedSignals)
    sigaction(number, nullptr, &earlier_actions[number]);
  for (const auto& [name, number] : kPassedSignals) sigaction(number, &action, nullptr);
}

Supervisor::~Supervisor() {
  Stop();
  prctl(PR_SET_CHILD_SUBREAPER, 0);
  for (const auto& [name, number] : kPassedSignals)
    sigaction(number, &earlier_actions[number], nullptr);
}

Status Supervisor::Start(const std::vector<std::string>& variables) {
  KEEL_ASSIGN_OR_RETURN(child_pid, SpawnInSession(options_.words, variables));
  // The signal came too early for the handler to pass it on.
  if (interrupt::StopRequested()) kill(-child_pid, SIGTERM);
  return {};
}

void Supervisor::Stop() {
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

void Supervisor::Signal(int number) const {
  if (is_started()) kill(child_pid, number);
}

bool Supervisor::is_started() const { return child_pid != 0; }

std::optional<int> Supervisor::Poll() {
  int status = 0;
  // keelctl inherits the processes that the program leaves behind, so it waits for those too.
  for (pid_t ended = 0; is_started() && (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
    if (ended == child_pid) return ExitCodeOfStatus(status);
  }
  return std::nullopt;
}

}  // namespace keel::ctl
