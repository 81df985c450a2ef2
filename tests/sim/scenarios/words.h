// Reads the words of a command line from left to right and remembers the first error.
//
// A Take function that fails returns a default value and records the error. A command reads all its
// arguments and then calls ok() once before it acts. One thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "raft/types.h"
#include "tests/support/raft/wire.h"

namespace keel::raft {

class Words {
 public:
  explicit Words(std::string_view line);

  [[nodiscard]] bool AtEnd() const { return next_ == words_.size(); }
  // Consumes the next word and returns true if it is equal to `word`.
  bool TakeIf(std::string_view word);
  [[nodiscard]] std::string Peek() const { return AtEnd() ? "" : words_[next_]; }
  std::string Take(std::string_view what);
  uint64_t TakeNumber(std::string_view what);
  NodeId TakeNode() { return NodeId(TakeNumber("a member")); }
  Index TakeIndex() { return Index(TakeNumber("an index")); }
  Term TakeTerm() { return Term(TakeNumber("a term")); }
  // Reads numbers until the end, or until a word that is not a number.
  std::vector<NodeId> TakeNodes();
  // Reads a link such as "1>2".
  Link TakeLink();
  // Reads a position such as "4:2".
  Position TakePosition();
  // Returns all remaining words, separated by single spaces.
  std::string TakeRest();

  void Fail(std::string why);
  [[nodiscard]] bool ok() const { return failure_.empty(); }
  [[nodiscard]] const std::string& failure() const { return failure_; }

 private:
  std::vector<std::string> words_;
  size_t next_ = 0;
  std::string failure_;
};

}  // namespace keel::raft
