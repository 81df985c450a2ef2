#include "kv/engine/level_engine.h"

#include <algorithm>
#include <utility>

#include "base/file_system.h"
#include "base/mutant.h"
#include "base/numbers.h"

namespace keel::kv {

namespace {

constexpr int kFilterBitsPerKey = 10;
// Twice the default, because most of a record is its key, and neighbouring keys share long
// prefixes.
constexpr int kBlockRestartInterval = 32;
constexpr std::string_view kValueSizesKey = "\xffvalue-files";
// A sync is also due after this many times `sync_every_bytes` of values, so that a start has little
// of the Raft log to apply again.
constexpr uint64_t kValueBytesPerLogByte = 16;
// When this many times `sync_every_bytes` wait in memory, a writer passes them to LevelDB itself.
constexpr size_t kWaitingSyncsMax = 4;
// FlushWriteBuffer leaves a buffer alone that is less than this part full, because small SSTables
// cause more compactions.
constexpr size_t kFlushedPartMin = 8;
// After more steps, a purge rewrites only the SSTables at the iterator, and not all that it has
// passed.
constexpr uint64_t kPurgedStepsMax = 1'024;

void RaiseTo(std::atomic<uint64_t>* value, uint64_t least) {
  uint64_t seen = value->load();
  while (seen < least && !value->compare_exchange_weak(seen, least)) {
  }
}

}  // namespace

class LevelEngine::LevelSnapshot final : public EngineSnapshot {
 public:
  explicit LevelSnapshot(const LevelEngine& engine)
      : database_(engine.database_.get()), pin_(engine.values_.Pin()) {
    // With the lock, LevelDB gets no batch that is newer than the waiting ones meanwhile.
    const MutexLock lock(&engine.waiting_mutex_);
    waiting_ = engine.waiting_;
    snapshot_ = database_->GetSnapshot();
  }
  ~LevelSnapshot() override { database_->ReleaseSnapshot(snapshot_); }

  [[nodiscard]] const std::shared_ptr<const void>& pin() const { return pin_; }
  [[nodiscard]] const leveldb::Snapshot* get() const { return snapshot_; }
  [[nodiscard]] const std::shared_ptr<const SortedRuns>& waiting() const { return waiting_; }

 private:
  leveldb::DB* const database_;
  const std::shared_ptr<const void> pin_;  // taken before the snapshot
  std::shared_ptr<const SortedRuns> waiting_;
  const leveldb::Snapshot* snapshot_ = nullptr;
};

class LevelEngine::Cursor final : public EngineIterator {
 public:
  Cursor(LevelEngine* engine, EngineSnapshotPtr snapshot,
         std::unique_ptr<leveldb::Iterator> iterator)
      : engine_(engine), snapshot_(std::move(snapshot)), iterator_(std::move(iterator)) {}

  ~Cursor() override {
    // A smaller estimate says more about the number of SSTables than about hidden records.
    constexpr uint64_t kHiddenCountedMin = 1'000;
    records_visited += moves_ + (waste_.hidden() < kHiddenCountedMin ? 0 : waste_.hidden());
  }

  void Seek(std::string_view key) override {
    sought_ = key;
    steps_ = 0;
    is_forward_ = true;
    Search([this] { iterator_->Seek(sought_); });
  }
  void SeekBefore(std::string_view key) override {
    Seek(key);
    if (!iterator_->status().ok()) return;
    is_forward_ = false;
    // To change its direction, LevelDB searches all its SSTables again.
    Search([this] { is_valid_ ? iterator_->Prev() : iterator_->SeekToLast(); });
  }
  void Next() override {
    Step([this] { iterator_->Next(); });
  }
  void Prev() override {
    Step([this] { iterator_->Prev(); });
  }
  [[nodiscard]] uint64_t hidden() const override { return waste_.hidden(); }
  [[nodiscard]] bool Valid() const override { return is_valid_; }
  [[nodiscard]] std::string_view key() const override { return {key_.data(), key_.size()}; }
  [[nodiscard]] std::string_view value() const override {
    const leveldb::Slice value = iterator_->value();
    return {value.data(), value.size()};
  }
  Status status() const override { return engine_->Translate(iterator_->status()); }

 private:
  void Search(const auto& move) {
    const uint64_t comparisons = CountingComparator::count();
    move();
    NotePosition(/*may_have_failed=*/true);
    Report(waste_.AddSeek(CountingComparator::count() - comparisons));
  }
  void Step(const auto& move) {
    const uint64_t accesses = LevelEnv::SSTableAccesses();
    const uint64_t comparisons = CountingComparator::count();
    move();
    NotePosition(/*may_have_failed=*/LevelEnv::SSTableAccesses() != accesses);
    ++steps_;
    const uint64_t used = CountingComparator::count() - comparisons;
    Report(is_forward_ ? waste_.AddNext(used) : waste_.AddPrev(used));
  }
  // Callers ask for these several times at each position, and LevelDB answers through three layers.
  void NotePosition(bool may_have_failed) {
    // After a damaged block, LevelDB goes on with the next one as if no key were missing. Its
    // status asks every SSTable, which takes as long as the step itself.
    is_valid_ = iterator_->Valid() && (!may_have_failed || iterator_->status().ok());
    if (is_valid_) key_ = iterator_->key();
    ++moves_;
  }
  void Report(uint64_t wasted_comparisons) {
    if (wasted_comparisons == 0) return;
    const std::string_view end = is_valid_ ? key() : std::string_view();
    if (steps_ <= kPurgedStepsMax) {
      is_forward_ ? engine_->NoteWaste(wasted_comparisons, sought_, end)
                  : engine_->NoteWaste(wasted_comparisons, end, sought_);
    } else if (is_valid_) {
      engine_->NoteWaste(wasted_comparisons, end, end);
    }
  }

  LevelEngine* const engine_;
  const EngineSnapshotPtr snapshot_;
  const std::unique_ptr<leveldb::Iterator> iterator_;
  bool is_valid_ = false;
  leveldb::Slice key_;
  std::string sought_;  // the key of the last Seek
  uint64_t steps_ = 0;  // since then
  bool is_forward_ = true;
  uint64_t moves_ = 0;
  WasteMeter waste_;
};

LevelEngine::LevelEngine(const LevelOptions& options)
    : options_(options),
      values_({.files = options.files,
               .directory = options.directory,
               .inline_bytes_max = options.inline_bytes_max,
               .file_bytes = options.value_file_bytes,
               .handles_max = options.open_value_files_max}),
      sstables_({.files = options.files,
                 .directory = options.directory,
                 .manifest_slack_bytes = options.manifest_slack_bytes}) {
  if (options.deterministic) {
    jobs_ = std::make_unique<DeferredJobs>();
    syncs_ = std::make_unique<DeferredJobs>();
  } else {
    jobs_ = std::make_unique<ThreadedJobs>("keel-compact");
    // Syncs have their own thread, so that a compaction of several seconds does not delay them. The
    // Raft log cannot be compacted before the sync.
    syncs_ = std::make_unique<ThreadedJobs>("keel-sync");
    purges_ = std::make_unique<ThreadedJobs>("keel-purge");
  }
  env_ = std::make_unique<LevelEnv>(
      LevelEnv::Options{.files = options.files,
                        .sstables = &sstables_,
                        .jobs = jobs_.get(),
                        .clock = options.clock,
                        .before_compaction_output = options.before_write});
  leveldb::Logger* logger = nullptr;
  (void)env_->NewLogger({}, &logger);
  logger_.reset(logger);
  cache_.reset(leveldb::NewLRUCache(options.cache_bytes));
  filter_.reset(leveldb::NewBloomFilterPolicy(kFilterBitsPerKey));
}

LevelEngine::~LevelEngine() {
  purges_.reset();
  syncs_->RunAll();
  syncs_.reset();
  if (database_ != nullptr && !waiting()->empty()) (void)Sync();
  // A database with an empty log opens without a replay.
  if (database_ != nullptr && !options_.deterministic && env_->failure().ok()) FlushAndWait();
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
  if (options_.on_torn) std::ranges::for_each(repair.torn, options_.on_torn);
  leveldb::Options options;
  options.comparator = &comparator_;
  options.env = env_.get();
  options.info_log = logger_.get();
  options.create_if_missing = repair.fresh;
  options.paranoid_checks = true;
  options.write_buffer_size = options_.write_buffer_bytes;
  options.max_file_size = options_.sstable_bytes;
  options.block_restart_interval = kBlockRestartInterval;
  options.max_open_files = options_.open_files_max;
  options.block_cache = cache_.get();
  options.filter_policy = filter_.get();
  options.compression = options_.compress ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  leveldb::DB* database = nullptr;
  const leveldb::Status opened = leveldb::DB::Open(options, options_.directory, &database);
  database_.reset(database);
  jobs_->RunAll();
  if (!opened.ok()) return Translate(opened).WithContext(options_.directory);
  std::string sizes;
  KEEL_RETURN_IF_ERROR(Get(kValueSizesKey, &sizes).status());
  return values_.Load(sizes);
}

Status LevelEngine::Translate(const leveldb::Status& status) const {
  if (status.ok()) return Status::Ok();
  if (const Status failed = env_->failure(); !failed.ok()) return failed;
  if (!status.IsCorruption()) return Unavailable(status.ToString());
  const std::string place = LevelEnv::LastRead();
  return sstables_.NoteDamage((place.empty() ? options_.directory : place) + ": " +
                              status.ToString());
}

leveldb::ReadOptions LevelEngine::ReadOptionsFor(const EngineSnapshot* snapshot) const {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  if (snapshot != nullptr) options.snapshot = static_cast<const LevelSnapshot*>(snapshot)->get();
  return options;
}

Result<bool> LevelEngine::Get(std::string_view key, std::string* value,
                              const EngineSnapshot* snapshot) {
  ++records_visited;
  const auto runs =
      snapshot == nullptr ? waiting() : static_cast<const LevelSnapshot*>(snapshot)->waiting();
  if (const SortedRuns::Record* record = runs->Find(key)) {
    if (!record->is_deletion()) *value = record->value;
    return !record->is_deletion();
  }
  const leveldb::Status status = database_->Get(ReadOptionsFor(snapshot), ToSlice(key), value);
  if (status.ok()) return true;
  if (status.IsNotFound()) return false;
  return Translate(status);
}

Status LevelEngine::Write(const WriteBatch& batch, Index applied) {
  if (const Status failed = env_->failure(); !failed.ok()) return failed;
  if (options_.before_write) KEEL_RETURN_IF_ERROR(options_.before_write());
  const size_t waiting_bytes_max = kWaitingSyncsMax * options_.sync_every_bytes;
  // Waiting would cost a huge batch two more copies.
  const bool is_huge = batch.size_bytes() >= waiting_bytes_max;
  if (is_huge) KEEL_RETURN_IF_ERROR(WriteWaiting());
  const bool is_worth_sorting = !is_huge && batch.count() > options_.small_batch_records_max;
  MutexLock lock(&write_mutex_);
  const auto before = waiting();
  const bool waits_for_values = values_.has_unsynced() && !KEEL_MUTANT(kPointerBeforeValue);
  const bool waits_its_turn = !before->empty() && !KEEL_MUTANT(kBatchOvertakes);
  if (waits_for_values || waits_its_turn || is_worth_sorting) {
    SetWaiting(before->With(batch));
  } else {
    KEEL_RETURN_IF_ERROR(WriteToDatabase(batch));
  }
  RaiseTo(&written_, applied.value());
  lock.Unlock();
  const size_t waiting_bytes = waiting()->size_bytes();
  if (waiting_bytes >= waiting_bytes_max) KEEL_RETURN_IF_ERROR(WriteWaiting());
  const uint64_t value_bytes = values_.added_bytes() - synced_value_bytes_;
  if (waiting_bytes + env_->unsynced_bytes() + value_bytes / kValueBytesPerLogByte >=
      options_.sync_every_bytes) {
    SyncInBackground();
  }
  return Status::Ok();
}

Status LevelEngine::WriteToDatabase(const WriteBatch& batch) {
  const leveldb::Status written = database_->Write(leveldb::WriteOptions(), batch.updates());
  if (!written.ok()) return env_->Latch(Translate(written));
  jobs_->RunAll();
  return {};
}

Status LevelEngine::WriteWaiting() {
  const MutexLock one_at_a_time(&write_waiting_mutex_);
  if (const Status failed = env_->failure(); !failed.ok()) return failed;
  MutexLock lock(&write_mutex_);
  const SortedRuns runs = waiting()->Marked();
  if (runs.empty()) return {};
  SetWaiting(runs);
  lock.Unlock();
  KEEL_RETURN_IF_ERROR(env_->Latch(values_.Sync()));
  runs.AddTo(&sorted_batch_);
  const Status written = WriteToDatabase(sorted_batch_);
  sorted_batch_.Clear();
  KEEL_RETURN_IF_ERROR(written);
  lock.Lock();
  SetWaiting(waiting()->WithoutMarked());
  return {};
}

std::shared_ptr<const SortedRuns> LevelEngine::waiting() const {
  const MutexLock lock(&waiting_mutex_);
  return waiting_;
}

void LevelEngine::SetWaiting(SortedRuns runs) {
  auto other = std::make_shared<const SortedRuns>(std::move(runs));
  const MutexLock lock(&waiting_mutex_);
  waiting_.swap(other);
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
  synced_value_bytes_ = values_.added_bytes();
  if (!KEEL_MUTANT(kSyncSkipsWaiting)) KEEL_RETURN_IF_ERROR(WriteWaiting());
  // The key belongs to no batch, so it may overtake the waiting batches.
  if (const std::string sizes = values_.TakeSizes(); !sizes.empty()) {
    WriteBatch batch;
    batch.Put(kValueSizesKey, sizes);
    KEEL_RETURN_IF_ERROR(WriteToDatabase(batch));
  }
  KEEL_RETURN_IF_ERROR(env_->SyncLog());
  RaiseTo(&durable_, covered);
  if (std::string text; database_->GetProperty("leveldb.approximate-memory-usage", &text)) {
    memory_bytes_ = ParseNumber<uint64_t>(text).value_or(0);
  }
  return Status::Ok();
}

Status LevelEngine::FlushWriteBuffer() {
  const uint64_t buffer_bytes = options_.write_buffer_bytes;
  if (env_->newest_log_bytes() + waiting()->size_bytes() < buffer_bytes / kFlushedPartMin)
    return {};
  if (values_.AvailableBytes() < kFlushFreeBuffersMin * buffer_bytes) return {};
  KEEL_RETURN_IF_ERROR(Sync());
  // Without a batch, LevelDB begins a new buffer. CompactRange does that too, but then waits.
  const leveldb::Status begun = database_->Write(leveldb::WriteOptions(), nullptr);
  if (!begun.ok()) return env_->Latch(Translate(begun));
  jobs_->RunAll();
  return {};
}

// If the value files have changed meanwhile, the snapshot may point to a file that its pin lacks.
EngineSnapshotPtr LevelEngine::Snapshot() {
  while (true) {
    auto snapshot = std::make_shared<const LevelSnapshot>(*this);
    if (snapshot->pin() == values_.Pin()) return snapshot;
  }
}

std::unique_ptr<EngineIterator> LevelEngine::Iterate(const IterateOptions& options) {
  EngineSnapshotPtr snapshot = options.snapshot != nullptr ? options.snapshot : Snapshot();
  const SortedRuns& runs = *static_cast<const LevelSnapshot&>(*snapshot).waiting();
  leveldb::ReadOptions read = ReadOptionsFor(snapshot.get());
  read.fill_cache = options.fill_cache;
  return runs.Over([this, snapshot, read] {
    return std::make_unique<Cursor>(
        this, snapshot, std::unique_ptr<leveldb::Iterator>(database_->NewIterator(read)));
  });
}

uint64_t LevelEngine::SizeBytes() {
  return RecordBytes() + values_.SizeBytes() + sstables_.manifest_bytes();
}

uint64_t LevelEngine::RecordBytes() {
  const leveldb::Range all("", "\xff\xff\xff\xff");
  uint64_t size_bytes = 0;
  database_->GetApproximateSizes(&all, 1, &size_bytes);
  return size_bytes + env_->log_bytes() + waiting()->size_bytes();
}

}  // namespace keel::kv
