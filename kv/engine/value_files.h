// The files in which an engine keeps large values, so that LevelDB holds only pointers to them.
//
// Most value files are hard links to segments of the Raft log, which already has the values. Other
// values are appended to files of the engine's own. docs/design/values.md explains the design.
//
// Invariants: a file gets new values only while a ValueWriter has it open; no pointer reaches the
// disk before its value (level_engine.h); a file is deleted only after every snapshot is gone that
// may point to it. Any thread may use ValueFiles. A ValueWriter or ValueReader belongs to one
// thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "base/result.h"
#include "kv/engine/engine.h"
#include "kv/engine/value_pointer.h"

namespace keel::kv {

class ValueFiles {
 public:
  struct Options {
    FileSystem* files = nullptr;
    std::string directory;
    size_t inline_bytes_max = 0;  // values up to this size stay in their records
    uint64_t file_bytes = 0;      // a file of the engine's own is closed at this size
    size_t handles_max = 0;       // beyond this many open files, the oldest handle is closed
  };
  explicit ValueFiles(Options options) : options_(std::move(options)) {}

  // Finds the files. `sizes` is the last result of TakeSizes, or empty.
  Status Load(std::string_view sizes);
  // Returns the encoded sizes of the files, or nothing if they have not changed since the last
  // call.
  [[nodiscard]] std::string TakeSizes();
  // Returns the bytes of all values in the files, live or not. Retired files do not count, so that
  // a slow reader does not use up the quota.
  [[nodiscard]] uint64_t SizeBytes() const;
  // Returns the bytes of all values that were added since the start.
  [[nodiscard]] uint64_t added_bytes() const { return added_bytes_.load(); }
  [[nodiscard]] uint64_t AvailableBytes() const;

  [[nodiscard]] bool has_unsynced() const { return synced_appends_.load() != appends_.load(); }
  // Makes all values durable that were appended before the call.
  Status Sync();

  // ---- garbage collection ----
  struct Usage {
    uint64_t value_bytes = 0;
    uint64_t disk_bytes = 0;  // more for a segment of the log, which also has other content
    bool is_damaged = false;
  };
  // Returns the files that get no more values, by number.
  [[nodiscard]] Result<std::map<uint64_t, Usage>> ListClosed() const;
  // Corrects a size that a crash has left too small.
  void RaiseSize(uint64_t file, uint64_t value_bytes);
  // Reports that about this many records' values may have become garbage.
  void CountGarbage(uint64_t records) { garbage_records_ += records; }
  // Reports that values of about this size have become garbage.
  void CountGarbageBytes(uint64_t value_bytes) { garbage_bytes_ += value_bytes; }
  // Asks for a round of the collector, however little garbage there is.
  void RequestCollection() { is_collection_requested_ = true; }
  // Keeps the files that are in use now from being deleted, for as long as the result lives. Later
  // files are not kept. The result is the same object until a file is added or retired.
  [[nodiscard]] std::shared_ptr<const void> Pin() const;
  // Gives files up. No record may point to them, not even after a crash.
  void Retire(const std::vector<uint64_t>& files);
  [[nodiscard]] bool has_retired() const;
  // Returns the highest number of a retired file that a pin keeps, or 0. That pin keeps all older
  // files too.
  [[nodiscard]] uint64_t NewestPinnedRetired() const;
  // Returns whether DeleteRetired has something to do.
  [[nodiscard]] bool CanDelete() const;
  Status DeleteRetired();

  // ---- damage ----
  // Returns the keys of the records whose values could not be read since the last call.
  [[nodiscard]] std::set<std::string> TakeDamaged();
  // The files in which reads have found damage, and that the collector has not replaced yet.
  struct DamagedFiles {
    size_t count = 0;
    bool has_open = false;  // a writer must close one before the collector can read it
  };
  [[nodiscard]] DamagedFiles FindDamagedFiles() const;
  // Returns how many reads have found damage.
  [[nodiscard]] uint64_t damaged_reads() const { return damaged_reads_.load(); }

  [[nodiscard]] std::string PathOf(uint64_t file) const;
  // Returns a number that is higher than those of all files.
  [[nodiscard]] uint64_t EndNumber() const;

  void CheckInvariants() const;

 private:
  friend class ValueCollector;
  friend class ValueReader;
  friend class ValueWriter;

  struct File {
    uint64_t value_bytes = 0;
    bool is_open = false;  // a writer may still add values
    bool is_damaged = false;
    std::shared_ptr<const ReadableFile> handle;
    std::shared_ptr<const void> token = std::make_shared<char>();  // which the pins share

    [[nodiscard]] bool is_retired() const { return token == nullptr; }
  };

  [[nodiscard]] uint64_t AddFile();
  // Returns a retired file that no pin keeps, or 0.
  [[nodiscard]] uint64_t FindDeletable() const KEEL_REQUIRES(mutex_);
  void CountValues(uint64_t file, uint64_t value_bytes);
  void CloseFile(uint64_t file);
  void NoteAppend(const std::shared_ptr<AppendableFile>& file);
  [[nodiscard]] Result<std::shared_ptr<const ReadableFile>> OpenHandle(uint64_t file);
  [[nodiscard]] Result<std::shared_ptr<const ReadableFile>> OpenUncached(uint64_t file);
  void NoteDamage(std::string_view record_key, const ValuePointer& pointer);

  const Options options_;
  Mutex sync_mutex_;  // held during Sync, so that a second call waits for the first
  Status sync_failure_ KEEL_GUARDED_BY(sync_mutex_);
  mutable Mutex mutex_;
  std::map<uint64_t, File> files_ KEEL_GUARDED_BY(mutex_);
  uint64_t next_number_ KEEL_GUARDED_BY(mutex_) = 1;
  bool sizes_changed_ KEEL_GUARDED_BY(mutex_) = false;
  std::deque<uint64_t> with_handle_ KEEL_GUARDED_BY(mutex_);  // oldest first
  std::vector<std::shared_ptr<AppendableFile>> unsynced_ KEEL_GUARDED_BY(mutex_);
  // Null if the files have changed since the last Pin.
  mutable std::shared_ptr<const void> pin_ KEEL_GUARDED_BY(mutex_);
  // The tokens of the retired files.
  std::map<uint64_t, std::weak_ptr<const void>> retired_ KEEL_GUARDED_BY(mutex_);
  std::set<std::string> damaged_ KEEL_GUARDED_BY(mutex_);
  uint64_t damaged_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
  std::atomic<uint64_t> appends_ = 0;
  std::atomic<uint64_t> synced_appends_ = 0;
  std::atomic<uint64_t> added_bytes_ = 0;
  // The collector resets these three. Its first round is for the leftovers of a crash.
  std::atomic<uint64_t> garbage_records_ = 0;
  std::atomic<uint64_t> garbage_bytes_ = 0;
  std::atomic<bool> is_collection_requested_ = true;
  std::atomic<uint64_t> damaged_reads_ = 0;
};

// Stores values, and writes the batches that point to them.
class ValueWriter {
 public:
  explicit ValueWriter(Engine* engine) : engine_(engine), values_(engine->values()) {}
  ValueWriter(const ValueWriter&) = delete;
  ValueWriter& operator=(const ValueWriter&) = delete;
  ~ValueWriter() { CloseFiles(); }

  // Returns whether the value belongs into a value file. The log also has the key, so a long key
  // raises the limit: otherwise its segments would be mostly garbage from the start.
  [[nodiscard]] bool Takes(std::string_view value, size_t key_bytes_in_log = 0) const {
    if (values_ == nullptr) return false;
    const size_t limit_bytes = values_->options_.inline_bytes_max;
    return value.size() > limit_bytes &&
           value.size() - limit_bytes > std::min(key_bytes_in_log, limit_bytes);
  }
  // Uses the bytes in the log if there is a place and its file can be linked, and else a copy. The
  // pointer must go into the batch of the next Write.
  [[nodiscard]] Result<ValuePointer> Add(std::string_view value, const LogPlace& place = {});
  // Like Engine::Write. After a failure of Add or Write, the caller drops its batch.
  Status Write(const WriteBatch& batch, Index applied);
  // Lets the garbage collector have the files that are in use. No pointer may wait for a Write.
  void CloseFiles();

 private:
  struct OpenFile {
    uint64_t number = 0;           // 0: none
    uint64_t uncounted_bytes = 0;  // of the values that were added since the last Write
  };

  Status LinkSegment(std::string_view path);
  Status CreateFile();
  Status SyncNames();
  Status AppendBuffer();
  // Stops adding to a file. It stays open until the pointers to it are written.
  void StopAdding(OpenFile* file);
  void CloseStopped();

  Engine* const engine_;
  ValueFiles* const values_;
  std::string segment_path_;
  OpenFile segment_;  // none if the segment could not be linked
  OpenFile own_;
  std::shared_ptr<AppendableFile> own_file_;
  uint64_t own_bytes_ = 0;  // including the buffer
  std::string buffer_;
  std::vector<uint64_t> stopped_;
};

// Consecutive bytes of a value file.
struct FileExtent {
  uint64_t file = 0;
  uint64_t offset = 0;
  size_t size_bytes = 0;
};

// Reads values and verifies them. It reads ahead while they follow each other in one file.
class ValueReader {
 public:
  // `buffer` must be empty; only its memory is used.
  explicit ValueReader(Engine* engine, std::string buffer = {})
      : values_(engine->values()), buffer_(std::move(buffer)) {}

  // Makes the reads go to the disk. It must be called before the first one.
  void BypassCaches() { bypasses_caches_ = true; }

  // The caller must hold a snapshot that was taken before the pointer was read. The result is valid
  // until the next call. DATA_LOSS names the file and the offset, and queues the record for a
  // repair.
  [[nodiscard]] Result<std::string_view> Read(std::string_view record_key,
                                              const ValuePointer& pointer);
  // Like Read, but the pointer may be out of date, and a failure is not taken for damage.
  [[nodiscard]] bool TryRead(const ValuePointer& pointer, std::string_view* value) {
    return Fill(pointer).ok() && Find(pointer, value);
  }
  // Hands over the value that the only read of this reader has returned.
  [[nodiscard]] std::string TakeValue() && { return std::move(buffer_); }
  // Like TryRead, but if the kernel has not cached the value, it only starts the read and fails.
  [[nodiscard]] bool ReadCached(const ValuePointer& pointer, std::string_view* value);

  // Starts to read the extent into the kernel's cache, unless this reader bypasses that.
  void Prefetch(const FileExtent& extent);
  // Reads the extent into the buffer. A failure is not taken for damage.
  Status Load(const FileExtent& extent, bool may_wait = true);
  // Returns whether the buffer has the value, undamaged.
  [[nodiscard]] bool Find(const ValuePointer& pointer, std::string_view* value) const;
  [[nodiscard]] size_t held_bytes() const { return buffer_.capacity(); }

 private:
  Status Fill(const ValuePointer& pointer, bool may_wait = true);

  ValueFiles* const values_;
  bool bypasses_caches_ = false;
  uint64_t file_ = 0;
  std::shared_ptr<const ReadableFile> handle_;
  std::string buffer_;
  uint64_t offset_ = 0;  // of the buffer in the file
  size_t filled_bytes_ = 0;
  uint64_t last_end_ = 0;  // of the value that was read last
};

}  // namespace keel::kv
