// Engines for tests: the in-memory engine, and LevelDB on a simulated disk that can crash.
//
// An EngineWorld owns its disk and at most one open engine. One thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "kv/engine/level_engine.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {

enum class EngineKind { kMemory, kLevel };

// The engines that this build tests. Under TSan only the in-memory engine is tested, because
// Debian's LevelDB is not instrumented.
[[nodiscard]] std::vector<EngineKind> TestedEngines();

class EngineWorld {
 public:
  explicit EngineWorld(EngineKind kind);

  [[nodiscard]] Engine& engine() { return *engine_; }
  [[nodiscard]] LevelEngine& level();
  [[nodiscard]] simfs::SimulatedFileSystem& disk() { return disk_; }
  [[nodiscard]] EngineKind kind() const { return kind_; }
  [[nodiscard]] LevelOptions options();

  // Closes and reopens the engine. Has no effect on the in-memory engine.
  Status Reopen();
  // Simulates a crash of the machine with this loss of data, and opens the remaining files. LevelDB
  // only.
  Status CrashAndReopen(const simfs::Loss& loss);
  void Close() { engine_.reset(); }

 private:
  const EngineKind kind_;
  simfs::SimulatedFileSystem disk_;
  std::unique_ptr<Engine> engine_;
};

}  // namespace keel::kv
