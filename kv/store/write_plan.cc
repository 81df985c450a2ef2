#include "kv/store/write_plan.h"

#include <utility>

namespace keel::kv {

void WritePlan::Put(const PutOp* op) {
  if (keys_.IsDeleted(op->key) || !keys_.PlanPut(op))
    Refuse(RefuseForKey(KvError::kDuplicateKey, op->key));
  changes_.emplace_back(op);
}

bool WritePlan::DropDeletedPuts() {
  const auto is_deleted = [this](const Change& change) {
    const auto* const put = std::get_if<const PutOp*>(&change);
    return put != nullptr && keys_.IsDeleted((*put)->key);
  };
  return std::erase_if(changes_, is_deleted) > 0;
}

void WritePlan::PutComputed(PutOp op) {
  const auto earlier = computed_.find(op.key);
  if (earlier != computed_.end() && !keys_.IsDeleted(op.key)) {
    earlier->second->value = std::move(op.value);
    return;
  }
  PutOp* const kept = Keep(std::move(op));
  computed_.emplace(kept->key, kept);
  Put(kept);
}

const PutOp* WritePlan::FindComputed(std::string_view key) const {
  const auto found = computed_.find(key);
  return found == computed_.end() ? nullptr : found->second;
}

bool WritePlan::IsOverBudget(uint64_t more_bytes) const {
  if (budget_.is_trial) more_bytes += keys_.cursors() * kSearchCostBytes;
  return budget_.bytes != 0 && spent_bytes_ + keys_.skipped_bytes() + more_bytes > budget_.bytes;
}

void WritePlan::Refuse(Outcome refusal) {
  if (!refusal_.has_value()) refusal_ = std::move(refusal);
}

}  // namespace keel::kv
