// Draws tables. Draw() has borders of + - | like etcdctl, with centred headings in capitals and
// cells aligned to the right. Pure functions; any thread may call them.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace keel::ctl {

struct Table {
  enum class Align { kLeft, kRight };
  std::vector<std::string> heading;
  std::vector<std::vector<std::string>> rows;
  Align align = Align::kRight;

  // Ends with a newline after the last border.
  [[nodiscard]] std::string Draw() const;
  // Draws the table without borders, with two spaces between the columns and cells aligned to the
  // left, as on keelctl's own screens. `indent` is put before each line. Escape sequences in cells
  // do not count for the width.
  [[nodiscard]] std::string DrawPlain(const std::string& indent = "") const;
  // Draws like DrawPlain, but removes columns in the order of `spare` until the lines fit into
  // `width`.
  [[nodiscard]] std::string DrawWithin(size_t width, const std::vector<std::string>& spare) const;
};

}  // namespace keel::ctl
