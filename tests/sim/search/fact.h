// A fact is something that a member has done, and that stays true for the rest of a run.
//
// The rules of Raft that concern several members are checked as contradictions between two facts.
// So no rule needs to look at two members at once, and the order of the facts does not matter.
#pragma once

#include <compare>
#include <string>

#include "raft/types.h"

namespace keel::raft::search {

struct Fact {
  enum class Kind : uint8_t {
    kVote,       // `voter` has voted in `term` for the member `value`
    kElected,    // the member `value` has won `term`, with a log that ended at `index`
    kEntry,      // the entry of `term` at `index`, with the term before it, has the hash `value`
    kLeaderLog,  // the leader of `term` has an entry of the term `value` at `index`
    kCommitted,  // a member in `term` has committed an entry of the term `value` at `index`
  };

  Kind kind = Kind::kVote;
  Term term;
  Index index;
  NodeId voter;
  uint64_t value = 0;

  friend auto operator<=>(const Fact&, const Fact&) = default;
};

// Returns the rule that is broken if both facts hold, or "" if they agree.
[[nodiscard]] std::string Contradiction(const Fact& a, const Fact& b);

}  // namespace keel::raft::search
