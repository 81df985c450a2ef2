// Stores the state of a simulated member in memory. The data survive the member's process, but a
// crash may lose what was not synced.
//
// As kv/engine/engine.h promises, a crash keeps all synced batches and a prefix of the later ones.
// A SimMember owns this object. One thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/prng.h"
#include "server/node/storage/engine_storage.h"
#include "tests/support/kv/memory_engine.h"

namespace keel::node_test {

class SimEngineStorage final : public node::EngineStorage {
 public:
  struct Options {
    uint64_t sync_every_writes = 16;
  };
  explicit SimEngineStorage(Options options) : options_(options) {}

  Result<std::unique_ptr<kv::Engine>> OpenActive() override;
  Result<std::unique_ptr<kv::Engine>> OpenIncoming() override;
  Status ActivateIncoming() override;

  // Loses some of the unsynced batches. No engine may be open.
  void Crash(Prng* prng);
  // Deletes the whole state.
  void Wipe() { active_ = std::make_shared<StoredState>(); }

  struct StoredState {
    std::map<std::string, std::string> durable;
    Index durable_applied;
    std::deque<std::pair<kv::WriteBatch, Index>> unsynced;

    void SyncFirst(size_t count);
  };

 private:
  [[nodiscard]] std::unique_ptr<kv::Engine> Open(
      const std::shared_ptr<StoredState>& stored_state) const;

  const Options options_;
  std::shared_ptr<StoredState> active_ = std::make_shared<StoredState>();
  std::shared_ptr<StoredState> incoming_;
};

}  // namespace keel::node_test
