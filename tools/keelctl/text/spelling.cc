#include "tools/keelctl/text/spelling.h"

#include <algorithm>
#include <vector>

#include "base/text.h"

namespace keel::ctl {
namespace {

// An edit inserts, deletes or replaces a letter, or swaps two neighbours.
size_t CountEdits(const std::string& from, const std::string& to) {
  std::vector<std::vector<size_t>> edits(from.size() + 1, std::vector<size_t>(to.size() + 1));
  for (size_t i = 0; i <= from.size(); ++i) {
    for (size_t j = 0; j <= to.size(); ++j) {
      if (i == 0 || j == 0) {
        edits[i][j] = i + j;
        continue;
      }
      edits[i][j] = std::min({edits[i - 1][j] + 1, edits[i][j - 1] + 1,
                              edits[i - 1][j - 1] + (from[i - 1] == to[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1]) {
        edits[i][j] = std::min(edits[i][j], edits[i - 2][j - 2] + 1);
      }
    }
  }
  return edits.back().back();
}

}  // namespace

std::string FindSimilarWord(std::string_view word, std::span<const std::string_view> known) {
  constexpr size_t kWordBytesMax = 64;
  if (word.size() > kWordBytesMax) return "";
  std::string_view best;
  size_t best_edits = word.size() < 6 ? 2 : 3;
  for (const std::string_view one : known) {
    const size_t edits = CountEdits(LowerCase(word), LowerCase(one));
    if (edits >= best_edits) continue;
    best = one;
    best_edits = edits;
  }
  return std::string(best);
}

}  // namespace keel::ctl
