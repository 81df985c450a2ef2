#include "kv/store/preview.h"

#include <string>
#include <utility>
#include <variant>

#include "kv/command/traits.h"

namespace keel::kv {

namespace {

// The queries then read the plan, which begins at the revision that they have named.
Revision TakeRevision(const ReadView& view, TxnOp* txn) {
  Revision named;
  for (RequestOp& op : txn->success) {
    if (auto* const query = std::get_if<QueryOp>(&op)) named = std::exchange(query->revision, {});
  }
  return named.IsNone() ? view.revision() : named;
}

}  // namespace

Preview::Preview(const ReadView& view, TxnOp txn, uint64_t budget_bytes)
    : view_(view),
      txn_(std::move(txn)),
      state_{.revision = TakeRevision(view, &txn_)},
      applier_({.tables = &tables_,
                .state = &state_,
                .budget_bytes = budget_bytes,
                .now_ms = view.clock().time_ms,
                .view = &view}) {
  applier_.plan().BeginSteps();
  const KvError refused = view.CheckRevision(state_.revision);
  if (refused != KvError::kNone) applier_.plan().Refuse({.error = refused});
  done_ = txn_.success.empty() || refused != KvError::kNone;
}

Status Preview::LoadTables() {
  for (const RequestOp& op : txn_.success) {
    const std::string name(TraitsOfOp(op).keys.table());
    if (name.empty() || tables_.Find(name) != nullptr) continue;
    KEEL_ASSIGN_OR_RETURN(std::optional<Table> table, ReadTable(view_, name, state_.revision));
    if (table.has_value()) tables_.by_prefix.emplace(name + '/', *std::move(table));
  }
  return {};
}

Status Preview::PlanNext() {
  const RequestOp& op = txn_.success[result_.results.size()];
  const auto* const query = std::get_if<QueryOp>(&op);
  if (query == nullptr) {
    KEEL_ASSIGN_OR_RETURN(OpResult result, applier_.PlanStep(op));
    // The commit may give other numbers.
    if (std::holds_alternative<InsertOp>(op)) result = InsertResult();
    if (std::holds_alternative<UpdateOp>(op)) result = UpdateResult();
    result_.results.push_back(std::move(result));
    return {};
  }
  if (query_ == nullptr) {
    KEEL_ASSIGN_OR_RETURN(query_, applier_.rows().BeginQuery(*query));
  }
  KEEL_RETURN_IF_ERROR(applier_.rows().StepQuery(*query, query_.get()));
  if (!query_->done()) return {};
  QueryResult result = std::exchange(query_, nullptr)->TakeResult();
  if (const MaybeRefusal refusal = applier_.rows().inserts().CheckShown(*query, result))
    applier_.plan().Refuse(RefuseForKey(refusal->error, query->range().begin, refusal->details));
  result_.results.emplace_back(std::move(result));
  return {};
}

Result<size_t> Preview::Step() {
  const WritePlan& plan = applier_.plan();
  const uint64_t spent_bytes = plan.spent_bytes();
  KEEL_RETURN_IF_ERROR(std::exchange(has_begun_, true) ? PlanNext() : LoadTables());
  done_ = plan.HasFailed() || applier_.rows().has_conflict() ||
          result_.results.size() == txn_.success.size();
  return plan.spent_bytes() - spent_bytes;
}

Outcome Preview::TakeOutcome() {
  const WritePlan& plan = applier_.plan();
  Outcome outcome{.answer = applier_.rows().has_conflict() ? TxnResult() : std::move(result_)};
  if (plan.refusal().has_value()) outcome = *plan.refusal();
  if (plan.IsOverBudget()) outcome = {.error = KvError::kOverBudget};
  outcome.revision = view_.revision();
  return outcome;
}

}  // namespace keel::kv
