#include "tools/keelctl/cli/keyboard.h"

#include <unistd.h>

#include "tools/keelctl/calls/interrupt.h"

namespace keel::ctl {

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
  char key = 0;
  if (is_open_ && interrupt::ReadInput({&key, 1}, time).value_or(0) == 1) return key;
  interrupt::SleepUntil(time);
  return std::nullopt;
}

}  // namespace keel::ctl
