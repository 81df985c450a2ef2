#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <utility>

#include "base/numbers.h"
#include "base/process/spawn.h"
#include "base/text.h"
#include "jepsen/sandbox/explore/command.h"

namespace keel::jepsen::explore {
namespace {

constexpr std::streamoff kOutputBytesMax = 64 << 10;

// The user's variables are meant for a real cluster. A cache would also outlive its run.
std::vector<std::string> MakeEnvironment(const Launch& launch) {
  std::vector<std::string> variables = launch.variables;
  variables.insert(variables.end(),
                   {"KEELCTL_ENDPOINTS=" + launch.endpoint, "ETCDCTL_ENDPOINTS=" + launch.endpoint,
                    "KEELCTL_CONFIG=/dev/null"});
  for (char** each = ::environ; *each != nullptr; ++each) {
    const std::string_view variable = *each;
    bool is_kept = true;
    for (const std::string_view prefix : {"KEELCTL_", "ETCDCTL_", "KEEL_CACHE_DIRECTORY=",
                                          "KEEL_RUN_", "KEEL_RIVAL_RAN=", "KEEL_SANDBOX_"}) {
      is_kept &= !variable.starts_with(prefix);
    }
    if (is_kept) variables.emplace_back(variable);
  }
  return variables;
}

// Returns the state of a process or a thread in /proc, which is a letter such as R.
char ReadState(const std::filesystem::path& task) {
  std::string text;
  std::getline(std::ifstream(task / "stat"), text);
  const size_t end = text.rfind(") ");  // The name before it may contain brackets.
  return end == std::string::npos || end + 2 >= text.size() ? ' ' : text[end + 2];
}

// A directory of /proc can vanish while it is read.
std::vector<std::filesystem::path> ListTasks(const std::filesystem::path& directory) {
  std::vector<std::filesystem::path> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator each(directory, error), end; !error && each != end;
       each.increment(error)) {
    paths.push_back(each->path());
  }
  return paths;
}

// A command is a session, because tools such as `timeout` leave their process group.
std::vector<pid_t> ListSession(pid_t session) {
  std::vector<pid_t> pids;
  for (const std::filesystem::path& path : ListTasks("/proc")) {
    const auto pid = ParseNumber<pid_t>(path.filename().string());
    if (pid && ::getsid(*pid) == session) pids.push_back(*pid);
  }
  return pids;
}

// The first process is reaped only at the end, so that no other session can get its id meanwhile.
class Process final : public Command {
 public:
  Process(pid_t pid, std::string log_path) : pid_(pid), log_path_(std::move(log_path)) {}
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;
  ~Process() override {
    Kill();
    if (guard_ != 0) {
      ::kill(guard_, SIGKILL);
      Reap(guard_);
    }
    ::close(guard_pipe_);
    Reap(pid_);
  }

  // The guard kills the group when its input ends, so also if the sandbox itself is killed.
  Status StartGuard() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "pipe");
    guard_pipe_ = ends[1];
    const Result<pid_t> guard =
        Spawn({.arguments = {"/bin/sh", "-c", "read line; kill -9 -" + std::to_string(pid_)},
               .has_own_session = true,
               .input = ends[0],
               .output = SpawnOptions::kNullDevice,
               .errors = SpawnOptions::kNullDevice,
               .inherits_descriptors = false});
    ::close(ends[0]);
    guard_ = guard.value_or(0);
    return guard.status();
  }

  std::optional<End> Poll() override {
    siginfo_t info{};
    ::waitid(P_PID, static_cast<id_t>(pid_), &info, WEXITED | WNOHANG | WNOWAIT);
    if (info.si_pid == 0) return std::nullopt;
    const bool has_exited = info.si_code == CLD_EXITED;
    return End{has_exited && info.si_status == 0,
               (has_exited ? "exits with " : "dies of signal ") + std::to_string(info.si_status),
               has_exited && (info.si_status == 126 || info.si_status == 127)};
  }

  void Kill() override {
    ::kill(-pid_, SIGKILL);
    for (const pid_t pid : ListSession(pid_)) ::kill(pid, SIGKILL);
  }

  [[nodiscard]] bool IsBusy() const override {
    for (const pid_t pid : ListSession(pid_)) {
      for (const auto& thread : ListTasks("/proc/" + std::to_string(pid) + "/task")) {
        if (const char state = ReadState(thread); state == 'R' || state == 'D') return true;
      }
    }
    return false;
  }

  [[nodiscard]] std::string Output() const override {
    std::ifstream file(log_path_, std::ios::ate);
    file.seekg(std::max<std::streamoff>(0, file.tellg() - kOutputBytesMax));
    std::string text(kOutputBytesMax, '\0');
    text.resize(static_cast<size_t>(file.read(text.data(), kOutputBytesMax).gcount()));
    return text;
  }

 private:
  const pid_t pid_;
  const std::string log_path_;
  pid_t guard_ = 0;
  int guard_pipe_ = -1;
};

}  // namespace

Launcher LaunchProcesses(std::map<Role, std::vector<std::string>> arguments) {
  return
      [arguments = std::move(arguments)](const Launch& launch) -> Result<std::unique_ptr<Command>> {
        const int log =
            ::open(launch.log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
        if (log < 0) return ErrnoStatus(errno, "opening " + launch.log_path);
        const Result<pid_t> pid =
            Spawn({.arguments = arguments.at(IsProgram(launch.role) ? Role::kProgram : launch.role),
                   .environment = MakeEnvironment(launch),
                   .inherits_environment = false,
                   .has_own_session = true,
                   .input = SpawnOptions::kNullDevice,
                   .output = log,
                   .errors = log,
                   .inherits_descriptors = false});
        ::close(log);
        if (!pid.ok()) {
          return FailedPrecondition(
              "cannot start " + pid.status().message() +
              "; name a program as in: -- ./checkout order-1, without quotes around it");
        }
        auto process = std::make_unique<Process>(*pid, launch.log_path);
        KEEL_RETURN_IF_ERROR(process->StartGuard());
        return std::unique_ptr<Command>(std::move(process));
      };
}

}  // namespace keel::jepsen::explore
