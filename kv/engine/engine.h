// The storage engine: an ordered map of byte strings with atomic batches and snapshots.
//
// Production uses LevelDB (level_engine.h), and simulation an ordered map in memory
// (tests/support/kv/memory_engine.h); the same tests run on both. Keys are ordered as unsigned
// bytes. Those that begin with the byte ff belong to the engine itself.
//
// Threads: any thread may call every method. The engine serialises writes. The apply role is the
// only writer of state; at the same time, compaction deletes records that can no longer be read.
// Ownership: an engine outlives its iterators and snapshots. An iterator reads one state of the
// map, that of its snapshot or that at its creation, and belongs to one thread.
//
// Durability: a batch is atomic, and batches become durable in the order in which they were
// written. After a crash the engine has the state after some batch, which is at least as new as
// durable() says. Failures: a failed write is final. The engine refuses all later writes with the
// same Status, because the failed write's effect on the disk is unknown. A new start continues from
// the state on the disk.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/result.h"
#include "base/status.h"
#include "kv/engine/write_batch.h"

namespace keel::kv {

// Returns whether the key belongs to the engine itself, and not to the state.
[[nodiscard]] inline bool IsEngineKey(std::string_view key) { return key.starts_with('\xff'); }

// Counts the records that the engines of this process have read, with an estimate of the hidden
// ones. An iterator adds its records when it is destroyed.
inline constinit std::atomic<uint64_t> records_visited = 0;
[[nodiscard]] inline uint64_t RecordsVisited() { return records_visited; }

class SSTableFiles;
class ValueFiles;

// A snapshot keeps all data that it shows from being deleted.
class EngineSnapshot {
 public:
  EngineSnapshot() = default;
  EngineSnapshot(const EngineSnapshot&) = delete;
  EngineSnapshot& operator=(const EngineSnapshot&) = delete;
  virtual ~EngineSnapshot() = default;
};

using EngineSnapshotPtr = std::shared_ptr<const EngineSnapshot>;

// An iterator needs a Seek before its first use. key() and value() require Valid() and are invalid
// after the next move. When Valid() becomes false, status() tells whether the data has ended or a
// read has failed.
class EngineIterator {
 public:
  EngineIterator() = default;
  EngineIterator(const EngineIterator&) = delete;
  EngineIterator& operator=(const EngineIterator&) = delete;
  virtual ~EngineIterator() = default;

  // Moves to the first key at or after `key`.
  virtual void Seek(std::string_view key) = 0;
  // Moves to the last key before `key`.
  virtual void SeekBefore(std::string_view key) = 0;
  // The direction changes only with a seek: Next follows Seek, and Prev follows SeekBefore.
  virtual void Next() = 0;
  virtual void Prev() = 0;
  // Estimates the deleted and overwritten records that the moves so far have had to pass.
  [[nodiscard]] virtual uint64_t hidden() const { return 0; }
  [[nodiscard]] virtual bool Valid() const = 0;
  [[nodiscard]] virtual std::string_view key() const = 0;
  [[nodiscard]] virtual std::string_view value() const = 0;
  virtual Status status() const = 0;
};

class Engine {
 public:
  Engine() = default;
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;
  virtual ~Engine() = default;

  // Returns whether the key exists, and copies its value to *value. Without a snapshot it reads the
  // newest state.
  virtual Result<bool> Get(std::string_view key, std::string* value,
                           const EngineSnapshot* snapshot = nullptr) = 0;

  // `applied` is the index of the log entry that the batch completes, or none if it completes no
  // entry. It never decreases from one write to the next.
  virtual Status Write(const WriteBatch& batch, Index applied) = 0;

  [[nodiscard]] virtual EngineSnapshotPtr Snapshot() = 0;

  // A null snapshot means the newest state. Readers of much data do not fill the cache.
  struct IterateOptions {
    EngineSnapshotPtr snapshot;
    bool fill_cache = true;
  };
  [[nodiscard]] virtual std::unique_ptr<EngineIterator> Iterate(const IterateOptions& options) = 0;

  // Makes all writes durable that have returned.
  virtual Status Sync() = 0;

  // Moves many recent writes from memory to their final place on disk, in the background. That
  // frees memory and shortens the next start. It is meant for pauses between writes.
  virtual Status FlushWriteBuffer() { return {}; }

  // Returns the log index up to which all writes survive a crash of the machine, so that the Raft
  // log may be compacted to it. It never goes back.
  [[nodiscard]] virtual Index durable() const = 0;

  // Returns the files for large values, or null if the engine keeps all values in their records.
  [[nodiscard]] virtual ValueFiles* values() { return nullptr; }
  // Returns the files of the records, or null if values() is null too.
  [[nodiscard]] virtual SSTableFiles* sstables() { return nullptr; }

  // Returns the approximate space used on disk or in memory, for quotas of the machine and for
  // metrics.
  [[nodiscard]] virtual uint64_t SizeBytes() = 0;
  // Returns the memory of the write buffers and the block cache at the last sync. Never blocks.
  [[nodiscard]] virtual uint64_t MemoryBytes() const { return 0; }

  // Until this call, even a new snapshot may keep the records that recent writes have deleted.
  virtual Status PrepareDefragment() { return {}; }
  // Rewrites the next part of the data without deleted records that no snapshot needs, and so frees
  // their space. The part begins at the key `*from`, which is then set to its end. An empty key is
  // the beginning and the end of the data. The call blocks, but writes can continue.
  virtual Status Defragment(std::string* from) {
    from->clear();
    return {};
  }
};

}  // namespace keel::kv
