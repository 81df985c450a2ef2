#include "kv/index/revision_times.h"

#include <utility>

#include "base/coding.h"

namespace keel::kv {

void RevisionTimes::Add(const StoreState& state, const Origin& sender) {
  const LogClock& clock = state.clock;
  const std::string_view user = sender.IsCluster() ? std::string_view() : sender.user;
  if (clock.time_ms != run_.time_ms || clock.elapsed_ms != run_.elapsed_ms || user != run_.user ||
      sender.note != run_.note) {
    EndRun();
    run_.time_ms = clock.time_ms;
    run_.elapsed_ms = clock.elapsed_ms;
    run_.user = user;
    run_.note = sender.note;
  }
  if (run_revisions_++ == 0) run_changed_bytes_ = state.changed_bytes;
}

void RevisionTimes::EndRun() {
  if (run_revisions_ == 0) return;
  AppendVarint64(&runs_, run_revisions_);
  AppendVarint64(&runs_, run_.time_ms - std::exchange(previous_ms_, run_.time_ms));
  AppendVarint64(&runs_, run_.elapsed_ms - std::exchange(previous_elapsed_ms_, run_.elapsed_ms));
  AppendVarint64(&runs_,
                 run_changed_bytes_ - std::exchange(previous_changed_bytes_, run_changed_bytes_));
  AppendLengthPrefixed(&runs_, run_.user);
  AppendLengthPrefixed(&runs_, run_.note);
  revisions_ += std::exchange(run_revisions_, 0);
}

void RevisionTimes::Flush(Revision last, WriteBatch* batch) {
  EndRun();
  if (revisions_ == 0) return;
  std::string record;
  AppendVarint64(&record, revisions_);
  batch->Put(layout::TimesKey(last), record.append(runs_));
  runs_.clear();
  revisions_ = previous_ms_ = previous_elapsed_ms_ = previous_changed_bytes_ = 0;
}

Result<std::optional<RevisionOrigin>> RevisionTimes::Find(EngineIterator* iterator,
                                                          Revision revision) {
  KEEL_ASSIGN_OR_RETURN(std::optional<RevisionRun> run, FindRun(iterator, revision));
  if (!run.has_value() || run->first > revision) return std::optional<RevisionOrigin>();
  return std::optional(std::move(run->origin));
}

Result<std::optional<RevisionRun>> RevisionTimes::FindRun(EngineIterator* iterator,
                                                          Revision revision) {
  std::optional<RevisionRun> run;
  iterator->Seek(layout::TimesKey(revision));
  KEEL_RETURN_IF_ERROR(iterator->status());
  if (!iterator->Valid() || iterator->key() > layout::TimesKey(Revision(UINT64_MAX))) return run;
  const std::string_view key = iterator->key();
  const uint64_t last = DecodeBigEndian64(key.substr(key.size() - sizeof(uint64_t)));
  ByteReader reader(iterator->value());
  uint64_t revisions = 0;
  if (!reader.ReadVarint64(&revisions)) return UndecodableRecord(key);
  run.emplace();
  uint64_t end = last - revisions;
  do {
    uint64_t run_revisions = 0;
    uint64_t distance_ms = 0;  // it wraps around if the time went back
    uint64_t elapsed_ms = 0;
    uint64_t changed_bytes = 0;
    std::string_view user;
    std::string_view note;
    reader.ReadVarint64(&run_revisions);
    reader.ReadVarint64(&distance_ms);
    reader.ReadVarint64(&elapsed_ms);
    reader.ReadVarint64(&changed_bytes);
    reader.ReadLengthPrefixed(&user);
    if (!reader.ReadLengthPrefixed(&note)) return UndecodableRecord(key);
    run->first = Revision(end + 1);
    end += run_revisions;
    run->origin.time_ms += distance_ms;
    run->origin.elapsed_ms += elapsed_ms;
    run->origin.user = user;
    run->origin.note = note;
    run->changed_bytes += changed_bytes;
  } while (end < revision.value());
  return run;
}

}  // namespace keel::kv
