// Leaves Keel's own keys out of a list for people, unless the user has asked for them. Index
// entries would otherwise bury the user's keys. The command's thread uses it.
#pragma once

#include <string_view>

#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

inline constexpr std::string_view kOwnKeysPrefix = "__keel/";

class OwnKeyFilter {
 public:
  // `wanted` is the key or prefix that the user has named.
  explicit OwnKeyFilter(std::string_view wanted) : is_wanted_(wanted.starts_with("__keel")) {}

  [[nodiscard]] bool Hides(std::string_view key) {
    const bool hides = !is_wanted_ && key.starts_with(kOwnKeysPrefix);
    has_hidden_ |= hides;
    return hides;
  }
  void NoteIfHidden(Terminal& terminal) const {
    if (has_hidden_) terminal.Note("Keel's own keys are left out. The prefix __keel/ shows them.");
  }

 private:
  const bool is_wanted_;
  bool has_hidden_ = false;
};

}  // namespace keel::ctl
