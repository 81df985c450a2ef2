#include "tests/sim/search/fact.h"

#include "tests/support/raft/invariants.h"

namespace keel::raft::search {

namespace {

// Leader completeness (Raft §5.4.3).
bool LacksCommitted(const Fact& leader, const Fact& committed) {
  if (committed.kind != Fact::Kind::kCommitted || leader.term <= committed.term) return false;
  if (leader.kind == Fact::Kind::kElected) return leader.index < committed.index;
  return leader.kind == Fact::Kind::kLeaderLog && leader.index == committed.index &&
         leader.value != committed.value;
}

std::string TermOf(const Fact& fact) { return "term " + std::to_string(fact.term.value()); }

}  // namespace

std::string Contradiction(const Fact& a, const Fact& b) {
  if (LacksCommitted(a, b)) return "the leader of " + TermOf(a) + " lacks a committed entry";
  if (LacksCommitted(b, a)) return "the leader of " + TermOf(b) + " lacks a committed entry";
  if (a.kind != b.kind || a.value == b.value) return "";
  const bool same_term = a.term == b.term;
  const bool same_index = a.index == b.index;
  switch (a.kind) {
    case Fact::Kind::kVote:
      return same_term && a.voter == b.voter ? "a member votes twice in " + TermOf(a) : "";
    case Fact::Kind::kElected:
      return same_term ? TermOf(a) + " has two leaders" : "";
    case Fact::Kind::kEntry:
      return same_term && same_index ? "two logs differ up to " + EntryAt(a.index) : "";
    case Fact::Kind::kLeaderLog:
      return same_term && same_index ? "a member acknowledges another " + EntryAt(a.index) +
                                           " than the leader of " + TermOf(a) + " has"
                                     : "";
    case Fact::Kind::kCommitted:
      return same_index ? "two different entries are committed as " + EntryAt(a.index) : "";
  }
  return "";
}

}  // namespace keel::raft::search
