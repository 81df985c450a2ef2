// LevelDB's Env, built on FileSystem. It adds the safety that LevelDB leaves to its environment.
//
// - A new log is created only when the previous one is durable, and a failure of that sync is
//   reported. LevelDB itself syncs only the current log (google/leveldb 193).
// - Every created or renamed name is followed by a sync of its directory; for CURRENT this is
//   essential (google/leveldb 195).
// - Files are read by position and never mapped, so that a bad sector causes a Status and not a
//   SIGBUS.
// - A failed write or sync is final: the Env stores the failure, and every later write returns it.
//
// LevelDB schedules one background job at a time, under its own mutex. The job goes to
// BackgroundJobs, which runs it on a thread or, in simulation, when RunAll is called. Any thread
// may use the Env. It outlives the database that uses it, and the FileSystem outlives both.
#pragma once

#include <leveldb/env.h>

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/file_system.h"
#include "base/mutex.h"
#include "kv/engine/background_jobs.h"
#include "kv/engine/sstable_files.h"

namespace keel::kv {

// The newest log of a database. LevelDB appends to it, while SyncLog may sync it on another thread.
class LogTail {
 public:
  explicit LogTail(std::unique_ptr<AppendableFile> file) : file_(std::move(file)) {}

  Status Append(std::string_view bytes);
  Status Sync();
  // The length of the log. It can be read even after the log was destroyed.
  using Size = std::shared_ptr<const std::atomic<uint64_t>>;
  [[nodiscard]] Size size_bytes() const { return size_bytes_; }

 private:
  const std::unique_ptr<AppendableFile> file_;
  Mutex sync_mutex_;  // held during Sync
  Status failure_ KEEL_GUARDED_BY(sync_mutex_);
  const std::shared_ptr<std::atomic<uint64_t>> size_bytes_ =
      std::make_shared<std::atomic<uint64_t>>(0);
};

class LevelEnv final : public leveldb::Env {
 public:
  struct Options {
    FileSystem* files = nullptr;
    SSTableFiles* sstables = nullptr;  // writes the MANIFEST
    BackgroundJobs* jobs = nullptr;
    const Clock* clock = nullptr;  // null: LevelDB measures no durations
    // Called before a compaction begins another SSTable. An error is final, like a failed write.
    std::function<Status()> before_compaction_output = nullptr;
  };
  explicit LevelEnv(const Options& options) : options_(options) {}

  // Makes everything durable that was appended to the newest log before the call.
  Status SyncLog();

  // Returns the first failed write or sync, or OK.
  [[nodiscard]] Status failure() const;
  Status Latch(const Status& status);

  // Returns the number of bytes written to logs since the last SyncLog began.
  [[nodiscard]] uint64_t unsynced_bytes() const { return unsynced_bytes_.load(); }
  void CountUnsynced(size_t bytes) { unsynced_bytes_ += bytes; }

  // Returns the total length of all existing logs, whose content is not in SSTables yet.
  [[nodiscard]] uint64_t log_bytes() const;
  // Returns the size of the newest log, which has the content of the write buffer.
  [[nodiscard]] uint64_t newest_log_bytes() const;

  // Returns the file and offset of this thread's last read of an SSTable, because LevelDB's errors
  // name neither.
  [[nodiscard]] static std::string LastRead();

  // Returns how often this thread has tried to open or read an SSTable.
  [[nodiscard]] static uint64_t SSTableAccesses();
  static void CountSSTableAccess();

  // ---- leveldb::Env ----
  leveldb::Status NewSequentialFile(const std::string& path,
                                    leveldb::SequentialFile** result) override;
  leveldb::Status NewRandomAccessFile(const std::string& path,
                                      leveldb::RandomAccessFile** result) override;
  leveldb::Status NewWritableFile(const std::string& path, leveldb::WritableFile** result) override;
  bool FileExists(const std::string& path) override;
  leveldb::Status GetChildren(const std::string& directory,
                              std::vector<std::string>* names) override;
  leveldb::Status RemoveFile(const std::string& path) override;
  leveldb::Status CreateDir(const std::string& directory) override;
  leveldb::Status RemoveDir(const std::string& directory) override;
  leveldb::Status GetFileSize(const std::string& path, uint64_t* size_bytes) override;
  leveldb::Status RenameFile(const std::string& from, const std::string& to) override;
  leveldb::Status LockFile(const std::string& path, leveldb::FileLock** lock) override;
  leveldb::Status UnlockFile(leveldb::FileLock* lock) override;
  void Schedule(void (*function)(void*), void* argument) override;
  void StartThread(void (*function)(void*), void* argument) override;
  leveldb::Status GetTestDirectory(std::string* path) override;
  leveldb::Status NewLogger(const std::string& path, leveldb::Logger** logger) override;
  uint64_t NowMicros() override;
  // From eight new SSTables on, LevelDB would pause each write for a millisecond, with the engine's
  // lock held. It still stops writes at twelve.
  void SleepForMicroseconds(int /*micros*/) override {}

 private:
  leveldb::Status NewLog(const std::string& path, leveldb::WritableFile** result);
  [[nodiscard]] bool IsFlushPending() const;

  const Options options_;
  mutable Mutex mutex_;
  std::shared_ptr<LogTail> log_ KEEL_GUARDED_BY(mutex_);
  std::map<std::string, LogTail::Size> logs_ KEEL_GUARDED_BY(mutex_);  // by path
  Status failure_ KEEL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> unsynced_bytes_ = 0;
};

// Converts a Status to LevelDB's; codes that LevelDB does not have become IOError.
[[nodiscard]] leveldb::Status ToLevel(const Status& status);

}  // namespace keel::kv
