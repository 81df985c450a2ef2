#include "kv/store/compactor.h"

#include <algorithm>
#include <string>

#include "base/checksum.h"
#include "base/coding.h"
#include "kv/engine/value_files.h"
#include "kv/index/revision_index.h"
#include "kv/index/settings.h"
#include "kv/index/state.h"

namespace keel::kv {

namespace {

// Longer keys would make the stops take too much space.
constexpr size_t kStopKeyBytesMax = 1'024;
// A step writes a part of its work when that has this size, which only a huge revision reaches.
constexpr size_t kCompactorBatchBytesMax = size_t{1} << 20;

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

Result<uint64_t> MeasureKeptChange(Engine* engine, const RevisionRecord& change) {
  std::string bytes;
  DataRecord replaced;
  if (!change.previous.IsNone()) {
    const std::string key = layout::DataKey(change.key, change.previous);
    KEEL_ASSIGN_OR_RETURN(const bool found, engine->Get(key, &bytes));
    if (found && !DecodeData(bytes, &replaced)) return UndecodableRecord(key);
  }
  return ChangeBytes(change.key, replaced.value_bytes());
}

// `oldest` is at the origin of the queue's oldest revision.
bool IsCovered(const KeepRule& rule, const KeptQueue& queue, const KeptIterator& oldest,
               uint64_t elapsed_ms) {
  if (oldest.revision() <= rule.since.revision) return false;
  // Revisions from a snapshot of etcd have no time, and count as old.
  const RevisionOrigin& origin = oldest.origin();
  return queue.revisions <= rule.versions ||
         (origin.time_ms != 0 && elapsed_ms - origin.elapsed_ms < rule.for_ms);
}

}  // namespace

Result<bool> Compactor::Step(Revision target, size_t records_max) {
  KEEL_ASSIGN_OR_RETURN(const KeepRules rules, KeepRules::Load(engine_, nullptr));
  KEEL_ASSIGN_OR_RETURN(const Revision cursor, ReadCompactorCursor(engine_, nullptr));
  Work work{.records_max = records_max};
  KEEL_ASSIGN_OR_RETURN(work.queues, LoadKeptQueues(engine_, nullptr));
  const auto ended = std::ranges::find_if(work.queues, [&](const auto& queue) {
    return std::ranges::count(rules.rules, queue.first, &KeepRule::queue) == 0;
  });
  bool is_done = false;
  if (ended != work.queues.end()) {
    KEEL_RETURN_IF_ERROR(TrimQueue(ended->first, nullptr, &work));
  } else if (cursor < target) {
    KEEL_ASSIGN_OR_RETURN(const Revision reached, WalkIndex(cursor, target, rules, &work));
    is_done = reached >= target && work.queues.empty();
  } else {
    for (const KeepRule& rule : rules.rules) {
      if (work.queues.contains(rule.queue))
        KEEL_RETURN_IF_ERROR(TrimQueue(rule.queue, &rule, &work));
    }
    if (work.batch.empty()) return true;
  }
  KEEL_RETURN_IF_ERROR(Write(&work));
  if (ValueFiles* values = engine_->values()) values->CountGarbage(work.records);
  return is_done;
}

Result<Revision> Compactor::WalkIndex(Revision cursor, Revision target, const KeepRules& rules,
                                      Work* work) const {
  const auto iterator = engine_->Iterate({.snapshot = nullptr, .fill_cache = false});
  const auto times = engine_->Iterate({.snapshot = nullptr, .fill_cache = false});
  // The step reads the changes of the cursor again, and an earlier step may have queued them.
  const KeptQueues queued = work->queues;
  Revision reached = target;
  Revision last;
  // These records go only with the cursor, so that a step can be repeated after a crash.
  WriteBatch finished;
  ChangeIterator changes(iterator.get(), cursor);
  while (changes.Next()) {
    const Revision at = changes->revision();
    if (at > target) break;
    // A step ends only between revisions, because its cursor is a revision. It must get past the
    // cursor.
    if (++work->records > work->records_max && at != last && last > cursor) {
      reached = last;
      break;
    }
    last = at;
    // A reader or a watcher may still start at the target itself, so its records stay.
    if (at != target && changes->is_at_end()) finished.Delete(iterator->key());
    if (work->batch.size_bytes() >= kCompactorBatchBytesMax) KEEL_RETURN_IF_ERROR(Write(work));
    const KeepRule* const rule = rules.Find(changes->change().key);
    if (rule == nullptr) {
      DeleteVersionsOf(at, changes->change(), /*keeps_deletion=*/at == target, work);
      continue;
    }
    if (queued.contains(rule->queue) && at <= queued.at(rule->queue).newest) continue;
    KeptQueue& queue = work->queues[rule->queue];
    if (std::exchange(queue.newest, at) != at) {
      KEEL_ASSIGN_OR_RETURN(const auto origin, RevisionTimes::Find(times.get(), at));
      PutKeptOrigin({rule->queue, at}, origin.value_or(RevisionOrigin()), &work->batch);
      ++queue.revisions;
    }
    PutKeptChange({rule->queue, at}, changes->sub(), changes->change(), &work->batch);
    KEEL_ASSIGN_OR_RETURN(const uint64_t bytes, MeasureKeptChange(engine_, changes->change()));
    queue.size_bytes += bytes;
  }
  KEEL_RETURN_IF_ERROR(changes.status());
  work->batch.Append(finished);
  const std::string times_end = layout::TimesKey(reached);
  for (times->Seek(layout::TimesKey(cursor)); times->Valid() && times->key() < times_end;
       times->Next()) {
    work->batch.Delete(times->key());
  }
  KEEL_RETURN_IF_ERROR(times->status());
  std::string value;
  AppendVarint64(&value, reached.value());
  work->batch.Put(layout::NameKey(Family::kState, kCompactedToName), value);
  if (!work->queues.empty()) SaveKeptQueues(work->queues, &work->batch);
  return reached;
}

Status Compactor::TrimQueue(uint64_t id, const KeepRule* rule, Work* work) const {
  KEEL_ASSIGN_OR_RETURN(const StoreState state, ReadStoreState(engine_));
  KEEL_ASSIGN_OR_RETURN(const Settings settings, Settings::Load(engine_));
  const uint64_t size_bytes_max =
      settings.NumberOr(Setting::kMaxKeptHistoryBytes, kKeptHistoryBytesDefault);
  KeptQueue& queue = work->queues.at(id);
  const uint64_t revisions_before = queue.revisions;
  const auto iterator = engine_->Iterate({.snapshot = nullptr, .fill_cache = false});
  KeptIterator records(iterator.get(), {id, queue.removed.revision.Next()});
  while (records.Next()) {
    // The index still has the changes of the compacted revision, and readers need its deletions.
    // A later step deletes these, unless the rule then keeps them.
    const bool is_readable = records.revision() >= state.compacted;
    if (!records.is_origin()) {
      KEEL_ASSIGN_OR_RETURN(const uint64_t bytes, MeasureKeptChange(engine_, records.change()));
      queue.size_bytes -= std::min(queue.size_bytes, bytes);
      DeleteVersionsOf(records.revision(), records.change(), is_readable, work);
      ++work->records;
    } else if (work->records > work->records_max ||
               (rule != nullptr &&
                (is_readable || (queue.size_bytes <= size_bytes_max &&
                                 IsCovered(*rule, queue, records, state.clock.elapsed_ms))))) {
      break;
    } else {
      queue.removed = {records.revision(), records.origin().time_ms};
      --queue.revisions;
    }
    work->batch.Delete(iterator->key());
  }
  KEEL_RETURN_IF_ERROR(records.status());
  const bool has_ended = rule == nullptr && work->records <= work->records_max;
  if (!has_ended && queue.revisions == revisions_before) return {};
  if (has_ended) work->queues.erase(id);
  SaveKeptQueues(work->queues, &work->batch);
  return {};
}

void Compactor::DeleteVersionsOf(Revision at, const RevisionRecord& change, bool keeps_deletion,
                                 Work* work) const {
  if (!change.previous.IsNone()) {
    const std::string replaced = layout::DataKey(change.key, change.previous);
    CountGarbageBytes(engine_, replaced);
    DeleteVersion(replaced, work);
  }
  if (change.kind == EventKind::kDelete && !keeps_deletion) {
    DeleteVersion(layout::DataKey(change.key, at), work);
  }
}

void Compactor::DeleteVersion(const std::string& key, Work* work) const {
  const uint64_t hash = Checksum(key, stops_.secret);
  const bool is_stop = hash % stops_.one_in == 0 && key.size() <= kStopKeyBytesMax &&
                       work->stops.try_emplace(hash / stops_.one_in % stops_.slots, key).second;
  if (!is_stop) work->batch.Delete(key);
}

Status Compactor::Write(Work* work) const {
  for (const auto& [slot, key] : work->stops) {
    const std::string slot_key = layout::NumberKey(Family::kStops, slot);
    std::string older;
    KEEL_ASSIGN_OR_RETURN(const bool is_taken, engine_->Get(slot_key, &older));
    if (is_taken) work->batch.Delete(older);
    work->batch.Put(slot_key, key);
    work->batch.Put(key, EncodeData({.deleted = true, .sub = kStopSub}));
  }
  KEEL_RETURN_IF_ERROR(engine_->Write(work->batch, Index()));
  work->batch.Clear();
  work->stops.clear();
  return {};
}

}  // namespace keel::kv
