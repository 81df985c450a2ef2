#include "kv/store/switchover.h"

#include <algorithm>
#include <string>

#include "base/coding.h"
#include "kv/index/state.h"

namespace keel::kv {

Status Switchover::Load(Engine* engine) {
  std::string record;
  KEEL_ASSIGN_OR_RETURN(holds_leases_,
                        engine->Get(layout::NameKey(Family::kState, kLeasesHeldName), &record));
  const std::string predecessor_key = layout::NameKey(Family::kState, kPredecessorName);
  KEEL_ASSIGN_OR_RETURN(const bool has_predecessor, engine->Get(predecessor_key, &record));
  if (has_predecessor && !ByteReader(record).ReadVarint64(&predecessor_id_)) {
    return UndecodableRecord(predecessor_key);
  }
  const std::string key = layout::NameKey(Family::kState, kFencedName);
  KEEL_ASSIGN_OR_RETURN(const bool is_fenced, engine->Get(key, &record));
  if (!is_fenced) return {};
  ByteReader reader(record);
  uint8_t step = 0;
  reader.ReadByte(&step);
  reader.ReadVarint64(&fence_.target_id);
  fence_.fence = static_cast<Fence>(step);
  return reader.AtEnd() && fence_.fence <= Fence::kReadsAndWrites ? Status()
                                                                  : UndecodableRecord(key);
}

KvError Switchover::SetFence(const FenceOp& op, WriteBatch* batch) {
  const std::string key = layout::NameKey(Family::kState, kFencedName);
  if (op.fence == Fence::kNone) {
    fence_ = {};
    batch->Delete(key);
    return KvError::kNone;
  }
  if (fence() != Fence::kNone && op.target_id != target_id()) return KvError::kFenced;
  // Somebody has lifted the fence after its first step, so the target may lack writes.
  if (fence() == Fence::kNone && op.fence != Fence::kWrites) return KvError::kFenceLifted;
  fence_ = {.fence = std::max(fence(), op.fence), .target_id = op.target_id};
  std::string record(1, static_cast<char>(fence()));
  AppendVarint64(&record, target_id());
  batch->Put(key, record);
  return KvError::kNone;
}

void Switchover::HoldLeases(bool holds, WriteBatch* batch) {
  holds_leases_ = holds;
  const std::string key = layout::NameKey(Family::kState, kLeasesHeldName);
  if (holds) return batch->Put(key, "1");
  batch->Delete(key);
}

void Switchover::SetPredecessor(uint64_t cluster_id, WriteBatch* batch) {
  predecessor_id_ = cluster_id;
  std::string record;
  AppendVarint64(&record, cluster_id);
  batch->Put(layout::NameKey(Family::kState, kPredecessorName), record);
}

}  // namespace keel::kv
