#include "tools/keelctl/setup/keeld_service.h"

#include <unistd.h>

#include <chrono>
#include <csignal>
#include <utility>

#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/process/command_output.h"
#include "base/process/spawn.h"
#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/setup/keeld_unit.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

Status RunShell(const std::string& command, bool (*must_stop)()) {
  const std::string script = "out=$(exec 2>&1; " + command + R"() || printf '%s\n' "$out")";
  KEEL_ASSIGN_OR_RETURN(const std::string output, ReadCommandOutput({.command = script,
                                                                     .output_bytes_max = 4096,
                                                                     .timeout_ms = 180'000,
                                                                     .must_stop = must_stop}));
  if (output.empty()) return {};
  return FailedPrecondition("`" + command + "` failed: " + std::string(Trim(output)));
}

// An interrupted restore must still be able to start the member that it has stopped.
Status RunToEnd(const std::string& command) {
  return RunShell(command, [] { return false; });
}

class SystemdService final : public KeeldService {
 public:
  // A restart also ends systemd's pause after a failure.
  Status Start() override {
    KEEL_RETURN_IF_ERROR(RunToEnd("systemctl enable keeld"));
    return IsRunning() ? Status() : RunToEnd("systemctl restart --no-block keeld");
  }
  Status Stop() override { return RunQuietly("systemctl stop keeld"); }
  bool IsRunning() override {
    return RunToEnd("systemctl show keeld --property=Job,MainPID | grep -q '=[1-9]'").ok();
  }
  // One query reads both properties, because the service can change between two.
  bool IsMeantToRun() override {
    return RunToEnd("systemctl show keeld --property=Job,ActiveState | grep -Eq '=([1-9]|activ)'")
        .ok();
  }
  [[nodiscard]] std::string LogCommand() const override {
    return "journalctl -u keeld -o cat -n 30";
  }
};

// keeld inherits a lock on its pid file, so the lock ends with it. Unlike a process id, that is
// still true after a reboot.
class ProcessService final : public KeeldService {
 public:
  explicit ProcessService(Process process) : process_(std::move(process)) {}

  Status Start() override {
    const Result<int> lock = LockFile(PidPath());
    if (!lock.ok()) return lock.status().code() == Code::kAborted ? Status() : lock.status();
    const std::string script = R"(cd "$1" && echo $$ >keeld.pid && )"
                               R"(exec "$0" --flagfile="$1/keeld.flags" >>keeld.log 2>&1)";
    const Result<pid_t> started =
        Spawn({.arguments = {"/bin/sh", "-c", script, process_.keeld, process_.directory},
               .has_own_session = true,
               .input = *lock,
               .inherits_descriptors = false});
    close(*lock);
    return started.status();
  }

  Status Stop() override {
    if (!IsRunning()) return {};
    const pid_t pid = ParseNumber<pid_t>(Trim(ReadFile(PidPath()).value_or(""))).value_or(0);
    if (pid <= 1 || kill(pid, SIGKILL) != 0)
      return FailedPrecondition("cannot stop the keeld in " + PidPath() + ": stop it yourself");
    while (IsRunning()) {
      if (interrupt::StopRequested()) return Cancelled("interrupted");
      interrupt::SleepUntil(std::chrono::steady_clock::now() + std::chrono::milliseconds(20));
    }
    return {};
  }

  bool IsRunning() override {
    const Result<int> lock = LockFile(PidPath());
    if (lock.ok()) close(*lock);
    return lock.status().code() == Code::kAborted;
  }
  [[nodiscard]] std::string LogCommand() const override {
    return "tail -n 30 " + ShellQuote(process_.directory + "/keeld.log");
  }

 private:
  [[nodiscard]] std::string PidPath() const { return process_.directory + "/keeld.pid"; }

  const Process process_;
};

Status InstallUnit(const std::string& keeld) {
  for (const std::string hidden : {"/home", "/root", "/tmp", "/var/tmp"}) {
    if (!keeld.starts_with(hidden + "/")) continue;
    return FailedPrecondition("the service cannot run " + keeld + ", because its sandbox hides " +
                              hidden + ": install keeld and keelctl below /usr/local or /opt");
  }
  constexpr std::string_view kPackaged = "/usr/bin/keeld";
  std::string unit = kKeeldUnit;
  for (size_t at = 0; (at = unit.find(kPackaged, at)) != std::string::npos; at += keeld.size()) {
    unit.replace(at, kPackaged.size(), ShellQuote(keeld));
  }
  KEEL_RETURN_IF_ERROR(WriteFile("/etc/systemd/system/keeld.service", unit, 0644));
  return RunQuietly("systemctl daemon-reload");
}

}  // namespace

Result<std::unique_ptr<KeeldService>> KeeldService::OfSystemd(const std::string& keeld) {
  if (geteuid() != 0 || access("/run/systemd/system", F_OK) != 0) {
    return FailedPrecondition(std::string(geteuid() != 0
                                              ? "only root can install the service: use sudo, or"
                                              : "this host runs no systemd:") +
                              " add --dir DIRECTORY to keep everything in one directory");
  }
  if (!RunQuietly("systemctl cat keeld").ok()) KEEL_RETURN_IF_ERROR(InstallUnit(keeld));
  KEEL_RETURN_IF_ERROR(
      RunQuietly("id keel || systemd-sysusers --inline 'u keel - Keel /var/lib/keel'"));
  return std::unique_ptr<KeeldService>(std::make_unique<SystemdService>());
}

std::unique_ptr<KeeldService> KeeldService::OfProcess(Process process) {
  return std::make_unique<ProcessService>(std::move(process));
}

Status RunQuietly(const std::string& command) {
  return RunShell(command, interrupt::StopRequested);
}

}  // namespace keel::ctl
