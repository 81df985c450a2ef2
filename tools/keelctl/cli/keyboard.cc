#include "tools/keelctl/cli/keyboard.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>

#include "tools/keelctl/calls/interrupt.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kKeyboardPollInterval(50);

}  // namespace

Keyboard::Keyboard() {
  // tcsetattr stops a program that runs in the background.
  if (isatty(STDIN_FILENO) != 1 || tcgetpgrp(STDIN_FILENO) != getpgrp()) return;
  if (tcgetattr(STDIN_FILENO, &before_) != 0) return;
  struct termios each = before_;
  each.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
  is_open_ = tcsetattr(STDIN_FILENO, TCSANOW, &each) == 0;
}

Keyboard::~Keyboard() {
  if (is_open_) tcsetattr(STDIN_FILENO, TCSANOW, &before_);
}

std::optional<char> Keyboard::ReadUntil(std::chrono::steady_clock::time_point time) {
  while (is_open_ && !interrupt::StopRequested()) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        time - std::chrono::steady_clock::now());
    if (left.count() <= 0) return std::nullopt;
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    if (poll(&input, 1, static_cast<int>(std::min(left, kKeyboardPollInterval).count())) <= 0)
      continue;
    char key = 0;
    if (read(STDIN_FILENO, &key, 1) != 1) break;  // the terminal was closed
    return key;
  }
  interrupt::SleepUntil(time);
  return std::nullopt;
}

}  // namespace keel::ctl
