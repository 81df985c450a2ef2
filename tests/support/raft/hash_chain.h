// A chain of hashes, one for each index of a log; each hash covers all entries up to its index.
//
// Two logs with the same hash at an index have the same entries up to it, so the invariants can
// compare whole prefixes by comparing one number. Appending, truncating and looking up are O(1)
// amortised. One thread at a time may use a chain.
#pragma once

#include <vector>

#include "raft/types.h"

namespace keel::raft {

class HashChain {
 public:
  struct Link {
    Term term;
    uint64_t chain = 0;

    friend bool operator==(const Link&, const Link&) = default;
  };

  HashChain() : links_(1) {}

  // Returns the link for `entry`, which follows the entry of `before`.
  [[nodiscard]] static Link Extend(const Link& before, const Entry& entry);

  [[nodiscard]] Index base() const { return base_; }
  [[nodiscard]] Index last() const { return base_ + (links_.size() - 1); }
  [[nodiscard]] bool Holds(Index index) const { return index >= base_ && index <= last(); }
  // Requires Holds(index).
  [[nodiscard]] const Link& At(Index index) const { return links_[index - base_]; }
  // Returns whether both chains hold `index` and agree in all entries up to it.
  [[nodiscard]] bool AgreesAt(const HashChain& other, Index index) const {
    return Holds(index) && other.Holds(index) && At(index) == other.At(index);
  }

  // Drops all links. The log then begins after `base`, whose link is `at_base`.
  void Reset(Index base, const Link& at_base);
  // Drops `from` and all later links. Requires from > base().
  void TruncateFrom(Index from);
  // Requires that `entry` follows the last one.
  const Link& Append(const Entry& entry);
  void AppendLink(const Link& link) { links_.push_back(link); }
  // Makes `index` the base and keeps all later links. Requires Holds(index).
  void RaiseBase(Index index);

 private:
  Index base_;
  std::vector<Link> links_;  // the first link belongs to the base
};

}  // namespace keel::raft
