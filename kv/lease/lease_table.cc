#include "kv/lease/lease_table.h"

#include <utility>

#include "base/coding.h"

namespace keel::kv {

size_t LeaseTable::CountOf(uint64_t owner) const {
  const auto found = counts_by_owner_.find(owner);
  return found == counts_by_owner_.end() ? 0 : found->second;
}

void LeaseTable::Count(const Lease& lease, int change) {
  if (lease.owner == 0) return;
  if ((counts_by_owner_[lease.owner] += change) == 0) counts_by_owner_.erase(lease.owner);
}

void LeaseTable::Set(LeaseId id, const Lease& lease, WriteBatch* batch) {
  if (!Contains(id)) batch->Put(layout::AttachedEnd(id), {});
  Count(std::exchange(leases_[id], lease), -1);
  Count(lease, 1);
  std::string value;
  AppendVarint64(&value, lease.ttl_s);
  AppendVarint64(&value, lease.remaining_s);
  if (lease.owner != 0) AppendVarint64(&value, lease.owner);
  batch->Put(layout::NumberKey(Family::kLeases, id.value()), value);
}

void LeaseTable::Remove(LeaseId id, WriteBatch* batch) {
  if (const auto removed = leases_.extract(id)) Count(removed.mapped(), -1);
  batch->Delete(layout::NumberKey(Family::kLeases, id.value()));
  batch->Delete(layout::AttachedEnd(id));
}

Status LeaseTable::Load(EngineIterator* iterator) {
  const std::string family = layout::Prefix(Family::kLeases);
  for (iterator->Seek(family); iterator->Valid() && iterator->key().starts_with(family);
       iterator->Next()) {
    Lease lease;
    ByteReader reader(iterator->value());
    reader.ReadVarint64(&lease.ttl_s);
    reader.ReadVarint64(&lease.remaining_s);
    if (!reader.AtEnd()) reader.ReadVarint64(&lease.owner);
    const std::string_view id = iterator->key().substr(family.size());
    if (!reader.AtEnd() || id.size() != 8) return UndecodableRecord(iterator->key());
    leases_.emplace_hint(leases_.end(), LeaseId(DecodeBigEndian64(id)), lease);
    Count(lease, 1);
  }
  return iterator->status();
}

Result<std::vector<std::string>> AttachedKeys(Engine* engine, LeaseId id) {
  std::vector<std::string> keys;
  const auto iterator = engine->Iterate({});
  const std::string prefix = layout::NumberKey(Family::kAttached, id.value());
  for (iterator->Seek(layout::AttachedBegin(id));
       iterator->Valid() && iterator->key().starts_with(prefix); iterator->Next()) {
    keys.emplace_back(iterator->key().substr(prefix.size()));
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  return keys;
}

}  // namespace keel::kv
