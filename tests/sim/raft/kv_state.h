// The state machine that the simulated cluster replicates: a few keys, each with a value and the
// index of its last write.
//
// Every write has a unique value, so a history shows which write a read has seen. The state is a
// small value, and a snapshot is a copy of it. Its hash covers all applied entries in order.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <utility>

#include "raft/types.h"

namespace keel::sim {

using OpId = uint32_t;

struct Command {
  enum class Kind : uint8_t { kPut, kCompareAndPut };

  Kind kind = Kind::kPut;
  uint32_t key = 0;
  OpId op = 0;           // the id of the operation, which is also the value that it writes
  Index expected;        // for a compare-and-put: the revision that the key must have
  uint32_t padding = 0;  // number of extra bytes, which give entries different sizes
};

[[nodiscard]] Payload Encode(const Command& command);
[[nodiscard]] Command DecodeCommand(const Payload& payload);

class KvState {
 public:
  static constexpr uint32_t kKeys = 12;

  struct Cell {
    OpId value = 0;
    Index revision;
  };

  struct Result {
    bool done = false;
    Index revision;  // the key's revision afterwards
  };

  // Requires that `entry` follows applied().
  Result Apply(const raft::Entry& entry);

  [[nodiscard]] raft::Position applied() const { return applied_; }
  [[nodiscard]] const Cell& At(uint32_t key) const { return cells_[key]; }
  [[nodiscard]] uint64_t hash() const { return hash_; }

 private:
  raft::Position applied_;
  uint64_t hash_ = 0;
  std::array<Cell, kKeys> cells_;
};

// A snapshot: a state and its description for the core.
struct KvImage {
  raft::SnapshotMeta meta;
  KvState state;
};

using KvImagePtr = std::shared_ptr<const KvImage>;

// The copy of a state machine that its member keeps on disk and starts from.
class SavedState {
 public:
  // Never null. Index 0 means that there is no copy.
  [[nodiscard]] const KvImagePtr& image() const { return image_; }
  // Saves this copy, unless the disk has a newer one.
  void Save(KvImagePtr image) {
    if (image->meta.last.index >= image_->meta.last.index) image_ = std::move(image);
  }
  // Saves a received snapshot, which also replaces a newer copy.
  void Replace(KvImagePtr image) { image_ = std::move(image); }
  void Lose() { image_ = std::make_shared<const KvImage>(); }

 private:
  KvImagePtr image_ = std::make_shared<const KvImage>();
};

}  // namespace keel::sim
