#include "tests/sim/crash/kv_workload.h"

#include <memory>
#include <utility>

#include "base/checksum.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/store/compactor.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/kv/random_commands.h"

namespace keel::crash {

namespace {

constexpr size_t kCommandsOfBatch = 6;

kv::LevelOptions OptionsOn(FileSystem* files) {
  return {.files = files,
          .directory = "/kv",
          .deterministic = true,
          .cache_bytes = size_t{64} << 10,
          .write_buffer_bytes = size_t{64} << 10,
          .sync_every_bytes = size_t{3} << 10,
          .inline_bytes_max = 4,
          .value_file_bytes = 4'000};
}

Status CollectGarbage(kv::Store* store) {
  store->CloseValueFiles();
  kv::ValueCollector& collector = store->collector();
  KEEL_RETURN_IF_ERROR(collector.Begin(kv::ValueCollector::Effort::kThorough));
  while (collector.is_running()) KEEL_RETURN_IF_ERROR(collector.Step(50));
  store->RenewView();
  kv::ValueFiles* const values = store->engine().values();
  while (values->CanDelete()) KEEL_RETURN_IF_ERROR(values->DeleteRetired());
  return {};
}

// A killed process leaves such a log to the next one. Closing would sync it if batches were
// waiting.
Status LeaveUnsyncedLog(kv::LevelEngine* engine, Index applied) {
  KEEL_RETURN_IF_ERROR(engine->Sync());
  kv::WriteBatch batch;
  batch.Delete("\xffunused");
  return engine->Write(batch, applied);
}

}  // namespace

KvWorkload::KvWorkload(const KvWorkloadOptions& options) : options_(options) { Record(); }
KvWorkload::~KvWorkload() = default;

Result<uint64_t> KvWorkload::KeysChecksum(const kv::Store& store) {
  KEEL_ASSIGN_OR_RETURN(const auto range, store.view()->Range({.keys = kv::PrefixRange("")}));
  // The snapshot reads the values of the history too.
  kv::SnapshotReader reader(store.view(), {.chunk_bytes = 8'000});
  for (std::string chunk = "first"; !chunk.empty();) {
    KEEL_ASSIGN_OR_RETURN(chunk, reader.Next());
  }
  uint64_t checksum = range.count;
  for (const kv::KeyValue& kv : range.kvs) {
    checksum = Checksum(kv.key, checksum);
    checksum = Checksum(kv.value, checksum + kv.mod.value() + kv.version);
  }
  return checksum;
}

Status KvWorkload::ApplyBatch(kv::Store* store, const Batch& batch, kv::LogSegments* log) {
  std::vector<kv::LogEntry> entries;
  Index index = store->state().applied;
  for (const std::string& payload : batch.payloads) {
    index = index.Next();
    entries.push_back({.index = index, .term = Term(1), .payload = payload});
  }
  if (log != nullptr) log->Append(entries);
  std::vector<kv::Outcome> outcomes;
  KEEL_RETURN_IF_ERROR(store->Apply(entries, &outcomes));
  store->CheckInvariants();
  return {};
}

void KvWorkload::Record() {
  kv::MemoryEngine engine;
  auto store = kv::Store::Open({.engine = &engine});
  KEEL_CHECK(store.ok()) << store.status();
  kv::RandomCommands random(options_.seed);
  for (size_t i = 0; i <= options_.batches; ++i) {
    Batch batch;
    for (size_t j = 0; j < kCommandsOfBatch && i > 0; ++j) {
      const kv::StoreState& state = (*store)->state();
      batch.payloads.push_back(kv::EncodeCommand(random.Next(
          {.revision = state.revision, .compacted = state.compacted, .term = Term(1)})));
    }
    // A long key makes LevelDB rotate its logs and create SSTables.
    if (i > 0) {
      batch.payloads.push_back(kv::EncodeCommand(
          {{}, kv::PutOp{.key = std::string(1'500, 'h'), .value = std::string(300, 'v')}}));
    }
    KEEL_CHECK(ApplyBatch(store->get(), batch).ok());
    batch.after = {.state = (*store)->state(), .keys_checksum = KeysChecksum(**store).value()};
    batches_.push_back(std::move(batch));
  }
}

std::string KvWorkload::Run(simfs::SimulatedFileSystem* files) {
  size_t next = 1;
  kv::LogSegments log(files, 8'000);
  while (next < batches_.size()) {
    if (std::string failure = RunOn(files, &log, &next); !failure.empty()) return failure;
  }
  return {};
}

// Simulates one run of the process: it opens the store, applies a third of the batches and closes
// the store.
std::string KvWorkload::RunOn(simfs::SimulatedFileSystem* files, kv::LogSegments* log,
                              size_t* next) {
  log->Restart();
  auto engine = kv::LevelEngine::Open(OptionsOn(files));
  if (!engine.ok()) return engine.status().ToString();
  engine_ = engine->get();
  auto store = kv::Store::Open({.engine = engine_});
  if (!store.ok()) return store.status().ToString();
  kv::Compactor compactor(engine_);
  const size_t stop = std::min(batches_.size(), *next + options_.batches / 3 + 1);
  for (; *next < stop; ++*next) {
    issued_ = *next;
    // Some batches have no places, as after a start.
    if (const Status applied =
            ApplyBatch(store->get(), batches_[*next], *next % 4 == 0 ? nullptr : log);
        !applied.ok()) {
      return applied.ToString();
    }
    durable_ = std::max(durable_, engine_->durable());
    if (*next % 3 != 0) continue;
    const auto done = compactor.Step((*store)->state().compacted, 10);
    if (!done.ok()) return done.status().ToString();
    if (const Status collected = *next % 6 == 0 ? CollectGarbage(store->get()) : Status();
        !collected.ok()) {
      return collected.ToString();
    }
    if (*next % 9 != 0) continue;
    const Status synced = *next % 18 == 0 ? engine_->Sync() : engine_->FlushWriteBuffer();
    if (!synced.ok()) return synced.ToString();
    durable_ = std::max(durable_, engine_->durable());
  }
  const Status left = LeaveUnsyncedLog(engine_, (*store)->state().applied);
  engine_ = nullptr;
  return left.ok() ? "" : left.ToString();
}

uint64_t KvWorkload::Expectation() const { return issued_ * 1'000'003 + durable_.value(); }

std::string KvWorkload::CheckAt(kv::Store* store, size_t batches_done) const {
  const Position& expected = batches_[batches_done].after;
  if (!(store->state() == expected.state))
    return "the state differs from that of the in-memory store";
  const auto keys = KeysChecksum(*store);
  if (!keys.ok()) return keys.status().ToString();
  return *keys == expected.keys_checksum ? "" : "the keys differ from those of the in-memory store";
}

std::string KvWorkload::Check(const simfs::Image& image, uint64_t /*seed*/) {
  simfs::SimulatedFileSystem files(image);
  auto engine = kv::LevelEngine::Open(OptionsOn(&files));
  if (!engine.ok()) return engine.status().ToString();
  auto store = kv::Store::Open({.engine = engine->get()});
  if (!store.ok()) return store.status().ToString();
  (*store)->CheckInvariants();
  const Index applied = (*store)->state().applied;
  if (applied < durable_) return "a durable entry is missing";
  size_t done = 0;
  while (done < batches_.size() && batches_[done].after.state.applied != applied) ++done;
  // The store writes a batch in several parts only if later commands read keys of earlier ones.
  // Then the crash may have kept the first part alone.
  if (done == batches_.size()) {
    done = 0;
    while (batches_[done + 1].after.state.applied < applied) ++done;
    const Batch& torn = batches_[done + 1];
    Batch rest;
    const uint64_t skip = applied - batches_[done].after.state.applied;
    rest.payloads.assign(torn.payloads.begin() + static_cast<long>(skip), torn.payloads.end());
    if (!ApplyBatch(store->get(), rest).ok()) return "the rest of a batch cannot be applied";
    ++done;
  }
  if (done > issued_) return "the store is ahead of the log";
  if (std::string wrong = CheckAt(store->get(), done); !wrong.empty()) return wrong;
  for (size_t i = done + 1; i <= issued_; ++i) {
    if (const Status again = ApplyBatch(store->get(), batches_[i]); !again.ok()) {
      return again.ToString();
    }
  }
  return CheckAt(store->get(), std::max(done, issued_));
}

}  // namespace keel::crash
