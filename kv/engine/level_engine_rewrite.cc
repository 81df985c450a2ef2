// The part of LevelEngine that purges and defragments: it removes deleted records from SSTables.
#include <algorithm>
#include <memory>
#include <string>

#include "kv/engine/level_engine.h"

namespace keel::kv {

// Every CompactRange flushes first and then awaits its turn, and this range is empty.
void LevelEngine::FlushAndWait() {
  const leveldb::Slice beyond("\xff\xff\xff\xff\xff");
  database_->CompactRange(&beyond, &beyond);
}

// Clients choose the ends of keys, so any key may exist, or be written at any moment. The locks
// keep all writes out of LevelDB; those that wait in memory will follow the deletion.
Status LevelEngine::DeleteMissingKeyAfter(std::string key) {
  const MutexLock no_waiting_batch(&write_waiting_mutex_);
  const MutexLock no_new_batch(&write_mutex_);
  leveldb::Status found;
  for (std::string value; found.ok();) {
    key.push_back('\0');
    found = database_->Get(ReadOptionsFor(nullptr), key, &value);
  }
  if (!found.IsNotFound()) return Translate(found);
  WriteBatch batch;
  batch.Delete(key);
  return WriteToDatabase(batch);
}

Status LevelEngine::Rewrite(const std::string& begin, const std::string& end) {
  const leveldb::Slice first(begin);
  const leveldb::Slice last(end);
  // CompactRange chooses its last level at its start. Its own flush or another compaction may then
  // put records on a deeper one, and only a second call reaches them.
  for (uint64_t done_level = 0;;) {
    const SSTableFiles::Overlap sstables = sstables_.FindOverlap(begin, end);
    const uint64_t level = std::max<uint64_t>(sstables.deepest_level, 1);
    if (level <= done_level) return {};
    done_level = level;
    // LevelDB rewrites an SSTable of its last level only if newer data overlaps it. So delete a key
    // that does not exist at each end of the part, and within each SSTable.
    KEEL_RETURN_IF_ERROR(DeleteMissingKeyAfter(begin));
    for (const std::string& key : sstables.first_keys)
      KEEL_RETURN_IF_ERROR(DeleteMissingKeyAfter(key));
    KEEL_RETURN_IF_ERROR(DeleteMissingKeyAfter(end.empty() ? "\xff" : end));
    database_->CompactRange(begin.empty() ? nullptr : &first, end.empty() ? nullptr : &last);
  }
}

void LevelEngine::NoteWaste(uint64_t comparisons, std::string_view begin, std::string_view end) {
  if (purges_ == nullptr || options_.clock == nullptr) return;
  if (!purge_schedule_.Begin({comparisons, options_.clock->MonotonicUs()})) return;
  purges_->Add([this, first = std::string(begin), last = std::string(end)] {
    const leveldb::Range range(first, last.empty() ? leveldb::Slice("\xff") : leveldb::Slice(last));
    uint64_t size_bytes = 0;
    database_->GetApproximateSizes(&range, 1, &size_bytes);
    // A full disk would stop the engine. The environment stores a failure for the next write.
    const uint64_t needed_bytes = size_bytes + kFlushFreeBuffersMin * options_.write_buffer_bytes;
    if (values_.AvailableBytes() >= needed_bytes) (void)Rewrite(first, last);
    purge_schedule_.End(options_.clock->MonotonicUs());
  });
}

// A full disk would stop the engine. If there is no room for this, Defragment refuses its work.
Status LevelEngine::PrepareDefragment() {
  return values_.AvailableBytes() > 2 * waiting()->size_bytes() ? WriteWaiting() : Status();
}

Status LevelEngine::Defragment(std::string* from) {
  KEEL_RETURN_IF_ERROR(PrepareDefragment());
  const uint64_t free_bytes = values_.AvailableBytes();
  const uint64_t part_bytes = std::min<uint64_t>(options_.defragment_bytes, free_bytes / 8 + 1);
  leveldb::ReadOptions read;
  read.fill_cache = false;
  std::unique_ptr<leveldb::Iterator> at(database_->NewIterator(read));
  size_t size_bytes = 0;
  for (at->Seek(*from); at->Valid() && size_bytes < part_bytes; at->Next()) {
    size_bytes += at->key().size() + at->value().size();
  }
  const std::string end = at->Valid() ? at->key().ToString() : "";
  // An iterator keeps all files that it may read, and the disk may have no space for them and their
  // new copies.
  at.reset();
  // A full disk would stop the engine. LevelDB writes its buffer and this part, and the SSTables of
  // other parts that overlap the ends, before it deletes anything.
  const size_t neighbours_bytes =
      from->empty() && end.empty() ? 0
                                   : std::min<uint64_t>(10 * options_.sstable_bytes, RecordBytes());
  const uint64_t needed_bytes =
      2 * waiting()->size_bytes() + env_->log_bytes() + size_bytes + neighbours_bytes;
  if (free_bytes < needed_bytes) {
    return ResourceExhausted("defragmenting needs " + std::to_string(needed_bytes) +
                             " free bytes in " + options_.directory +
                             ": delete other files, or enlarge the disk");
  }
  // CompactRange waits for a background thread, which a deterministic engine does not have.
  if (!options_.deterministic) {
    // A running compaction may keep records for an old snapshot. Rewrite must see its SSTables.
    if (from->empty()) FlushAndWait();
    KEEL_RETURN_IF_ERROR(Rewrite(*from, end));
    // Between the steps of that work, LevelDB may move an SSTable to the last level with its
    // tombstones.
    const SSTableFiles::Overlap sstables = sstables_.FindOverlap(*from, end);
    for (const auto& [first, last] : sstables.moved) KEEL_RETURN_IF_ERROR(Rewrite(first, last));
  }
  *from = end;
  return env_->failure();
}

}  // namespace keel::kv
