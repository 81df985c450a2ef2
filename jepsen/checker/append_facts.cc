#include "jepsen/checker/append_facts.h"

#include <algorithm>
#include <unordered_set>

#include "jepsen/checker/search/model.h"

namespace keel::jepsen {
namespace {

std::vector<AppendFacts::Element> ElementsOf(const Value& list) {
  std::vector<AppendFacts::Element> elements;
  for (const Value& element : list.items) elements.push_back(element.Canonical());
  return elements;
}

bool IsBeginning(const std::vector<std::string>& beginning, const std::vector<std::string>& of) {
  return beginning.size() <= of.size() &&
         std::equal(beginning.begin(), beginning.end(), of.begin());
}

bool IsEnd(const std::vector<std::string>& end, const std::vector<std::string>& of) {
  return end.size() <= of.size() && std::equal(end.rbegin(), end.rend(), of.rbegin());
}

}  // namespace

Result<AppendFacts> AppendFacts::Gather(std::span<const Operation> operations) {
  AppendFacts facts;
  for (const Operation& operation : operations) {
    auto parts = ParseTxn(operation, true);
    if (!parts.ok()) return parts.status();
    for (const MicroOp& part : *parts) {
      if (part.kind == MicroOp::Kind::kWrite) {
        return BadOperation(operation,
                            "the model append has no writes; try --model multi-register");
      }
      const bool is_list = part.value.IsNil() || part.value.IsSequence();
      if (part.kind == MicroOp::Kind::kRead && part.is_known && !is_list) {
        return BadOperation(operation, "a read of a list must return [...], not " +
                                           part.value.ToString().substr(0, 60));
      }
    }
    facts.txns_.push_back({.operation = &operation, .parts = *std::move(parts)});
  }
  facts.is_observed_.resize(facts.txns_.size());
  for (size_t i = 0; i < facts.txns_.size(); i++) facts.NoteAppends(i);
  return facts;
}

bool AppendFacts::HasHappened(size_t txn) const {
  return txns_[txn].operation->outcome == Outcome::kOk || is_observed_[txn];
}

void AppendFacts::NoteAppends(size_t txn) {
  std::map<std::string, Append*> last;
  for (const MicroOp& part : txns_[txn].parts) {
    if (part.kind != MicroOp::Kind::kAppend) continue;
    List& list = lists_[part.key.Canonical()];
    list.key = part.key;
    const auto [found, is_new] = list.appends.try_emplace(
        part.value.Canonical(), Append{.txn = txn, .position = 0, .is_last = true});
    if (!is_new) has_ambiguous_elements_ = true;
    Append*& previous = last[part.key.Canonical()];
    if (!is_new) continue;
    if (previous != nullptr) {
      previous->is_last = false;
      found->second.position = previous->position + 1;
    }
    previous = &found->second;
  }
}

std::optional<Judgement> AppendFacts::FindAnomaly() {
  for (size_t i = 0; i < txns_.size(); i++) {
    if (txns_[i].operation->outcome != Outcome::kOk) continue;
    if (auto wrong = NoteReads(i)) return wrong;
  }
  for (auto& [name, list] : lists_) {
    for (const Read& read : list.reads) {
      if (auto wrong = CheckRead(list, read)) return wrong;
      for (const Element& element : read.elements) {
        is_observed_[list.appends.at(element).txn] = true;
      }
    }
    if (auto wrong = CheckOrder(&list)) return wrong;
  }
  return std::nullopt;
}

// Removes the transaction's own appends from its reads. The remaining parts must then agree with
// each other.
std::optional<Judgement> AppendFacts::NoteReads(size_t txn) {
  struct Seen {
    std::optional<std::vector<Element>> before;  // elements of other transactions that it read
    std::vector<Element> own;
  };
  std::map<std::string, Seen> seen;
  for (const MicroOp& part : txns_[txn].parts) {
    Seen& list = seen[part.key.Canonical()];
    if (part.kind == MicroOp::Kind::kAppend) {
      list.own.push_back(part.value.Canonical());
      continue;
    }
    if (!part.is_known) continue;
    std::vector<Element> elements = ElementsOf(part.value);
    const bool has_own = IsEnd(list.own, elements);
    if (has_own) elements.resize(elements.size() - list.own.size());
    if (!has_own || (list.before && *list.before != elements)) {
      return Wrong("internal",
                   "a transaction does not see its own earlier reads or appends, at key " +
                       part.key.ToString(),
                   {txn});
    }
    if (list.before) continue;
    list.before = elements;
    List& whole = lists_[part.key.Canonical()];
    whole.key = part.key;
    whole.reads.push_back({.txn = txn, .elements = std::move(elements)});
  }
  return std::nullopt;
}

std::optional<Judgement> AppendFacts::CheckRead(const List& list, const Read& read) const {
  std::unordered_set<Element> once;
  for (const Element& element : read.elements) {
    const auto append = list.appends.find(element);
    const std::string where = element + " at key " + list.key.ToString();
    if (append == list.appends.end()) {
      return Wrong("unwritten", "a read returned an element that no transaction appended: " + where,
                   {read.txn});
    }
    const size_t writer = append->second.txn;
    if (txns_[writer].operation->outcome == Outcome::kFailed) {
      return Wrong("G1a", "a read returned an element of a failed transaction: " + where,
                   {writer, read.txn});
    }
    if (!once.insert(element).second) {
      return Wrong("duplicate", "a read returned an element twice that was appended once: " + where,
                   {writer, read.txn});
    }
    if (writer == read.txn) {
      return Wrong("internal", "a transaction read its own element before it appended it: " + where,
                   {read.txn});
    }
  }
  if (read.elements.empty()) return std::nullopt;
  const Append& last = list.appends.at(read.elements.back());
  if (last.is_last) return std::nullopt;
  return Wrong("G1b",
               "a read saw only a part of a transaction, which appended more after " +
                   read.elements.back() + " at key " + list.key.ToString(),
               {last.txn, read.txn});
}

std::optional<Judgement> AppendFacts::CheckOrder(List* list) {
  for (const Read& read : list->reads) {
    if (read.elements.size() <= list->order.size()) continue;
    list->order = read.elements;
    list->longest_reader = read.txn;
  }
  for (const Read& read : list->reads) {
    if (IsBeginning(read.elements, list->order)) continue;
    return Wrong("incompatible-order",
                 "two reads of key " + list->key.ToString() +
                     " return the list in different orders: neither is a prefix of the other",
                 {read.txn, list->longest_reader});
  }
  return CheckOwnOrder(*list);
}

// Checks that the appends of each transaction keep their order, without a missing element between
// them.
std::optional<Judgement> AppendFacts::CheckOwnOrder(const List& list) const {
  std::set<std::pair<size_t, size_t>> seen;
  for (const Element& element : list.order) {
    const Append& append = list.appends.at(element);
    seen.emplace(append.txn, append.position);
    if (append.position == 0 || seen.contains({append.txn, append.position - 1})) continue;
    return Wrong("G1b",
                 "the elements that one transaction appended to key " + list.key.ToString() +
                     " were read in a different order, or with an element missing before " +
                     element,
                 {append.txn, list.longest_reader});
  }
  return std::nullopt;
}

Judgement AppendFacts::Wrong(std::string anomaly, std::string reason,
                             const std::set<size_t>& txns) const {
  Judgement judgement;
  judgement.verdict = Verdict::kNotLinearizable;
  judgement.anomaly = std::move(anomaly);
  judgement.reason = std::move(reason);
  for (const size_t txn : txns) judgement.counterexample.push_back(*txns_[txn].operation);
  return judgement;
}

}  // namespace keel::jepsen
