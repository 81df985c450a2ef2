#include "tools/keelctl/text/line_diff.h"

#include <algorithm>
#include <cstdint>

namespace keel::ctl {
namespace {

using Lines = std::span<const std::string>;

// Limits the table to 32 MB. The shorter text then has at most 4,000 lines.
constexpr size_t kDiffCellsMax = 16'000'000;

void AppendLines(char sign, Lines lines, std::vector<DiffLine>* diff) {
  for (const std::string& line : lines) diff->push_back({sign, line});
}

// Follows a longest common subsequence.
void AppendDifference(Lines before, Lines after, std::vector<DiffLine>* diff) {
  const size_t width = after.size() + 1;
  size_t i = 0;
  size_t j = 0;
  if ((before.size() + 1) * width <= kDiffCellsMax) {
    // The number of common lines of `before` from a row on and `after` from a column on.
    std::vector<uint16_t> common((before.size() + 1) * width);
    for (size_t row = before.size(); row-- > 0;) {
      for (size_t column = after.size(); column-- > 0;) {
        const size_t at = row * width + column;
        common[at] = before[row] == after[column]
                         ? static_cast<uint16_t>(common[at + width + 1] + 1)
                         : std::max(common[at + width], common[at + 1]);
      }
    }
    while (i < before.size() && j < after.size()) {
      if (before[i] == after[j]) {
        diff->push_back({' ', before[i++]});
        ++j;
      } else if (common[(i + 1) * width + j] >= common[i * width + j + 1]) {
        diff->push_back({'-', before[i++]});
      } else {
        diff->push_back({'+', after[j++]});
      }
    }
  }
  AppendLines('-', before.subspan(i), diff);
  AppendLines('+', after.subspan(j), diff);
}

}  // namespace

std::vector<DiffLine> DiffLines(Lines before, Lines after) {
  const size_t shorter = std::min(before.size(), after.size());
  size_t head = 0;
  while (head < shorter && before[head] == after[head]) ++head;
  size_t tail = 0;
  while (head + tail < shorter &&
         before[before.size() - 1 - tail] == after[after.size() - 1 - tail]) {
    ++tail;
  }
  std::vector<DiffLine> diff;
  AppendLines(' ', before.first(head), &diff);
  AppendDifference(before.subspan(head, before.size() - head - tail),
                   after.subspan(head, after.size() - head - tail), &diff);
  AppendLines(' ', before.last(tail), &diff);
  return diff;
}

}  // namespace keel::ctl
