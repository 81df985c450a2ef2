#include "kv/mvcc/live_quota.h"

#include <string>
#include <utility>

#include "base/coding.h"
#include "kv/mvcc/version_iterator.h"

namespace keel::kv {

// Growth stops at nine tenths of the quota, and may go on below it.
bool LiveQuota::IsNearlyFull() const {
  return state_->live_bytes / 9 * 10 + state_->live_bytes % 9 > quota_bytes_;
}

void LiveQuota::Apply(const LiveQuotaOp& op) {
  has_changed_ |= is_set_ || !op.remove;
  is_set_ = !op.remove;
  quota_bytes_ = op.remove ? 0 : op.quota_bytes;
  is_full_ = false;
}

void LiveQuota::OnChange() {
  has_changed_ |= is_set_;
  is_full_ = is_full_ && IsNearlyFull();
}

bool LiveQuota::HasRoomFor(uint64_t growth_bytes) {
  if (quota_bytes_ == 0) return true;
  if (!is_full_ && state_->live_bytes + growth_bytes <= quota_bytes_) return true;
  if (!is_full_ && IsNearlyFull()) is_full_ = has_changed_ = true;
  return false;
}

Status LiveQuota::Load(Engine* engine, const Layout& layout) {
  const std::string key = layout.Prefix(Family::kQuota);
  std::string record;
  KEEL_ASSIGN_OR_RETURN(is_set_, engine->Get(key, &record));
  if (!is_set_) return {};
  ByteReader reader(record);
  uint64_t numbers[4] = {};
  for (uint64_t& number : numbers) reader.ReadVarint64(&number);
  quota_bytes_ = numbers[0];
  is_full_ = numbers[3] == 1;
  return reader.AtEnd() && numbers[3] <= 1 ? Status() : UndecodableRecord(key);
}

void LiveQuota::Save(const Layout& layout, WriteBatch* batch) {
  if (!std::exchange(has_changed_, false)) return;
  if (!is_set_) return batch->Delete(layout.Prefix(Family::kQuota));
  std::string record;
  for (const uint64_t number :
       {quota_bytes_, state_->live_keys, state_->live_bytes, uint64_t{is_full_}}) {
    AppendVarint64(&record, number);
  }
  batch->Put(layout.Prefix(Family::kQuota), record);
}

}  // namespace keel::kv
