// The checker of the model kv. If all replies contain revisions, these decide the order, and only
// the cases that they leave open need the search over the whole store. Without revisions the
// checker searches each key separately.
#include "jepsen/checker/by_revision.h"
#include "jepsen/checker/check.h"
#include "jepsen/checker/search/parts.h"

namespace keel::jepsen {

CheckResult CheckKv(const CheckRequest& question) {
  auto keyed = TakeKeys(question.operations);
  if (!keyed.ok()) return keyed.status();
  if (!question.model.initial.IsNil() || !HasRevisions(*keyed)) return CheckBySearch(question);
  Judgement by_revision = JudgeByRevision(*keyed);
  if (by_revision.verdict != Verdict::kUnknown) return std::vector{std::move(by_revision)};
  ModelOptions store = question.model;
  store.name = kStoreModel;
  auto searched = SearchPart(*keyed, store, question.limits);
  if (!searched.ok()) return searched.status();
  if (searched->verdict == Verdict::kUnknown) {
    searched->reason = by_revision.reason + "; " + searched->reason;
  }
  return std::vector{*std::move(searched)};
}

}  // namespace keel::jepsen
