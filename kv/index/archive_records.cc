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
    uint64_t body_bytes = 0;
    std::string_view tail;
    reader.ReadVarint64(&record.serial);
    reader.ReadVarint64(&through);
    reader.ReadVarint64(&body_bytes);
    reader.ReadLengthPrefixed(&tail);
    if (!reader.AtEnd()) return UndecodableRecord(KeyOfSlot(record.slot));
    record.through = Index(through);
    record.tail = tail;
    const std::string body_key = KeyOfSlot(record.slot, /*is_body=*/true);
    KEEL_RETURN_IF_ERROR(engine->Get(body_key, &record.body).status());
    if (record.body.size() != body_bytes) return UndecodableRecord(body_key);
  }
  return loaded;
}

void ArchiveRecords::Set(const ArchiveRecord& record, WriteBatch* batch) {
  ArchiveRecord& stored = records_[static_cast<size_t>(record.slot)];
  stored.serial = record.serial;
  stored.through = record.through;
  stored.tail = record.tail;
  if (!record.body.empty()) {
    stored.body = record.body;
    batch->Put(KeyOfSlot(stored.slot, /*is_body=*/true), stored.body);
  }
  std::string bytes;
  for (const uint64_t number :
       {stored.serial, stored.through.value(), uint64_t{stored.body.size()}})
    AppendVarint64(&bytes, number);
  AppendLengthPrefixed(&bytes, stored.tail);
  batch->Put(KeyOfSlot(stored.slot), bytes);
}

void ArchiveRecords::Erase(ArchiveSlot slot, WriteBatch* batch) {
  for (const bool is_body : {false, true}) batch->Delete(KeyOfSlot(slot, is_body));
}

}  // namespace keel::kv
