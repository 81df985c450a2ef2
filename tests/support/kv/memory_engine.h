// An engine in memory, for simulation, for tests, and for TSan, which cannot check Debian's
// LevelDB.
//
// The engine is deterministic: its results depend only on the calls. Each key has its versions by
// sequence number. Versions that no snapshot can see are dropped when the key is written again or
// the snapshot is released. Any thread may use the engine; it holds its mutex for one step only. No
// data survives its destruction, so it reports each write as durable at once.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kv/engine/engine.h"

namespace keel::kv {

class MemoryEngine final : public Engine {
 public:
  MemoryEngine();
  ~MemoryEngine() override;

  Result<bool> Get(std::string_view key, std::string* value,
                   const EngineSnapshot* snapshot = nullptr) override;
  Status Write(const WriteBatch& batch, Index applied) override;
  [[nodiscard]] EngineSnapshotPtr Snapshot() override;
  [[nodiscard]] std::unique_ptr<EngineIterator> Iterate(const IterateOptions& options) override;
  Status Sync() override { return Status::Ok(); }
  [[nodiscard]] Index durable() const override;
  [[nodiscard]] uint64_t SizeBytes() override;

  // Returns the number of stored versions; tests check with it that old versions are dropped.
  [[nodiscard]] size_t version_count() const;

 private:
  class MemorySnapshot;
  class Cursor;
  friend class MemorySnapshot;
  friend class Cursor;

  struct Version {
    uint64_t sequence = 0;
    std::shared_ptr<const std::string> value;  // null: the key was deleted
  };
  using Versions = std::vector<Version>;
  using Map = std::map<std::string, Versions, std::less<>>;

  void Add(std::string_view key, std::shared_ptr<const std::string> value);
  // Drops versions that no snapshot sees. Returns true if none is left.
  bool Prune(Versions* versions);
  void Release(uint64_t sequence);
  [[nodiscard]] static const Version* Visible(const Versions& versions, uint64_t sequence);

  mutable std::mutex mutex_;
  Map map_;
  uint64_t sequence_ = 0;
  std::multiset<uint64_t> snapshots_;
  // The keys with old versions that a snapshot needs, each with the sequence number at which its
  // version was replaced.
  std::deque<std::pair<uint64_t, std::string>> kept_;
  Index applied_;
  uint64_t size_bytes_ = 0;
};

}  // namespace keel::kv
