// Knows where the live keys are: it keeps the DeadRanges and the KeyBlocks true, and saves them.
// docs/design/growth.md has the design.
//
// The map describes the keys in the engine, without the changes of a batch that is not written yet.
// Members divide the keys differently, but that changes only the time that a read takes. It belongs
// to the apply role, or to the installer of a snapshot. Views share its two parts.
//
// The map reads the keys around a change only to make later reads faster. If such a read fails, the
// engine reports the damage, and the map goes on, so that the other keys stay available.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/prng.h"
#include "kv/engine/engine.h"
#include "kv/index/dead_ranges.h"
#include "kv/index/key_blocks.h"
#include "kv/index/state.h"

namespace keel::kv {

class KeyMap {
 public:
  struct Options {
    Engine* engine = nullptr;
    Revision revision;           // of the store
    size_t block_keys_min = 64;  // the map's other sizes are in proportion to it
    size_t filter_bytes_max = 0;
    uint64_t secret = 0;  // a client that knew it could choose deletions that stay unnoticed
  };
  explicit KeyMap(const Options& options);

  // Reads the saved map and adds the later changes. If there is none, or if it does not fit the
  // state, it reads all keys.
  Status Load(const StoreState& state);
  // Instead of Load: takes all data records in their order, and then EndRecords.
  Status AddRecord(std::string_view record_key, const DataRecord& record);
  void EndRecords();
  Status Save(Revision revision);

  // Adds changes: after the engine has them, and before a view shows them.
  void Update(std::span<const EventView> events, Revision compacted);
  // Requires that the engine has exactly this state.
  Status SaveIfDue(const StoreState& state);

  // Returns false only if the engine has no such live key.
  [[nodiscard]] bool MayExist(std::string_view key);
  // Reports that it has none, although MayExist has returned true.
  void CountMiss(std::string_view key);
  // The cursor also shows the live keys that do not exist at `at`; see VersionIterator.
  [[nodiscard]] std::unique_ptr<KeyCursor> Walk(const KeyRange& keys, Revision at = kNewest,
                                                Direction direction = Direction::kForward) const;
  [[nodiscard]] Result<uint64_t> Count(const KeyRange& keys) const;

  [[nodiscard]] std::shared_ptr<const KeyBlocks> blocks() const { return blocks_; }
  [[nodiscard]] std::shared_ptr<const DeadRanges> dead_ranges() const { return dead_ranges_; }

 private:
  static constexpr Revision kNewest{UINT64_MAX};

  void Clear();
  // Returns false if there is no saved map that can be used.
  [[nodiscard]] Result<bool> ReadSaved(const StoreState& state);
  Status ReadAllKeys();
  Status ReplayChanges();
  void AddChanges(std::span<const EventView> events);
  void CheckSplits(std::vector<DeadRanges::Split> splits);
  void SplitLargeBlocks(Revision compacted);
  // Makes a dead range from the live key before a deleted one to the live key after it.
  void FindDeadRangeAround(std::string_view key);
  // Returns false if the range that begins at this key stays.
  bool RemoveIfShort(std::string_view after, EngineIterator* iterator);

  const Options options_;
  std::shared_ptr<KeyBlocks> blocks_;
  std::shared_ptr<DeadRanges> dead_ranges_;
  Prng prng_;
  uint64_t deletions_until_look_ = 0;  // for a new dead range; 0: not drawn yet
  Revision revision_;                  // the engine has no later change
  Revision compacted_;                 // at the last KeyBlocks::Shrink
  uint64_t changes_since_check_ = 0;

  Revision saved_revision_;  // none: the engine has no map that a start could use
  uint64_t saved_parts_ = 0;
  uint64_t unsaved_changes_ = 0;

  // The state of AddRecord: the last key, and the deleted keys since the last live one.
  std::string key_;
  std::string prefix_;
  DeadRanges::Range run_;
};

}  // namespace keel::kv
