#include "base/process/child.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <fstream>

#include "base/process/spawn.h"

namespace keel {

Result<std::unique_ptr<Child>> Child::Start(const Options& options) {
  const int log = ::open(options.log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (log < 0) return ErrnoStatus(errno, "opening " + options.log_path);
  const Result<pid_t> pid = Spawn({.arguments = options.arguments,
                                   .environment = options.environment,
                                   .inherits_environment = !options.is_isolated,
                                   .has_own_session = options.is_isolated,
                                   .death_signal = SIGKILL,
                                   .input = options.input,
                                   .output = log,
                                   .errors = log,
                                   .inherits_descriptors = false,
                                   .network = options.network});
  ::close(log);
  if (!pid.ok()) return pid.status().WithContext("cannot start a program");
  return std::unique_ptr<Child>(new Child(*pid));
}

Child::~Child() {
  if (ended_) return;
  ::kill(pid_, SIGKILL);
  Reap(pid_);
}

bool Child::IsRunning() {
  if (ended_) return false;
  int status = 0;
  if (::waitpid(pid_, &status, WNOHANG) == pid_) ended_ = status;
  return !ended_.has_value();
}

Status Child::Send(int signal_number) const {
  if (ended_) return FailedPrecondition("cannot send a signal, because the process has ended");
  if (::kill(pid_, signal_number) != 0) return ErrnoStatus(errno, "kill");
  return {};
}

char Child::State() const {
  std::ifstream file("/proc/" + std::to_string(pid_) + "/stat");
  std::string text;
  std::getline(file, text);
  // The process name is in brackets and may itself contain brackets, so search for the last one.
  const size_t end = text.rfind(") ");
  return end == std::string::npos || end + 2 >= text.size() ? ' ' : text[end + 2];
}

}  // namespace keel
