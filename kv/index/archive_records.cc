#include "kv/index/archive_records.h"

#include <string>

#include "base/coding.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"

namespace keel::kv {

namespace {

// The body has a key of its own, because it is large and rarely changes.
std::string KeyOfSlot(ArchiveSlot slot, bool is_body = false) {
  return layout::NameKey(Family::kState,
                         slot == ArchiveSlot::kCatalogue ? kArchivedName : kRehearsedName) +
         (is_body ? "-body" : "");
}

}  // namespace

Result<ArchiveRecords> ArchiveRecords::Load(Engine* engine) {
  ArchiveRecords loaded;
  for (ArchiveRecord& record : loaded.records_) {
    std::string bytes;
    KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(KeyOfSlot(record.slot), &bytes));
    if (!found) continue;
    ByteReader reader(bytes);
    uint64_t through = 0;
    if (!reader.ReadVarint64(&record.serial) || !reader.ReadVarint64(&through))
      return UndecodableRecord(KeyOfSlot(record.slot));
    record.through = Index(through);
    record.tail = reader.rest();
    KEEL_RETURN_IF_ERROR(
        engine->Get(KeyOfSlot(record.slot, /*is_body=*/true), &record.body).status());
  }
  return loaded;
}

void ArchiveRecords::Set(const ArchiveRecord& record, WriteBatch* batch) {
  ArchiveRecord& stored = records_[static_cast<size_t>(record.slot)];
  stored.serial = record.serial;
  stored.through = record.through;
  stored.tail = record.tail;
  std::string bytes;
  AppendVarint64(&bytes, stored.serial);
  AppendVarint64(&bytes, stored.through.value());
  batch->Put(KeyOfSlot(stored.slot), bytes + stored.tail);
  if (record.body.empty()) return;
  stored.body = record.body;
  batch->Put(KeyOfSlot(stored.slot, /*is_body=*/true), stored.body);
}

void ArchiveRecords::Erase(ArchiveSlot slot, WriteBatch* batch) {
  for (const bool is_body : {false, true}) batch->Delete(KeyOfSlot(slot, is_body));
}

}  // namespace keel::kv
