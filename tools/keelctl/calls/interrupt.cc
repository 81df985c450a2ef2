#include "tools/keelctl/calls/interrupt.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <thread>

namespace keel::ctl::interrupt {
namespace {

constexpr std::chrono::milliseconds kSignalPollInterval(20);

// The signal that was received. SIGINT does not overwrite SIGTERM, because the program must still
// exit.
volatile std::sig_atomic_t stop_requested = 0;

void OnSignal(int number) {
  if (stop_requested != SIGTERM) stop_requested = number;
}

}  // namespace

void Install() {
  struct sigaction action{};
  action.sa_handler = OnSignal;
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
  struct sigaction ignore{};
  ignore.sa_handler = SIG_IGN;
  sigaction(SIGPIPE, &ignore, nullptr);
}

bool StopRequested() { return stop_requested != 0; }

void SleepUntil(std::chrono::steady_clock::time_point time) {
  while (!StopRequested()) {
    const auto left = time - std::chrono::steady_clock::now();
    if (left <= left.zero()) return;
    std::this_thread::sleep_for(std::min<std::chrono::nanoseconds>(left, kSignalPollInterval));
  }
}

Result<size_t> ReadInput(std::span<char> buffer, std::chrono::steady_clock::time_point deadline) {
  while (!StopRequested()) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left <= left.zero()) return size_t{0};
    pollfd input = {.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    const int ready =
        poll(&input, 1, static_cast<int>(std::min(left, kSignalPollInterval).count()));
    if (ready == 0 || (ready < 0 && errno == EINTR)) continue;
    const ssize_t got = read(STDIN_FILENO, buffer.data(), buffer.size());
    // Ctrl-C also ends the program that writes the input, which then only seems complete.
    if (got > 0 || (got == 0 && !StopRequested())) return static_cast<size_t>(got);
    if (got < 0 && errno != EINTR && errno != EAGAIN) {
      return ErrnoStatus(errno, "cannot read standard input");
    }
  }
  return Cancelled("interrupted");
}

bool ClearCtrlC() {
  if (stop_requested != SIGINT) return false;
  stop_requested = 0;
  return true;
}

BlockedSignals::BlockedSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &signals, &before_);
}

BlockedSignals::~BlockedSignals() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

}  // namespace keel::ctl::interrupt
