#include "kv/index/revision_times.h"

#include <utility>

#include "base/coding.h"

namespace keel::kv {

void RevisionTimes::Add(const LogClock& clock, const Origin& sender) {
  const std::string_view user = sender.IsCluster() ? std::string_view() : sender.user;
  if (clock.time_ms != run_.time_ms || clock.elapsed_ms != run_.elapsed_ms || user != run_.user ||
      sender.note != run_.note) {
    EndRun();
    run_.time_ms = clock.time_ms;
    run_.elapsed_ms = clock.elapsed_ms;
    run_.user = user;
    run_.note = sender.note;
  }
  ++run_revisions_;
}

void RevisionTimes::EndRun() {
  if (run_revisions_ == 0) return;
  AppendVarint64(&runs_, run_revisions_);
  AppendVarint64(&runs_, run_.time_ms - std::exchange(previous_ms_, run_.time_ms));
  AppendVarint64(&runs_, run_.elapsed_ms - std::exchange(previous_elapsed_ms_, run_.elapsed_ms));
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
  revisions_ = previous_ms_ = previous_elapsed_ms_ = 0;
}

Result<std::optional<RevisionOrigin>> RevisionTimes::Find(EngineIterator* iterator,
                                                          Revision revision) {
  std::optional<RevisionOrigin> origin;
  iterator->Seek(layout::TimesKey(revision));
  KEEL_RETURN_IF_ERROR(iterator->status());
  if (!iterator->Valid() || iterator->key() > layout::TimesKey(Revision(UINT64_MAX))) return origin;
  const std::string_view key = iterator->key();
  const uint64_t last = DecodeBigEndian64(key.substr(key.size() - sizeof(uint64_t)));
  ByteReader reader(iterator->value());
  uint64_t revisions = 0;
  if (!reader.ReadVarint64(&revisions)) return UndecodableRecord(key);
  if (last - revision.value() >= revisions) return origin;
  origin.emplace();
  for (uint64_t end = last - revisions; end < revision.value();) {
    uint64_t run_revisions = 0;
    uint64_t distance_ms = 0;  // it wraps around if the time went back
    uint64_t elapsed_ms = 0;
    std::string_view user;
    std::string_view note;
    reader.ReadVarint64(&run_revisions);
    reader.ReadVarint64(&distance_ms);
    reader.ReadVarint64(&elapsed_ms);
    reader.ReadLengthPrefixed(&user);
    if (!reader.ReadLengthPrefixed(&note)) return UndecodableRecord(key);
    end += run_revisions;
    origin->time_ms += distance_ms;
    origin->elapsed_ms += elapsed_ms;
    origin->user = user;
    origin->note = note;
  }
  return origin;
}

}  // namespace keel::kv
