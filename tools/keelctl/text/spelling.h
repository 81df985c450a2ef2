// Finds the word that a user has probably meant. A pure function; any thread may call it.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace keel::ctl {

// Returns the known word that needs the fewest edits, or "" if none is close.
[[nodiscard]] std::string FindSimilarWord(std::string_view word,
                                          std::span<const std::string_view> known);

}  // namespace keel::ctl
