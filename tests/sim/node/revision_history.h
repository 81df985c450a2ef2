// Records every revision of the key space as the members publish it, and when it was first seen.
//
// All members must publish the same revisions. Each written value contains the number of its
// operation, so the record shows where an operation took effect, and whether it did so twice. It
// survives the death of members and their compactions. One thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "kv/command/types.h"

namespace keel::nodesim {

using OpNumber = uint64_t;

// Returns the value that operation `op` writes: "<operation> <text>".
[[nodiscard]] std::string ValueOf(OpNumber op, std::string_view text);
[[nodiscard]] OpNumber OpOfValue(std::string_view value);
[[nodiscard]] std::string_view TextOfValue(std::string_view value);

class RevisionHistory {
 public:
  // The revision of the first change.
  static constexpr Revision kFirst{2};

  // Returns the error that it found, or an empty string.
  [[nodiscard]] std::string Add(std::shared_ptr<const kv::RevisionEvents> published,
                                uint64_t now_us);

  [[nodiscard]] Revision last() const { return Revision(kFirst.value() + entries_.size() - 1); }
  // Requires kFirst <= revision <= last().
  [[nodiscard]] const kv::RevisionEvents& At(Revision revision) const {
    return *entries_[revision.value() - kFirst.value()].published;
  }
  [[nodiscard]] uint64_t SeenUs(Revision revision) const {
    return entries_[revision.value() - kFirst.value()].seen_us;
  }
  // Returns the revision at which the operation took effect, or none.
  [[nodiscard]] Revision RevisionOf(OpNumber op) const;
  // Returns the last event of `key` up to revision `at`; null if there is none.
  [[nodiscard]] const kv::Event* LastOf(std::string_view key, Revision at) const;
  // Returns all keys that were ever written.
  [[nodiscard]] std::vector<std::string> Keys() const;

 private:
  struct Entry {
    std::shared_ptr<const kv::RevisionEvents> published;
    uint64_t seen_us = 0;
  };
  std::vector<Entry> entries_;
  std::unordered_map<OpNumber, Revision> places_;
  std::map<std::string, std::vector<Revision>, std::less<>> touched_;  // ascending
};

}  // namespace keel::nodesim
