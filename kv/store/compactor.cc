#include "kv/store/compactor.h"

#include <string>

#include "base/checksum.h"
#include "base/coding.h"
#include "kv/engine/value_files.h"
#include "kv/index/revision_index.h"
#include "kv/index/state.h"

namespace keel::kv {

namespace {

// Longer keys would make the stops take too much space.
constexpr size_t kStopKeyBytesMax = 1'024;

// Tells the collector about the value of a version that is about to be deleted. A search for each
// would slow the compaction down, so one in kSampleEvery stands for the others.
void CountGarbageBytes(Engine* engine, const std::string& data_key) {
  constexpr uint64_t kSampleEvery = 32;
  if (engine->values() == nullptr || Checksum(data_key) % kSampleEvery != 0) return;
  std::string bytes;
  DataRecord record;
  const Result<bool> found = engine->Get(data_key, &bytes);
  if (!found.ok() || !*found || !DecodeData(bytes, &record)) return;
  engine->values()->CountGarbageBytes(kSampleEvery * record.pointer.size_bytes);
}

}  // namespace

void Compactor::DeleteVersion(const std::string& key, WriteBatch* batch, NewStops* stops) const {
  const uint64_t hash = Checksum(key, stops_.secret);
  const bool is_stop = hash % stops_.one_in == 0 && key.size() <= kStopKeyBytesMax &&
                       stops->try_emplace(hash / stops_.one_in % stops_.slots, key).second;
  if (!is_stop) batch->Delete(key);
}

Status Compactor::PutStops(const NewStops& stops, WriteBatch* batch) const {
  for (const auto& [slot, key] : stops) {
    const std::string slot_key = layout::NumberKey(Family::kStops, slot);
    std::string older;
    KEEL_ASSIGN_OR_RETURN(const bool is_taken, engine_->Get(slot_key, &older));
    if (is_taken) batch->Delete(older);
    batch->Put(slot_key, key);
    batch->Put(key, EncodeData({.deleted = true, .sub = kStopSub}));
  }
  return {};
}

Result<Revision> Compactor::ReadCursor(const EngineSnapshot* snapshot) const {
  const std::string key = layout::NameKey(Family::kState, kCompactedToName);
  std::string bytes;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine_->Get(key, &bytes, snapshot));
  uint64_t cursor = 0;
  ByteReader reader(bytes);
  if (found && !(reader.ReadVarint64(&cursor) && reader.AtEnd())) return UndecodableRecord(key);
  return Revision(cursor);
}

Result<bool> Compactor::Step(Revision target, size_t records_max) {
  KEEL_ASSIGN_OR_RETURN(const Revision cursor, ReadCursor());
  if (cursor >= target) return true;
  WriteBatch batch;
  NewStops stops;
  const auto iterator = engine_->Iterate({.snapshot = nullptr, .fill_cache = false});
  Revision reached = target;
  Revision last;
  size_t records = 0;
  ChangeIterator changes(iterator.get(), cursor);
  while (changes.Next()) {
    const Revision at = changes->revision();
    const RevisionRecord& record = changes->change();
    if (at > target) break;
    // A step ends only between revisions, because its cursor is a revision. It must get past the
    // cursor, whose changes it reads again.
    if (++records > records_max && at != last && last > cursor) {
      reached = last;
      break;
    }
    last = at;
    if (!record.previous.IsNone()) {
      const std::string replaced = layout::DataKey(record.key, record.previous);
      CountGarbageBytes(engine_, replaced);
      DeleteVersion(replaced, &batch, &stops);
    }
    // A reader or a watcher may still start at the target itself, so its record stays.
    if (at == target) continue;
    if (changes->is_at_end()) batch.Delete(iterator->key());
    if (record.kind == EventKind::kDelete) {
      DeleteVersion(layout::DataKey(record.key, at), &batch, &stops);
    }
  }
  KEEL_RETURN_IF_ERROR(changes.status());
  KEEL_RETURN_IF_ERROR(PutStops(stops, &batch));
  const std::string times_end = layout::TimesKey(reached);
  for (iterator->Seek(layout::TimesKey(cursor)); iterator->Valid() && iterator->key() < times_end;
       iterator->Next()) {
    batch.Delete(iterator->key());
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  std::string value;
  AppendVarint64(&value, reached.value());
  batch.Put(layout::NameKey(Family::kState, kCompactedToName), value);
  KEEL_RETURN_IF_ERROR(engine_->Write(batch, Index()));
  if (ValueFiles* values = engine_->values()) values->CountGarbage(records);
  return reached >= target;
}

}  // namespace keel::kv
