// The engine of production: LevelDB with the safety rules of docs/design/kv_layout.md.
//
// A small batch goes to LevelDB's log at once, without a sync. A large one waits in memory
// (sorted_runs.h), and so does one that may point to an unsynced value, and every batch after them.
// Every `sync_every_bytes`, the engine syncs the values in the background, passes the waiting
// batches to LevelDB, and syncs its log; durable() returns the index that the last sync covered.
//
// Open truncates torn tails (level_repair.h) and then opens the database with
// paranoid checks. Every read verifies checksums, and DATA_LOSS names the file and the offset. With
// `deterministic` set, the engine runs background jobs after each write, so that only LevelDB's use
// of memory may vary. Any thread may use the engine.
#pragma once

#include <leveldb/cache.h>
#include <leveldb/db.h>
#include <leveldb/filter_policy.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/mutex.h"
#include "kv/engine/engine.h"
#include "kv/engine/level_env.h"
#include "kv/engine/level_purge.h"
#include "kv/engine/level_repair.h"
#include "kv/engine/sorted_runs.h"
#include "kv/engine/sstable_files.h"
#include "kv/engine/value_files.h"

namespace keel::kv {

struct LevelOptions {
  FileSystem* files = nullptr;
  std::string directory;  // created if missing; its parent must exist
  const Clock* clock = nullptr;
  // Runs all background work on the writer's thread, after each write.
  bool deterministic = false;
  size_t cache_bytes = size_t{16} << 20;
  size_t write_buffer_bytes = size_t{32} << 20;
  size_t sstable_bytes = size_t{4} << 20;
  size_t sync_every_bytes = size_t{1536} << 10;
  size_t small_batch_records_max = 16;
  size_t defragment_bytes = size_t{64} << 20;  // live data that one call of Defragment rewrites
  size_t inline_bytes_max = 128;               // larger values go into value files
  uint64_t value_file_bytes = uint64_t{64} << 20;
  uint64_t manifest_slack_bytes = uint64_t{1} << 20;  // see sstable_files.h
  // These defaults fit the usual limit of 1024 open files.
  int open_files_max = 500;  // of LevelDB
  size_t open_value_files_max = 250;
  bool compress = true;
  // Called before each write, which an error refuses, and on the background thread before each
  // SSTable that a compaction writes. There an error stops the engine.
  std::function<Status()> before_write = nullptr;
  std::shared_ptr<const void> token;  // released when the engine has closed its files
  std::function<void(const TornTail&)> on_torn = nullptr;  // Open has truncated a file
};

class LevelEngine final : public Engine {
 public:
  [[nodiscard]] static Result<std::unique_ptr<LevelEngine>> Open(const LevelOptions& options);
  ~LevelEngine() override;

  Result<bool> Get(std::string_view key, std::string* value,
                   const EngineSnapshot* snapshot = nullptr) override;
  Status Write(const WriteBatch& batch, Index applied) override;
  [[nodiscard]] EngineSnapshotPtr Snapshot() override;
  [[nodiscard]] std::unique_ptr<EngineIterator> Iterate(const IterateOptions& options) override;
  Status Sync() override;
  Status FlushWriteBuffer() override;
  [[nodiscard]] Index durable() const override { return Index(durable_.load()); }
  [[nodiscard]] ValueFiles* values() override { return &values_; }
  [[nodiscard]] SSTableFiles* sstables() override { return &sstables_; }
  [[nodiscard]] uint64_t SizeBytes() override;
  [[nodiscard]] uint64_t MemoryBytes() const override { return memory_bytes_; }
  Status PrepareDefragment() override;
  Status Defragment(std::string* from) override;

 private:
  class LevelSnapshot;
  class Cursor;
  // A flush needs free space of this many buffers for the compaction that it may start.
  static constexpr uint64_t kFlushFreeBuffersMin = 32;

  explicit LevelEngine(const LevelOptions& options);
  [[nodiscard]] Status OpenDatabase();
  [[nodiscard]] Status Translate(const leveldb::Status& status) const;
  [[nodiscard]] leveldb::ReadOptions ReadOptionsFor(const EngineSnapshot* snapshot) const;
  [[nodiscard]] uint64_t RecordBytes();
  [[nodiscard]] Status WriteToDatabase(const WriteBatch& batch);
  // Moves the write buffer into an SSTable, and waits for the compaction that is running. It needs
  // a background thread, which a deterministic engine does not have.
  void FlushAndWait();
  // Writes a deletion for a key that is close behind `key` and does not exist.
  [[nodiscard]] Status DeleteMissingKeyAfter(std::string key);
  // Rewrites the SSTables between two keys without their hidden records. An empty key is no limit.
  [[nodiscard]] Status Rewrite(const std::string& begin, const std::string& end);
  // Reports a read that has passed many hidden records between the two keys; see level_purge.h.
  void NoteWaste(uint64_t comparisons, std::string_view begin, std::string_view end);
  // Passes the waiting batches to LevelDB.
  [[nodiscard]] Status WriteWaiting();
  [[nodiscard]] std::shared_ptr<const SortedRuns> waiting() const;
  void SetWaiting(SortedRuns runs) KEEL_REQUIRES(write_mutex_);
  void SyncInBackground();

  const LevelOptions options_;
  // Each member must outlive the members after it.
  ValueFiles values_;
  mutable SSTableFiles sstables_;  // reads report damage to it
  std::unique_ptr<BackgroundJobs> jobs_;
  std::unique_ptr<BackgroundJobs> syncs_;
  std::unique_ptr<LevelEnv> env_;
  std::unique_ptr<leveldb::Logger> logger_;
  std::unique_ptr<leveldb::Cache> cache_;
  std::unique_ptr<const leveldb::FilterPolicy> filter_;
  const CountingComparator comparator_;
  std::unique_ptr<leveldb::DB> database_;
  PurgeSchedule purge_schedule_;
  std::unique_ptr<BackgroundJobs> purges_;  // null if the engine is deterministic

  // A thread that needs several of the mutexes takes them in this order.
  Mutex write_waiting_mutex_;                                      // held during WriteWaiting
  WriteBatch sorted_batch_ KEEL_GUARDED_BY(write_waiting_mutex_);  // kept to reuse its memory
  Mutex write_mutex_;                                              // held during a write
  mutable Mutex waiting_mutex_;
  // LevelDB has no write that is newer than these.
  std::shared_ptr<const SortedRuns> waiting_ KEEL_GUARDED_BY(waiting_mutex_) =
      std::make_shared<const SortedRuns>();

  std::atomic<uint64_t> written_ = 0;  // log index of the last finished write
  std::atomic<uint64_t> durable_ = 0;
  std::atomic<uint64_t> synced_value_bytes_ = 0;  // values_.added_bytes() at the last sync
  std::atomic<uint64_t> memory_bytes_ = 0;
  std::atomic<bool> syncing_ = false;
};

}  // namespace keel::kv
