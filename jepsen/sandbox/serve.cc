#include "jepsen/sandbox/serve.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/fs/read_file.h"
#include "base/process/ports.h"
#include "base/process/spawn.h"
#include "base/process/temp_directory.h"
#include "base/timestamp.h"
#include "jepsen/cluster/cluster.h"
#include "jepsen/cluster/interrupt.h"
#include "jepsen/sandbox/control.h"
#include "jepsen/sandbox/disks.h"
#include "jepsen/sandbox/sandbox.h"

namespace keel::jepsen {
namespace {

constexpr auto kServePollInterval = std::chrono::milliseconds(50);
constexpr auto kFirstElectionTimeout = std::chrono::seconds(60);

// Gets the greeting, and returns whether the sandbox is still wanted.
using OnReady = std::function<bool(const std::string&)>;

// The time has the format of the members' logs.
void PrintEvent(const std::string& text) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto now_ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  std::printf("%s  %s\n", FormatTimestamp(static_cast<uint64_t>(now_ms)).c_str(), text.c_str());
  std::fflush(stdout);
}

// A proxy needs two descriptors for each connection.
void RaiseDescriptorLimit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

bool HasInputEnded() {
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  std::array<char, 256> ignored{};
  return ::poll(&input, 1, 0) > 0 && ::read(STDIN_FILENO, ignored.data(), ignored.size()) <= 0;
}

Result<ControlSocket> ClaimPorts(const SandboxOptions& options) {
  Result<ControlSocket> listener = ListenForControl(options.port);
  if (listener.status().code() == Code::kAlreadyExists) {
    return FailedPrecondition("a sandbox already runs at port " + std::to_string(options.port) +
                              ": stop it first, or choose another --port");
  }
  const size_t count = options.nodes * (options.directory.empty() ? 1 : Cluster::kPortsPerNode);
  for (size_t port = options.port; port < options.port + count; port++) {
    if (IsPortFree("127.0.0.1", static_cast<uint16_t>(port))) continue;
    return FailedPrecondition("port " + std::to_string(port) +
                              " is in use: stop the program that has it, or choose another --port");
  }
  return listener;
}

Status AwaitFirstLeader(Cluster* cluster, Sandbox* sandbox, Interrupt* interrupt) {
  AdaptiveTimeout timeout = cluster->For(kFirstElectionTimeout);
  while (interrupt->Sleep(kServePollInterval)) {
    const Status recovered = sandbox->Execute("recovered").status();
    for (size_t node = 0; node < cluster->size(); node++) {
      if (!cluster->HasGivenUp(node)) continue;
      return Internal(cluster->NameOf(node) + " has exited; its log ends with\n" +
                      cluster->LogTail(node, 10));
    }
    if (recovered.ok() || timeout.IsOver()) return recovered;
  }
  return Cancelled("interrupted");
}

std::string MakeGreeting(const SandboxOptions& options, Cluster* cluster, Sandbox* sandbox) {
  if (options.is_fixture) return EndpointsOf(cluster);
  const std::string port = std::to_string(options.port);
  const std::string scheme = cluster->HasFlag("--cert-file") ? "https" : "http";
  return *sandbox->Execute("status") + "\n\nEndpoints:  " + EndpointsOf(cluster) +
         "\nConsole:    " + scheme + "://127.0.0.1:" + port + "/console" +
         "\nBreak it:   " + options.program + " cut leader" + "\nRepair it:  " + options.program +
         " heal" + "\nStop it:    " + options.program + " stop";
}

// Returns the connection of the command `stop`, or nothing after a signal.
std::optional<ControlSocket> ExecuteCommands(const SandboxOptions& options,
                                             const ControlSocket& listener, Sandbox* sandbox,
                                             Interrupt* interrupt) {
  while (interrupt->Sleep(std::chrono::milliseconds(0))) {
    if (options.is_fixture && HasInputEnded()) break;
    std::optional<ControlSocket> caller = AcceptControl(listener, kServePollInterval);
    for (const std::string& note : sandbox->TakeExits()) PrintEvent(note);
    if (!caller) continue;
    const Result<std::string> line = ReceiveControl(*caller);
    if (!line.ok()) continue;
    if (*line == "stop") return caller;
    const Result<std::string> reply = sandbox->Execute(*line);
    if (reply.ok() && Sandbox::IsChange(*line)) PrintEvent(*reply);
    SendControl(*caller, reply);
  }
  return std::nullopt;
}

// The members keep their addresses in their data, so they would not find each other at others.
Status CheckSameLayout(const SandboxOptions& options) {
  const std::string path = options.directory + "/sandbox.flags";
  const std::string layout =
      (options.port == 0 ? "--fixture" : "--port=" + std::to_string(options.port)) +
      " --nodes=" + std::to_string(options.nodes);
  const Result<std::string> earlier = ReadFile(path);
  if (earlier.ok() && ::access((options.directory + "/n1").c_str(), F_OK) == 0 &&
      (*earlier != layout || options.port == 0)) {
    return FailedPrecondition(options.directory + " has the data of a sandbox with " + *earlier +
                              ", which needs the same ports: use those, or an empty --dir");
  }
  if (std::ofstream(path) << layout << std::flush) return {};
  return FailedPrecondition("cannot write " + path + ": give --dir a directory that exists");
}

// Returns the connection of the command `stop` when the members and temporary data are gone.
Result<std::optional<ControlSocket>> RunCluster(const SandboxOptions& options,
                                                const OnReady& on_ready) {
  const bool keeps_data = !options.directory.empty();
  // This comes first, so that its helper process inherits no socket.
  std::unique_ptr<TempDirectory> temporary;
  if (!keeps_data) {
    KEEL_ASSIGN_OR_RETURN(temporary, TempDirectory::Start("keel-sandbox"));
  }
  Interrupt interrupt;
  std::optional<ControlSocket> listener;
  if (options.port != 0) {
    KEEL_ASSIGN_OR_RETURN(ControlSocket claimed, ClaimPorts(options));
    listener.emplace(std::move(claimed));
  }
  if (keeps_data) KEEL_RETURN_IF_ERROR(CheckSameLayout(options));
  RaiseDescriptorLimit();
  KEEL_ASSIGN_OR_RETURN(const auto disks, Disks::Make(options.nodes));
  // The user's variables, such as KEEL_ARCHIVE, are meant for another cluster.
  KEEL_ASSIGN_OR_RETURN(
      const auto cluster,
      Cluster::Start({.program = options.server,
                      .directory = keeps_data ? options.directory : temporary->directory(),
                      .nodes = options.nodes,
                      .first_client_port = options.port,
                      .has_fixed_ports = keeps_data && options.port != 0,
                      .is_isolated = true,
                      .flags = options.server_flags,
                      .environment = std::bind_front(&Disks::EnvironmentOf, disks.get())}));
  if (!listener) {
    KEEL_ASSIGN_OR_RETURN(ControlSocket claimed,
                          ListenForControl(cluster->network()->PortsOf(0).client));
    listener.emplace(std::move(claimed));
  }
  Sandbox sandbox(cluster.get(), disks.get());
  KEEL_RETURN_IF_ERROR(AwaitFirstLeader(cluster.get(), &sandbox, &interrupt));
  if (!on_ready(MakeGreeting(options, cluster.get(), &sandbox))) return Cancelled("interrupted");
  return ExecuteCommands(options, *listener, &sandbox, &interrupt);
}

Status Serve(const SandboxOptions& options, const OnReady& on_ready) {
  KEEL_ASSIGN_OR_RETURN(std::optional<ControlSocket> stopper, RunCluster(options, on_ready));
  const std::string text = options.directory.empty() ? "stopped the members and deleted their data"
                                                     : "stopped the members";
  PrintEvent(text);
  if (stopper) {
    SendControl(*stopper, text);
    (void)stopper->Release();  // the caller waits until the end of this process closes it
  }
  return {};
}

// A script that reads the output of `start` waits until every copy of its pipe is closed.
void LeaveCaller(int kept_descriptor) {
  ::setsid();
  const int null = ::open("/dev/null", O_RDWR);
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null, stream);
  const auto kept = static_cast<unsigned>(kept_descriptor);
  ::close_range(STDERR_FILENO + 1, kept - 1, 0);
  ::close_range(kept + 1, ~0U, 0);
}

}  // namespace

Status ServeSandbox(const SandboxOptions& options) {
  return Serve(options, [&](const std::string& greeting) {
    std::printf("%s%s\n", greeting.c_str(), options.is_fixture ? "" : ", or Ctrl-C\n");
    std::fflush(stdout);
    // A fixture reads no more, so further lines would fill its pipe.
    return !options.is_fixture || std::freopen("/dev/null", "w", stdout) != nullptr;
  });
}

Result<std::string> DetachSandbox(const SandboxOptions& options) {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
    return ErrnoStatus(errno, "socketpair");
  }
  const ControlSocket of_parent(ends[0]);
  std::optional<ControlSocket> of_child(std::in_place, ends[1]);
  const pid_t child = ::fork();
  if (child < 0) return ErrnoStatus(errno, "fork");
  if (child == 0) {
    LeaveCaller(of_child->descriptor());
    const Status served = Serve(
        options, [&](const std::string& greeting) { return SendControl(*of_child, greeting); });
    if (!served.ok()) SendControl(*of_child, served);
    ::_exit(served.ok() ? 0 : 1);
  }
  of_child.reset();
  Result<std::string> greeting = ReceiveControl(of_parent);
  if (!greeting.ok()) {
    ::kill(child, SIGKILL);
    Reap(child);
  }
  return greeting;
}

}  // namespace keel::jepsen
