// Reads single keys from the terminal, for screens that end when the user presses a key.
//
// While a Keyboard object exists, the terminal delivers each key at once and does not echo it;
// Ctrl-C still sends SIGINT. If standard input is not a terminal, or the program runs in the
// background, it never returns a key. One thread may use it.
#pragma once

#include <termios.h>

#include <chrono>
#include <optional>

namespace keel::ctl {

class Keyboard {
 public:
  Keyboard();
  // Restores the terminal's settings.
  ~Keyboard();
  Keyboard(const Keyboard&) = delete;
  Keyboard& operator=(const Keyboard&) = delete;

  // Waits for the next key. Returns nothing at `time`, or after a signal that asks the program to
  // stop.
  [[nodiscard]] std::optional<char> ReadUntil(std::chrono::steady_clock::time_point time);

 private:
  struct termios before_{};
  bool is_open_ = false;
};

}  // namespace keel::ctl
