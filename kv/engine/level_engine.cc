#include "kv/engine/level_engine.h"

#include <algorithm>
#include <utility>

#include "base/file_system.h"

namespace keel::kv {

namespace {

constexpr int kFilterBitsPerKey = 10;
constexpr std::string_view kUnusedKeySuffix = "\x01\xfe no key of the engine ends with this";

void RaiseTo(std::atomic<uint64_t>* value, uint64_t least) {
  uint64_t seen = value->load();
  while (seen < least && !value->compare_exchange_weak(seen, least)) {
  }
}

}  // namespace

class LevelEngine::Held final : public EngineSnapshot {
 public:
  explicit Held(leveldb::DB* database) : database_(database), snapshot_(database->GetSnapshot()) {}
  ~Held() override { database_->ReleaseSnapshot(snapshot_); }

  [[nodiscard]] const leveldb::Snapshot* get() const { return snapshot_; }

 private:
  leveldb::DB* const database_;
  const leveldb::Snapshot* const snapshot_;
};

class LevelEngine::Cursor final : public EngineIterator {
 public:
  Cursor(const LevelEngine* engine, EngineSnapshotPtr snapshot,
         std::unique_ptr<leveldb::Iterator> iterator)
      : engine_(engine), snapshot_(std::move(snapshot)), iterator_(std::move(iterator)) {}

  void Seek(std::string_view key) override { iterator_->Seek(ToSlice(key)); }
  void Next() override { iterator_->Next(); }
  [[nodiscard]] bool Valid() const override { return iterator_->Valid(); }
  [[nodiscard]] std::string_view key() const override {
    const leveldb::Slice key = iterator_->key();
    return {key.data(), key.size()};
  }
  [[nodiscard]] std::string_view value() const override {
    const leveldb::Slice value = iterator_->value();
    return {value.data(), value.size()};
  }
  Status status() const override { return engine_->Translate(iterator_->status()); }

 private:
  const LevelEngine* const engine_;
  const EngineSnapshotPtr snapshot_;
  const std::unique_ptr<leveldb::Iterator> iterator_;
};

LevelEngine::LevelEngine(const LevelOptions& options) : options_(options) {
  if (options.deterministic) {
    jobs_ = std::make_unique<DeferredJobs>();
    syncs_ = std::make_unique<DeferredJobs>();
  } else {
    jobs_ = std::make_unique<ThreadedJobs>("keel-compact");
    // Syncs have their own thread, so that a compaction of several seconds does not delay them. The
    // Raft log cannot be compacted before the sync.
    syncs_ = std::make_unique<ThreadedJobs>("keel-sync");
  }
  env_ = std::make_unique<LevelEnv>(
      LevelEnv::Options{.files = options.files, .jobs = jobs_.get(), .clock = options.clock});
  leveldb::Logger* logger = nullptr;
  (void)env_->NewLogger({}, &logger);
  logger_.reset(logger);
  cache_.reset(leveldb::NewLRUCache(options.cache_bytes));
  filter_.reset(leveldb::NewBloomFilterPolicy(kFilterBitsPerKey));
}

LevelEngine::~LevelEngine() {
  syncs_->RunAll();
  syncs_.reset();
  // Flushes LevelDB's log, because a database with an empty log opens without a replay. Every
  // CompactRange flushes first, and this range is empty. The call waits for a background thread,
  // which only ThreadedJobs has.
  if (database_ != nullptr && !options_.deterministic && env_->failure().ok()) {
    const leveldb::Slice beyond("\xff\xff\xff\xff\xff");
    database_->CompactRange(&beyond, &beyond);
  }
  // Closing the database waits for its scheduled job, so that job must run now.
  jobs_->RunAll();
  database_.reset();
}

Result<std::unique_ptr<LevelEngine>> LevelEngine::Open(const LevelOptions& options) {
  KEEL_ASSIGN_OR_RETURN(const bool exists, options.files->Exists(options.directory));
  if (!exists) {
    KEEL_RETURN_IF_ERROR(options.files->CreateDirectory(options.directory));
    KEEL_RETURN_IF_ERROR(options.files->SyncDirectory(DirectoryOf(options.directory)));
  }
  std::unique_ptr<LevelEngine> engine(new LevelEngine(options));
  KEEL_RETURN_IF_ERROR(engine->OpenDatabase());
  return engine;
}

Status LevelEngine::OpenDatabase() {
  // The lock also covers the repair, so that two processes never truncate the same files.
  KEEL_ASSIGN_OR_RETURN(LevelRepair repair, [this]() -> Result<LevelRepair> {
    KEEL_ASSIGN_OR_RETURN(const auto lock, options_.files->Lock(options_.directory + "/LOCK"));
    return PrepareLevelDirectory(options_.files, options_.directory);
  }());
  torn_ = std::move(repair.torn);
  leveldb::Options options;
  options.env = env_.get();
  options.info_log = logger_.get();
  options.create_if_missing = repair.fresh;
  options.paranoid_checks = true;
  options.write_buffer_size = options_.write_buffer_bytes;
  options.max_file_size = options_.table_bytes;
  options.max_open_files = options_.open_files_max;
  options.block_cache = cache_.get();
  options.filter_policy = filter_.get();
  options.compression = options_.compress ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  leveldb::DB* database = nullptr;
  const leveldb::Status opened = leveldb::DB::Open(options, options_.directory, &database);
  database_.reset(database);
  jobs_->RunAll();
  return opened.ok() ? Status::Ok() : Translate(opened).WithContext(options_.directory);
}

Status LevelEngine::Translate(const leveldb::Status& status) const {
  if (status.ok()) return Status::Ok();
  if (const Status failed = env_->failure(); !failed.ok()) return failed;
  if (!status.IsCorruption()) return Unavailable(status.ToString());
  const std::string place = LevelEnv::LastRead();
  return DataLoss(
      (place.empty() ? options_.directory : place) + ": " + status.ToString() +
      "; this member's data is damaged: replace the member, so that its peers send it a new copy");
}

leveldb::ReadOptions LevelEngine::ReadOptionsFor(const EngineSnapshot* snapshot) const {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  if (snapshot != nullptr) options.snapshot = static_cast<const Held*>(snapshot)->get();
  return options;
}

Result<bool> LevelEngine::Get(std::string_view key, std::string* value,
                              const EngineSnapshot* snapshot) {
  const leveldb::Status status = database_->Get(ReadOptionsFor(snapshot), ToSlice(key), value);
  if (status.ok()) return true;
  if (status.IsNotFound()) return false;
  return Translate(status);
}

Status LevelEngine::Write(const WriteBatch& batch, Index applied) {
  if (const Status failed = env_->failure(); !failed.ok()) return failed;
  const leveldb::Status written = database_->Write(leveldb::WriteOptions(), batch.updates());
  if (!written.ok()) return env_->Latch(Translate(written));
  RaiseTo(&written_, applied.value());
  if (env_->unsynced_bytes() >= options_.sync_every_bytes) SyncInBackground();
  jobs_->RunAll();
  return Status::Ok();
}

void LevelEngine::SyncInBackground() {
  if (syncing_.exchange(true)) return;
  syncs_->Add([this] {
    // The environment stores a failure, and the next write returns it.
    (void)Sync();
    syncing_ = false;
  });
  syncs_->RunAll();
}

Status LevelEngine::Sync() {
  // The position is read before the sync begins, because the sync may not cover later writes.
  const uint64_t covered = written_.load();
  KEEL_RETURN_IF_ERROR(env_->SyncLog());
  RaiseTo(&durable_, covered);
  return Status::Ok();
}

EngineSnapshotPtr LevelEngine::Snapshot() { return std::make_shared<const Held>(database_.get()); }

std::unique_ptr<EngineIterator> LevelEngine::Iterate(const IterateOptions& options) {
  leveldb::ReadOptions read = ReadOptionsFor(options.snapshot.get());
  read.fill_cache = options.fill_cache;
  std::unique_ptr<leveldb::Iterator> iterator(database_->NewIterator(read));
  return std::make_unique<Cursor>(this, options.snapshot, std::move(iterator));
}

uint64_t LevelEngine::SizeBytes() {
  const leveldb::Range all("", "\xff\xff\xff\xff");
  uint64_t size_bytes = 0;
  database_->GetApproximateSizes(&all, 1, &size_bytes);
  return size_bytes + env_->log_bytes();
}

Status LevelEngine::Defragment(std::string* from) {
  const Result<DiskSpace> space = options_.files->Space(options_.directory);
  const uint64_t free_bytes = space.ok() ? space->available_bytes : UINT64_MAX;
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
  // A full disk would stop the engine. LevelDB writes its buffer and this part, and the tables of
  // other parts that overlap the ends, before it deletes anything.
  const size_t neighbours_bytes =
      from->empty() && end.empty() ? 0 : std::min<uint64_t>(10 * options_.table_bytes, SizeBytes());
  const uint64_t needed_bytes = env_->log_bytes() + size_bytes + neighbours_bytes;
  if (free_bytes < needed_bytes) {
    return ResourceExhausted("defragmenting needs " + std::to_string(needed_bytes) +
                             " free bytes in " + options_.directory +
                             ": delete other files, or enlarge the disk");
  }
  const leveldb::Slice first(*from);
  const leveldb::Slice last(end);
  // CompactRange waits for a background thread, which a deterministic engine does not have.
  if (!options_.deterministic) {
    // LevelDB rewrites a table of its last level only if newer data overlaps it. So delete a key
    // that does not exist at each end of the part.
    WriteBatch ends;
    ends.Delete(*from + std::string(kUnusedKeySuffix));
    ends.Delete((end.empty() ? "\xff" : end) + std::string(kUnusedKeySuffix));
    KEEL_RETURN_IF_ERROR(Write(ends, Index()));
    database_->CompactRange(from->empty() ? nullptr : &first, end.empty() ? nullptr : &last);
  }
  *from = end;
  return env_->failure();
}

}  // namespace keel::kv
