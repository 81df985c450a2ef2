#include "jepsen/sandbox/remote.h"

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <thread>

#include "base/text.h"
#include "jepsen/cluster/interrupt.h"
#include "jepsen/sandbox/control.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr auto kRepeatInterval = milliseconds(25);

Result<std::string> SendOnce(uint16_t port, const std::string& line) {
  KEEL_ASSIGN_OR_RETURN(const ControlSocket socket, ConnectToControl(port));
  SendControl(socket, line);
  Result<std::string> reply = ReceiveControl(socket);
  if (reply.ok() && line == "stop") (void)ReceiveControl(socket);  // ends with the process
  return reply;
}

Result<std::string> SendUntilDone(const RemoteSandbox& sandbox, const std::string& line) {
  const auto deadline = steady_clock::now() + sandbox.timeout;
  while (true) {
    Result<std::string> reply = SendOnce(sandbox.port, line);
    if (reply.status().code() != kNotYet) return reply;
    if (steady_clock::now() >= deadline) {
      return DeadlineExceeded("--timeout has passed, and " + std::string(reply.status().message()));
    }
    std::this_thread::sleep_for(kRepeatInterval);
  }
}

}  // namespace

Result<std::string> RunRemotely(const RemoteSandbox& sandbox, const std::string& line) {
  KEEL_ASSIGN_OR_RETURN(std::string text, SendUntilDone(sandbox, line));
  if (line.starts_with("heal") || line.starts_with("restart")) {
    KEEL_RETURN_IF_ERROR(SendUntilDone(sandbox, "recovered").status().WithContext(text));
  }
  return text;
}

Status RunRandomFaults(const RemoteSandbox& sandbox, RandomSchedule::Options options,
                       milliseconds time) {
  KEEL_ASSIGN_OR_RETURN(const std::string endpoints, RunRemotely(sandbox, "endpoints"));
  options.nodes = SplitList(endpoints).size();
  if (options.nodes == 1) {
    return FailedPrecondition("a random schedule needs 3 or 5 members, and this sandbox has one");
  }
  KEEL_ASSIGN_OR_RETURN(RandomSchedule schedule, RandomSchedule::Make(options));
  const Result<ControlSocket> lock = ListenForControl(sandbox.port, "-random");
  if (lock.status().code() == Code::kAlreadyExists) {
    return FailedPrecondition("another random schedule runs in this sandbox: stop it first");
  }
  KEEL_RETURN_IF_ERROR(lock.status());
  Interrupt interrupt;
  std::printf("Repeat this schedule with --seed %" PRIu64 ".\n", options.seed);
  KEEL_RETURN_IF_ERROR(RunRemotely(sandbox, "heal").status());
  const auto began = steady_clock::now();
  const auto run = [&](const RandomSchedule::Step& step) -> Status {
    const std::chrono::duration<double> at = steady_clock::now() - began;
    KEEL_ASSIGN_OR_RETURN(const std::string text, RunRemotely(sandbox, step.command));
    std::printf("%7.1f s  %-29s# %s", at.count(), step.command.c_str(), text.c_str());
    if (step.is_outage) {
      std::printf("; an outage of %g s, so calls with a shorter timeout fail",
                  std::chrono::duration<double>(step.pause).count());
    }
    std::printf("\n");
    std::fflush(stdout);
    return {};
  };
  Status status;
  std::string last = "heal";
  while (status.ok() && steady_clock::now() < began + time) {
    const RandomSchedule::Step step = schedule.Next();
    last = step.command;
    status = run(step).WithContext(step.command);
    const auto left = std::chrono::ceil<milliseconds>(began + time - steady_clock::now());
    if (status.ok() && !interrupt.Sleep(std::min(step.pause, left)))
      status = Cancelled("interrupted");
  }
  const Status healed = last == "heal" ? Status() : run({.command = "heal"});
  return status.ok() ? healed : status;
}

}  // namespace keel::jepsen
