#include "server/log/crash_report.h"

#include <glog/logging.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <cstring>
#include <map>

#include "base/check.h"

// Every sanitizer has this function. It is null without one.
// NOLINTNEXTLINE(readability-identifier-naming,bugprone-reserved-identifier)
extern "C" [[gnu::weak]] void __sanitizer_set_report_path(const char* path);

namespace keel::server {

namespace {

constexpr size_t kSignalStackBytes = size_t{256} << 10;
// The other threads still run during a report, so it must not wait long.
constexpr int kQueuedLinesWaitMs = 200;
constexpr int kFullOutputWaitMs = 10;
constexpr unsigned kCrashReportSecondsMax = 5;

// Signal handlers use everything below, so it neither locks nor allocates.
std::atomic<const AsyncLog*> crash_log = nullptr;
std::atomic<int> crash_signal = 0;
struct sigaction glog_action;

void WriteUnlessStalled(int output, std::string_view text) {
  pollfd room{.fd = output, .events = POLLOUT};
  if (::poll(&room, 1, kFullOutputWaitMs) == 1) WriteFully(output, text);
}

void WriteReport(const char* text, size_t size_bytes) {
  const AsyncLog* const log = crash_log;
  if (log == nullptr) return WriteUnlessStalled(STDERR_FILENO, {text, size_bytes});
  for (const int output : log->outputs()) WriteUnlessStalled(output, {text, size_bytes});
}

void UnblockSignal(int number) {
  sigset_t mask;
  ::sigemptyset(&mask);
  ::sigaddset(&mask, number);
  ::pthread_sigmask(SIG_UNBLOCK, &mask, nullptr);
}

[[noreturn]] void DieOfCrashSignal() {
  ::signal(crash_signal, SIG_DFL);
  UnblockSignal(crash_signal);
  ::raise(crash_signal);
  ::_exit(128 + crash_signal);  // the first process of a container ignores its own signals
}

void BeginReport(int number) {
  if (int none = 0; !crash_signal.compare_exchange_strong(none, number)) return;
  ::signal(SIGALRM, [](int) { DieOfCrashSignal(); });
  UnblockSignal(SIGALRM);
  ::alarm(kCrashReportSecondsMax);
  // The last lines of the log often say what has led to the crash.
  const AsyncLog* const log = crash_log;
  for (int ms = 0; ms < kQueuedLinesWaitMs && log != nullptr && !log->is_written(); ++ms) {
    ::poll(nullptr, 0, 1);
  }
}

void OnCrash(int number, siginfo_t* info, void* context) {
  BeginReport(number);
  glog_action.sa_sigaction(number, info, context);
  DieOfCrashSignal();
}

void OnFailedCheck(const char* message) {
  BeginReport(SIGABRT);
  WriteReport(message, std::strlen(message));
  WriteReport("\n", 1);
  std::abort();
}

}  // namespace

SignalStack::SignalStack() {
  stack_t stack{};
  if (::sigaltstack(nullptr, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) return;
  memory_ = std::make_unique_for_overwrite<char[]>(kSignalStackBytes);
  stack = {.ss_sp = memory_.get(), .ss_size = kSignalStackBytes};
  ::sigaltstack(&stack, nullptr);
}

SignalStack::~SignalStack() {
  const stack_t none{.ss_flags = SS_DISABLE};
  if (memory_ != nullptr) ::sigaltstack(&none, nullptr);
}

// glog's handler has no time limit and does not use the second stack, so ours calls it. glog also
// takes SIGTERM, which asks keeld for a clean stop.
CrashReporter::CrashReporter(const AsyncLog* log) {
  crash_log = log;
  std::map<int, struct sigaction> earlier;
  for (const int number : {SIGTERM, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT}) {
    ::sigaction(number, nullptr, &earlier[number]);
  }
  google::InstallFailureWriter(WriteReport);
  google::InstallFailureSignalHandler();
  ::sigaction(SIGABRT, nullptr, &glog_action);
  struct sigaction ours = glog_action;
  ours.sa_sigaction = OnCrash;
  ours.sa_flags |= SA_ONSTACK;
  const bool has_sanitizer = __sanitizer_set_report_path != nullptr;
  for (const auto& [number, action] : earlier) {
    const bool is_ours = has_sanitizer ? number == SIGABRT : number != SIGTERM;
    ::sigaction(number, is_ours ? &ours : &action, nullptr);
  }
  SetCheckFailureHook(OnFailedCheck);
}

CrashReporter::~CrashReporter() { crash_log = nullptr; }

}  // namespace keel::server
