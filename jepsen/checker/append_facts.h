// Derives from the reads of lists which transaction wrote each element and in which order each list
// grew.
//
// A read returns the whole list, so the longest read shows the order of the appends, and every
// other read must be a prefix of it. FindAnomaly reports histories that no order can explain, for
// example if a read returned an element of a failed transaction. Use the object on one thread, and
// keep the operations alive.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "jepsen/checker/search/txn.h"
#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {

class AppendFacts {
 public:
  struct Txn {
    const Operation* operation;
    std::vector<MicroOp> parts;
  };
  // An element of a list, as canonical text.
  using Element = std::string;
  struct Append {
    size_t txn;
    size_t position;  // index among the appends of the transaction to this list
    bool is_last;     // whether this is the last of these appends
  };
  struct Read {
    size_t txn;
    // the elements without those that the transaction itself appended
    std::vector<Element> elements;
  };
  struct List {
    Value key;
    std::unordered_map<Element, Append> appends;
    std::vector<Read> reads;
    std::vector<Element> order;  // the longest read, which shows the order of all appends
    size_t longest_reader = 0;
  };

  // Collects the appends. Returns an error if an operation is not a valid transaction.
  static Result<AppendFacts> Gather(std::span<const Operation> operations);

  // Returns an anomaly that is visible without a cycle, such as G1a, G1b, internal or
  // incompatible-order.
  [[nodiscard]] std::optional<Judgement> FindAnomaly();

  // Returns whether two transactions append the same element to one list, so that its writer is
  // unknown.
  [[nodiscard]] bool has_ambiguous_elements() const { return has_ambiguous_elements_; }
  [[nodiscard]] const std::vector<Txn>& txns() const { return txns_; }
  [[nodiscard]] const std::map<std::string, List>& lists() const { return lists_; }
  // Returns whether the transaction certainly took effect: it succeeded, or a read returned one of
  // its elements.
  [[nodiscard]] bool HasHappened(size_t txn) const;

 private:
  void NoteAppends(size_t txn);
  [[nodiscard]] std::optional<Judgement> NoteReads(size_t txn);
  [[nodiscard]] std::optional<Judgement> CheckRead(const List& list, const Read& read) const;
  [[nodiscard]] std::optional<Judgement> CheckOrder(List* list);
  [[nodiscard]] std::optional<Judgement> CheckOwnOrder(const List& list) const;
  [[nodiscard]] Judgement Wrong(std::string anomaly, std::string reason,
                                const std::set<size_t>& txns) const;

  std::vector<Txn> txns_;
  std::map<std::string, List> lists_;
  std::vector<bool> is_observed_;
  bool has_ambiguous_elements_ = false;
};

}  // namespace keel::jepsen
