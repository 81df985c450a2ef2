// Finds the lines in which two texts differ. A pure function; any thread may call it.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace keel::ctl {

struct DiffLine {
  char sign = ' ';        // '-' only before, '+' only after, ' ' in both
  std::string_view text;  // points into an argument
};

// Returns all lines in their order. As many as possible are common, unless the first and the last
// difference are thousands of lines apart.
[[nodiscard]] std::vector<DiffLine> DiffLines(std::span<const std::string> before,
                                              std::span<const std::string> after);

}  // namespace keel::ctl
