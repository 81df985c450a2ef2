// A workload for the store on LevelDB: random commands, partial compactions, garbage collection,
// syncs and restarts.
//
// The workload first applies the same log to an in-memory store and records the state after each
// batch. After a crash the store must open with one of these states, must not have lost a durable
// batch, and must reach the final state when the missing batches are applied again. One thread.
#pragma once

#include <string>
#include <vector>

#include "kv/engine/level_engine.h"
#include "kv/store/store.h"
#include "tests/sim/crash/workload.h"
#include "tests/support/kv/log_segments.h"

namespace keel::crash {

struct KvWorkloadOptions {
  uint64_t seed = 1;
  size_t batches = 40;
};

class KvWorkload final : public Workload {
 public:
  explicit KvWorkload(const KvWorkloadOptions& options);
  ~KvWorkload() override;

  std::string Run(simfs::SimulatedFileSystem* files) override;
  std::string Check(const simfs::Image& image, uint64_t seed) override;
  [[nodiscard]] uint64_t Expectation() const override;

 private:
  // The expected state after a batch.
  struct Position {
    kv::StoreState state;
    uint64_t keys_checksum = 0;
  };
  struct Batch {
    std::vector<std::string> payloads;
    Position after;
  };

  void Record();
  [[nodiscard]] std::string RunOn(simfs::SimulatedFileSystem* files, kv::LogSegments* log,
                                  size_t* next);
  [[nodiscard]] std::string CheckAt(kv::Store* store, size_t batches_done) const;
  [[nodiscard]] static Status ApplyBatch(kv::Store* store, const Batch& batch,
                                         kv::LogSegments* log = nullptr);
  [[nodiscard]] static Result<uint64_t> KeysChecksum(const kv::Store& store);

  const KvWorkloadOptions options_;
  std::vector<Batch> batches_;  // batches_[0] is the empty store
  // The progress of Run: the last batch that it applied, and the last index that the engine
  // reported as durable.
  size_t issued_ = 0;
  Index durable_;
  kv::LevelEngine* engine_ = nullptr;
};

}  // namespace keel::crash
