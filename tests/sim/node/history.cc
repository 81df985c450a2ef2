#include "tests/sim/node/history.h"

#include <algorithm>

namespace keel::nodesim {

namespace {

constexpr size_t kFindingsMax = 8;

std::string Name(Revision revision) { return "revision " + std::to_string(revision.value()); }

// Returns the revision of the key's last put, or none if the key does not exist at `at`.
Revision ModOf(const RevisionHistory& revision_history, std::string_view key, Revision at) {
  const kv::Event* last = revision_history.LastOf(key, at);
  return last == nullptr || last->kind == kv::EventKind::kDelete ? Revision() : last->kv.mod;
}

}  // namespace

OpNumber History::Add(Op op) {
  ops_.push_back(std::move(op));
  return ops_.size();
}

// Checks an operation that changed nothing against the state at the revision in its reply.
std::string History::CheckSeen(const Op& op, const RevisionHistory& revision_history) const {
  const Revision mod = ModOf(revision_history, op.key, op.revision);
  switch (op.kind) {
    case OpKind::kRead:
      if (mod == op.mod) return "";
      return "saw " + op.key + " as written at " + Name(op.mod) + ", but at " + Name(op.revision) +
             " it was last written at " + Name(mod);
    case OpKind::kCompareAndPut:
      return mod != op.expected ? "" : "failed although its condition held";
    case OpKind::kDelete:
      return mod.IsNone() ? "" : "deleted nothing although the key existed";
    case OpKind::kTransfer:
      return "";
    case OpKind::kPut:
      return "changed nothing";
  }
  return "";
}

std::string History::CheckOne(OpNumber number, const RevisionHistory& revision_history,
                              std::vector<PlacedOperation>* judged) const {
  const Op& op = At(number);
  const bool ok = op.outcome == Outcome::kOk;
  if (ok && op.revision > revision_history.last()) return "returned a revision that does not exist";
  if (ok && !op.done) {
    judged->push_back({number, op.revision, false});
    return CheckSeen(op, revision_history);
  }
  if (op.kind == OpKind::kRead) return "";
  if (op.kind == OpKind::kDelete) {
    if (!ok) return "";  // a delete event does not name its operation
    judged->push_back({number, op.revision, true});
    const kv::Event* last = revision_history.LastOf(op.key, op.revision);
    const bool is_there =
        last != nullptr && last->kind == kv::EventKind::kDelete && last->kv.mod == op.revision;
    return is_there ? "" : "was acknowledged, but deleted nothing";
  }
  const Revision place = revision_history.RevisionOf(number);
  if (place.IsNone()) return ok ? "was acknowledged, but is missing" : "";
  if (op.outcome == Outcome::kRefused) return "was refused, but took effect";
  if (ok && place != op.revision)
    return "returned another revision than the one at which it took effect";
  judged->push_back({number, place, true});
  if (op.kind != OpKind::kCompareAndPut) return "";
  const Revision before = ModOf(revision_history, op.key, place.Prev());
  return before == op.expected ? "" : "took effect although its condition did not hold";
}

std::vector<std::string> History::Check(const RevisionHistory& revision_history) const {
  std::vector<std::string> findings;
  std::vector<PlacedOperation> judged;
  for (OpNumber number = 1; number <= ops_.size() && findings.size() < kFindingsMax; ++number) {
    const std::string wrong = CheckOne(number, revision_history, &judged);
    if (!wrong.empty()) {
      findings.push_back("operation " + std::to_string(number) + " on " + At(number).key + " " +
                         wrong);
    }
  }
  CheckOrder(std::move(judged), &findings);
  return findings;
}

void History::CheckOrder(std::vector<PlacedOperation> judged,
                         std::vector<std::string>* findings) const {
  const auto returned_us = [this](const PlacedOperation& one) {
    const Op& op = At(one.op);
    return op.outcome == Outcome::kOk ? op.returned_us : UINT64_MAX;
  };
  std::vector<PlacedOperation> by_return = judged;
  std::stable_sort(by_return.begin(), by_return.end(),
                   [&](const PlacedOperation& a, const PlacedOperation& b) {
                     return returned_us(a) < returned_us(b);
                   });
  std::stable_sort(judged.begin(), judged.end(),
                   [this](const PlacedOperation& a, const PlacedOperation& b) {
                     return At(a.op).invoked_us < At(b.op).invoked_us;
                   });
  PlacedOperation floor;  // the latest place of all operations that have returned
  size_t returned = 0;
  for (const PlacedOperation& one : judged) {
    const Op& op = At(one.op);
    for (; returned < by_return.size() && returned_us(by_return[returned]) < op.invoked_us;
         ++returned) {
      if (by_return[returned].place > floor.place) floor = by_return[returned];
    }
    const bool fits = one.changes ? one.place > floor.place : one.place >= floor.place;
    if (fits) continue;
    findings->push_back("operation " + std::to_string(one.op) + " on " + op.key + " is placed at " +
                        Name(one.place) + "; operation " + std::to_string(floor.op) +
                        ", which returned before it began, at " + Name(floor.place));
    if (findings->size() >= kFindingsMax) return;
  }
}

}  // namespace keel::nodesim
