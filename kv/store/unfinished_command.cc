#include "kv/store/unfinished_command.h"

#include <string>
#include <vector>

#include "base/mutant.h"
#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/index/state.h"

namespace keel::kv {

namespace {

// Returns the keys of the empty records that a version has while it is the newest.
Result<std::vector<std::string>> IndexKeysOf(Engine* engine, std::string_view key, Revision mod) {
  const std::string at = layout::DataKey(key, mod);
  std::string bytes;
  DataRecord record;
  KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(at, &bytes));
  if (!found || !DecodeData(bytes, &record)) return UndecodableRecord(at);
  std::vector<std::string> keys;
  if (!record.lease.IsNone()) keys.push_back(layout::AttachedKey(record.lease, key));
  if (record.expires_at_ms != 0) keys.push_back(layout::DeadlineKey(record.expires_at_ms, key));
  return keys;
}

Status UndoChange(Engine* engine, const Event& change, WriteBatch* batch) {
  if (change.kind == EventKind::kPut) {
    KEEL_ASSIGN_OR_RETURN(const auto added, IndexKeysOf(engine, change.kv.key, change.kv.mod));
    for (const std::string& key : added) batch->Delete(key);
  }
  batch->Delete(layout::DataKey(change.kv.key, change.kv.mod));
  if (change.previous.IsNone()) return {};
  KEEL_ASSIGN_OR_RETURN(const auto removed, IndexKeysOf(engine, change.kv.key, change.previous));
  for (const std::string& key : removed) batch->Put(key, {});
  return {};
}

// Undoes the changes in one record of the revision index, and deletes it.
Status UndoRecord(Engine* engine, const EngineIterator& at) {
  std::vector<Event> changes;
  ChangeUnpacker record;
  for (record.Reset(at.key(), at.value()); record.Next();) {
    changes.push_back({.kind = record.change().kind,
                       .kv = {.key = std::string(record.change().key), .mod = record.revision()},
                       .previous = record.change().previous});
  }
  if (record.has_failed()) return UndecodableRecord(at.key());
  WriteBatch batch;
  for (; !changes.empty(); changes.pop_back()) {
    KEEL_RETURN_IF_ERROR(UndoChange(engine, changes.back(), &batch));
  }
  batch.Delete(at.key());
  return engine->Write(batch, Index());
}

}  // namespace

Status UndoUnfinishedCommand(Engine* engine, Revision revision) {
  const std::string marker = layout::NameKey(Family::kState, kUnfinishedName);
  std::string unused;
  KEEL_ASSIGN_OR_RETURN(const bool is_unfinished, engine->Get(marker, &unused));
  if (!is_unfinished || KEEL_MUTANT(kKeepsHalfADelete)) return {};
  const std::string first = layout::RevisionKey(revision.Next(), 0);
  const auto at = engine->Iterate({.fill_cache = false});
  at->SeekBefore(layout::RevisionKey(Revision(UINT64_MAX), UINT32_MAX));
  for (; at->Valid() && at->key() >= first; at->Prev()) {
    KEEL_RETURN_IF_ERROR(UndoRecord(engine, *at));
  }
  KEEL_RETURN_IF_ERROR(at->status());
  WriteBatch batch;
  batch.Delete(marker);
  return engine->Write(batch, Index());
}

}  // namespace keel::kv
