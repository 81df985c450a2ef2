#include "kv/store/write_plan.h"

#include <utility>

namespace keel::kv {

void WritePlan::Put(const PutOp* op) {
  if (!has_steps_ && keys_.Changes(op->key))
    return Refuse(RefuseForKey(KvError::kDuplicateKey, op->key));
  keys_.PlanPut(op);
  changes_.emplace_back(op);
}

// A key that is put several times changes at the place of its first put.
bool WritePlan::KeepNetChanges() {
  std::set<std::string_view> placed;
  for (Change& change : changes_) {
    auto* const put = std::get_if<const PutOp*>(&change);
    if (put == nullptr) continue;
    const PutOp* const last = keys_.FindPut((*put)->key);
    const bool is_dropped = keys_.IsDeleted(last->key) || placed.contains(last->key);
    if (last != *put) placed.insert(last->key);
    *put = is_dropped ? nullptr : last;
  }
  const auto is_replaced = [this](const Change& change) {
    if (const auto* const put = std::get_if<const PutOp*>(&change)) return *put == nullptr;
    const auto& parts = std::get<std::vector<KeyRange>>(change);
    return has_steps_ && !parts.empty() && !keys_.IsDeleted(parts.front().begin);
  };
  return std::erase_if(changes_, is_replaced) > 0;
}

void WritePlan::PutComputed(PutOp op) {
  if (computed_.contains(op.key) && !keys_.IsDeleted(op.key)) return Replace(std::move(op));
  const PutOp* const kept = Keep(std::move(op));
  computed_.insert(kept->key);
  Put(kept);
}

void WritePlan::Replace(PutOp op) {
  const PutOp* const kept = Keep(std::move(op));
  keys_.PlanPut(kept);
  changes_.emplace_back(kept);
}

bool WritePlan::IsOverBudget(uint64_t more_bytes) const {
  if (budget_.is_trial) more_bytes += keys_.cursors() * kSearchCostBytes;
  return budget_.bytes != 0 && spent_bytes_ + keys_.skipped_bytes() + more_bytes > budget_.bytes;
}

void WritePlan::Refuse(Outcome refusal) {
  if (!refusal_.has_value()) refusal_ = std::move(refusal);
}

}  // namespace keel::kv
