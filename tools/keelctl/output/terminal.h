// Standard input, output and error of a command.
//
// Several threads may call Out(); the text of each call is written in one piece. Colours and
// progress bars are used only if the output is a terminal, and no colours if NO_COLOR is set.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/result.h"

namespace keel::ctl {

enum class Colour { kPlain, kBold, kDim, kRed, kGreen, kYellow, kCyan };

class Terminal {
 public:
  Terminal();

  // Writes the text at once, so that programs that read from a pipe see events immediately.
  void Out(std::string_view text);
  // Writes a line to standard error.
  void Note(std::string_view line);

  [[nodiscard]] bool is_terminal() const { return is_terminal_; }
  [[nodiscard]] std::string Paint(Colour colour, const std::string& text) const;
  struct Size {
    size_t columns = 80;
    size_t rows = 24;
  };
  [[nodiscard]] Size size() const;
  // The number of columns in a line; unlimited if the output is not a terminal.
  [[nodiscard]] size_t width() const { return is_terminal_ ? size().columns : SIZE_MAX; }

  // Returns the next line of standard input without its newline, or nothing at the end of the input
  // or after a failure. A last line without a newline counts only if `take_unended` is set.
  [[nodiscard]] std::optional<std::string> ReadLine(bool take_unended = false);
  // Returns the rest of standard input.
  [[nodiscard]] Result<std::string> ReadAll();
  // Returns the failure of the last read: an error, or CANCELLED after a signal.
  [[nodiscard]] const Status& input_status() const { return input_status_; }
  // Prompts for a password on the terminal without showing the input.
  [[nodiscard]] std::optional<std::string> PromptPassword(std::string_view prompt);

 private:
  // Reads more of standard input into pending_. Returns false at its end or after a failure.
  bool Fill();

  const bool is_terminal_;
  const bool coloured_;
  Mutex mutex_;  // keeps the texts of several threads apart
  std::string pending_;
  Status input_status_;
};

}  // namespace keel::ctl
