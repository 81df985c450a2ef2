#include "kv/engine/level_files.h"

#include <leveldb/slice.h>

#include <span>
#include <utility>
#include <vector>

#include "kv/engine/level_log.h"
#include "kv/engine/level_repair.h"

namespace keel::kv {

namespace {

// SSTables are written in pieces of this size. Logs are written record by record.
constexpr size_t kGatheredBytesMax = 64 * 1024;

thread_local std::string last_path;
thread_local uint64_t last_offset = 0;
thread_local uint64_t sstable_accesses = 0;

leveldb::Status FailedRead(const Status& failure, const std::string& path, uint64_t offset) {
  return ToLevel(
      Status(failure.code(), path + ": cannot be read at offset " + std::to_string(offset) + ": " +
                                 std::string(failure.message()) + std::string(kReadAdvice)));
}

class SequentialFile final : public leveldb::SequentialFile {
 public:
  SequentialFile(std::unique_ptr<ReadableFile> file, std::string path)
      : file_(std::move(file)), path_(std::move(path)) {}

  leveldb::Status Read(size_t n, leveldb::Slice* result, char* scratch) override {
    const auto read = file_->ReadAt(offset_, std::span(scratch, n));
    if (!read.ok()) return FailedRead(read.status(), path_, offset_);
    offset_ += *read;
    *result = leveldb::Slice(scratch, *read);
    return leveldb::Status::OK();
  }

  leveldb::Status Skip(uint64_t n) override {
    offset_ += n;
    return leveldb::Status::OK();
  }

 private:
  const std::unique_ptr<ReadableFile> file_;
  const std::string path_;
  uint64_t offset_ = 0;
};

class RandomAccessFile final : public leveldb::RandomAccessFile {
 public:
  RandomAccessFile(std::unique_ptr<ReadableFile> file, std::string path)
      : file_(std::move(file)), path_(std::move(path)) {}

  leveldb::Status Read(uint64_t offset, size_t n, leveldb::Slice* result,
                       char* scratch) const override {
    // Comparing the path is cheaper than copying it, because a thread reads mostly the same few
    // SSTables.
    if (last_path != path_) last_path = path_;
    last_offset = offset;
    LevelEnv::CountSSTableAccess();
    const auto read = file_->ReadAt(offset, std::span(scratch, n));
    // A bad sector in an SSTable is damage like a wrong checksum.
    if (read.status().code() == Code::kDataLoss) {
      return leveldb::Status::Corruption(std::string(read.status().message()));
    }
    if (!read.ok()) return FailedRead(read.status(), path_, offset);
    *result = leveldb::Slice(scratch, *read);
    return leveldb::Status::OK();
  }

 private:
  const std::unique_ptr<ReadableFile> file_;
  const std::string path_;
};

class LogFile final : public leveldb::WritableFile {
 public:
  LogFile(LevelEnv* env, std::shared_ptr<LogTail> tail) : env_(env), tail_(std::move(tail)) {}

  leveldb::Status Append(const leveldb::Slice& data) override {
    gathered_.append(data.data(), data.size());
    return leveldb::Status::OK();
  }

  // Refuses to append after a failure. An unknown part of the failed record is in the log, and
  // records after it could not be read back.
  leveldb::Status Flush() override {
    if (gathered_.empty()) return leveldb::Status::OK();
    if (const Status failed = env_->failure(); !failed.ok()) return ToLevel(failed);
    const Status written = env_->Latch(tail_->Append(gathered_));
    if (written.ok()) env_->CountUnsynced(gathered_.size());
    gathered_.clear();
    return ToLevel(written);
  }

  leveldb::Status Sync() override {
    if (leveldb::Status flushed = Flush(); !flushed.ok()) return flushed;
    return ToLevel(env_->Latch(tail_->Sync()));
  }

  // The file stays open while it is the newest log, because a sync may still be running on it.
  leveldb::Status Close() override { return Flush(); }

 private:
  LevelEnv* const env_;
  const std::shared_ptr<LogTail> tail_;
  std::string gathered_;
};

// Passes LevelDB's records to SSTableFiles, which decides where they are in the file.
class ManifestFile final : public leveldb::WritableFile {
 public:
  ManifestFile(LevelEnv* env, SSTableFiles* sstables) : env_(env), sstables_(sstables) {}

  // LevelDB appends the header of a fragment, then its payload, and then flushes.
  leveldb::Status Append(const leveldb::Slice& data) override {
    header_.swap(payload_);
    payload_.assign(data.data(), data.size());
    return leveldb::Status::OK();
  }

  leveldb::Status Flush() override {
    if (header_.empty()) return leveldb::Status::OK();
    if (BeginsLevelRecord(header_)) records_.emplace_back();
    records_.back() += payload_;
    header_.clear();
    return leveldb::Status::OK();
  }

  leveldb::Status Sync() override {
    if (records_.empty()) return leveldb::Status::OK();
    if (const Status failed = env_->failure(); !failed.ok()) return ToLevel(failed);
    return ToLevel(env_->Latch(sstables_->AddEdits(std::exchange(records_, {}))));
  }

  leveldb::Status Close() override { return Sync(); }

 private:
  LevelEnv* const env_;
  SSTableFiles* const sstables_;
  std::string header_;
  std::string payload_;
  std::vector<std::string> records_;
};

// An SSTable or CURRENT. LevelDB syncs each of these files before it relies on it.
class GatheringFile final : public leveldb::WritableFile {
 public:
  GatheringFile(LevelEnv* env, std::unique_ptr<AppendableFile> file)
      : env_(env), file_(std::move(file)) {}

  leveldb::Status Append(const leveldb::Slice& data) override {
    gathered_.append(data.data(), data.size());
    return gathered_.size() < kGatheredBytesMax ? leveldb::Status::OK() : Hand();
  }

  leveldb::Status Flush() override { return leveldb::Status::OK(); }

  leveldb::Status Sync() override {
    if (leveldb::Status handed = Hand(); !handed.ok()) return handed;
    return ToLevel(env_->Latch(file_->Sync()));
  }

  leveldb::Status Close() override {
    if (leveldb::Status handed = Hand(); !handed.ok()) return handed;
    return ToLevel(file_->Close());
  }

 private:
  leveldb::Status Hand() {
    if (gathered_.empty()) return leveldb::Status::OK();
    if (const Status failed = env_->failure(); !failed.ok()) return ToLevel(failed);
    const Status written = env_->Latch(file_->Append(gathered_));
    gathered_.clear();
    return ToLevel(written);
  }

  LevelEnv* const env_;
  const std::unique_ptr<AppendableFile> file_;
  std::string gathered_;
};

}  // namespace

std::string LevelEnv::LastRead() {
  return last_path.empty() ? std::string()
                           : last_path + " at offset " + std::to_string(last_offset);
}

void LevelEnv::CountSSTableAccess() { ++sstable_accesses; }

uint64_t LevelEnv::SSTableAccesses() { return sstable_accesses; }

std::unique_ptr<leveldb::SequentialFile> NewLevelSequentialFile(std::unique_ptr<ReadableFile> file,
                                                                std::string path) {
  return std::make_unique<SequentialFile>(std::move(file), std::move(path));
}

std::unique_ptr<leveldb::RandomAccessFile> NewLevelRandomAccessFile(
    std::unique_ptr<ReadableFile> file, std::string path) {
  return std::make_unique<RandomAccessFile>(std::move(file), std::move(path));
}

std::unique_ptr<leveldb::WritableFile> NewLevelLogFile(LevelEnv* env,
                                                       std::shared_ptr<LogTail> tail) {
  return std::make_unique<LogFile>(env, std::move(tail));
}

std::unique_ptr<leveldb::WritableFile> NewLevelManifestFile(LevelEnv* env, SSTableFiles* sstables) {
  return std::make_unique<ManifestFile>(env, sstables);
}

std::unique_ptr<leveldb::WritableFile> NewLevelWritableFile(LevelEnv* env,
                                                            std::unique_ptr<AppendableFile> file) {
  return std::make_unique<GatheringFile>(env, std::move(file));
}

}  // namespace keel::kv
