// Runs a store and the model side by side with random commands, reads, watches, partial
// compactions, garbage collection, restarts and crashes. The model test and the hunt for mutants
// use it.
//
// The seed decides the whole run. Run stops at the first difference and describes it. One thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "kv/store/compactor.h"
#include "kv/store/store.h"
#include "kv/watch/watch_hub.h"
#include "tests/support/kv/engines.h"
#include "tests/support/kv/log_segments.h"
#include "tests/support/kv/model.h"
#include "tests/support/kv/random_commands.h"

namespace keel::kv {

class ModelWorld {
 public:
  struct Options {
    EngineKind engine = EngineKind::kMemory;
    uint64_t seed = 1;
    // A broken invariant aborts, which a hunt for several mutants in one process cannot survive.
    bool checks_invariants = false;
  };
  explicit ModelWorld(const Options& options);
  ~ModelWorld();

  // Returns the first difference, or "" if the store and the model agree.
  [[nodiscard]] std::string Run(uint64_t operations);
  [[nodiscard]] uint64_t chain_hash() const { return store_->state().chain_hash; }

 private:
  struct Watched;
  struct Logged {
    LogEntry entry;
    std::string payload;
    Outcome outcome;
    uint64_t chain_hash = 0;
  };

  [[nodiscard]] std::string ApplyBatch();
  [[nodiscard]] std::string CheckReads();
  [[nodiscard]] std::string CheckReadTxn();
  [[nodiscard]] std::string CheckRewind();
  [[nodiscard]] std::string CheckState();
  [[nodiscard]] std::string CheckWatches();
  [[nodiscard]] std::string CheckWatch(Watched* watched);
  [[nodiscard]] std::string CompactSome();
  [[nodiscard]] std::string Restart();
  [[nodiscard]] std::string Replay();
  [[nodiscard]] std::string OpenStore();
  // These four are in model_maintenance.cc.
  [[nodiscard]] std::string CollectSome();
  [[nodiscard]] std::string CheckOldView();
  [[nodiscard]] std::string CheckCount();
  [[nodiscard]] static std::string ReadSnapshot(const std::shared_ptr<const ReadView>& view);
  void Watch();
  void DropStore();
  [[nodiscard]] LogEntry EntryOf(const Logged& logged) const;
  [[nodiscard]] RandomCommands::Hints hints() const;

  const bool checks_invariants_;
  RandomCommands random_;
  Prng crashes_;  // for crashes, and all else that differs between the engines
  EngineWorld world_;
  LogSegments segments_{&world_.disk(), 3'000};
  Model model_;
  uint64_t now_ms_ = 1'000'000;
  std::vector<Logged> log_;
  std::unique_ptr<WatchHub> hub_;
  std::unique_ptr<Store> store_;
  std::vector<std::unique_ptr<Watched>> watched_;
  std::shared_ptr<const ReadView> old_view_;
  RangeResult old_range_;
};

}  // namespace keel::kv
