#include "kv/store/switchover.h"

#include <algorithm>
#include <string>
#include <utility>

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
  KEEL_RETURN_IF_ERROR(LoadRejected(engine));
  const std::string key = layout::NameKey(Family::kState, kFencedName);
  KEEL_ASSIGN_OR_RETURN(const bool is_fenced, engine->Get(key, &record));
  if (!is_fenced) return {};
  ByteReader reader(record);
  uint8_t step = 0;
  uint8_t is_replaced = 0;
  std::string_view urls;
  reader.ReadByte(&step);
  reader.ReadVarint64(&fence_.target_id);
  reader.ReadByte(&is_replaced);
  reader.ReadLengthPrefixed(&urls);
  is_replaced_ = is_replaced != 0;
  fence_.target_urls = urls;
  fence_.fence = static_cast<Fence>(step);
  return reader.AtEnd() && fence_.fence <= Fence::kReadsAndWrites ? Status()
                                                                  : UndecodableRecord(key);
}

Status Switchover::LoadRejected(Engine* engine) {
  const std::string key = layout::NameKey(Family::kState, kRejectedName);
  std::string record;
  KEEL_RETURN_IF_ERROR(engine->Get(key, &record).status());
  std::set<uint64_t> ids;
  for (ByteReader reader(record); !reader.AtEnd();) {
    uint64_t id = 0;
    if (!reader.ReadVarint64(&id)) return UndecodableRecord(key);
    ids.insert(id);
  }
  rejected_ = std::make_shared<std::set<uint64_t>>(std::move(ids));
  return {};
}

// Views share the set, so each change makes a new one.
void Switchover::SetRejected(uint64_t cluster_id, bool is_rejected, WriteBatch* batch) {
  if (rejected_->contains(cluster_id) == is_rejected) return;
  std::set<uint64_t> ids = *rejected_;
  if (ids.erase(cluster_id) == 0) ids.insert(cluster_id);
  std::string record;
  for (const uint64_t id : ids) AppendVarint64(&record, id);
  batch->Put(layout::NameKey(Family::kState, kRejectedName), record);
  rejected_ = std::make_shared<std::set<uint64_t>>(std::move(ids));
}

KvError Switchover::SetFence(const FenceOp& op, const Origin& origin, WriteBatch* batch) {
  const std::string key = layout::NameKey(Family::kState, kFencedName);
  if (op.fence == Fence::kNone) {
    if (fence() != Fence::kNone) SetRejected(target_id(), true, batch);
    fence_ = {};
    batch->Delete(key);
    return KvError::kNone;
  }
  if (fence() != Fence::kNone && op.target_id != target_id()) return KvError::kFenced;
  // Somebody has lifted the fence after its first step, so the target may lack writes.
  if (fence() == Fence::kNone && op.fence != Fence::kWrites) return KvError::kFenceLifted;
  if (origin.IsCluster() && rejected_->contains(op.target_id)) return KvError::kFenceLifted;
  if (fence() == Fence::kNone) {
    SetRejected(op.target_id, false, batch);
    fence_ = op;
    is_replaced_ = origin.IsCluster();
  }
  fence_.fence = std::max(fence(), op.fence);
  std::string record(1, static_cast<char>(fence()));
  AppendVarint64(&record, target_id());
  record.push_back(is_replaced_ ? '\1' : '\0');
  AppendLengthPrefixed(&record, target_urls());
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
