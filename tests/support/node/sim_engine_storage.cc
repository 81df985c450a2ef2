#include "tests/support/node/sim_engine_storage.h"

namespace keel::node_test {

namespace {

using StoredState = SimEngineStorage::StoredState;

class SurvivingEngine final : public kv::Engine {
 public:
  SurvivingEngine(std::shared_ptr<StoredState> stored_state, uint64_t sync_every_writes)
      : stored_state_(std::move(stored_state)), sync_every_writes_(sync_every_writes) {
    // A restarted process finds only durable data.
    stored_state_->SyncFirst(stored_state_->unsynced.size());
    kv::WriteBatch all;
    for (const auto& [key, value] : stored_state_->durable) all.Put(key, value);
    (void)memory_.Write(all, stored_state_->durable_applied);
  }

  Result<bool> Get(std::string_view key, std::string* value,
                   const kv::EngineSnapshot* snapshot) override {
    return memory_.Get(key, value, snapshot);
  }
  Status Write(const kv::WriteBatch& batch, Index applied) override {
    stored_state_->unsynced.emplace_back(batch, applied);
    if (stored_state_->unsynced.size() >= sync_every_writes_) (void)Sync();
    return memory_.Write(batch, applied);
  }
  kv::EngineSnapshotPtr Snapshot() override { return memory_.Snapshot(); }
  std::unique_ptr<kv::EngineIterator> Iterate(const IterateOptions& options) override {
    return memory_.Iterate(options);
  }
  Status Sync() override {
    stored_state_->SyncFirst(stored_state_->unsynced.size());
    return {};
  }
  [[nodiscard]] Index durable() const override { return stored_state_->durable_applied; }
  uint64_t SizeBytes() override { return memory_.SizeBytes(); }

 private:
  const std::shared_ptr<StoredState> stored_state_;
  const uint64_t sync_every_writes_;
  kv::MemoryEngine memory_;
};

}  // namespace

void SimEngineStorage::StoredState::SyncFirst(size_t count) {
  for (; count > 0; --count) {
    const auto& [batch, applied] = unsynced.front();
    batch.ForEach(
        [this](std::string_view key, std::string_view value) { durable[std::string(key)] = value; },
        [this](std::string_view key) { durable.erase(std::string(key)); });
    if (!applied.IsNone()) durable_applied = applied;
    unsynced.pop_front();
  }
}

std::unique_ptr<kv::Engine> SimEngineStorage::Open(
    const std::shared_ptr<StoredState>& stored_state) const {
  return std::make_unique<SurvivingEngine>(stored_state, options_.sync_every_writes);
}

Result<std::unique_ptr<kv::Engine>> SimEngineStorage::OpenActive() { return Open(active_); }

Result<std::unique_ptr<kv::Engine>> SimEngineStorage::OpenIncoming() {
  incoming_ = std::make_shared<StoredState>();
  return Open(incoming_);
}

Status SimEngineStorage::ActivateIncoming() {
  active_ = incoming_;
  return {};
}

void SimEngineStorage::Crash(Prng* prng) {
  active_->SyncFirst(prng->Below(active_->unsynced.size() + 1));
  active_->unsynced.clear();
  incoming_.reset();
}

}  // namespace keel::node_test
