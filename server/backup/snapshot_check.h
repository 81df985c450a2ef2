// Checks that a sequence of chunks is a complete and consistent state.
//
// It verifies the chain, the order and the number of the chunks, and StateCheck verifies the
// records. A store can open every state that passes. One thread at a time uses it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "kv/snapshot/snapshot_format.h"
#include "server/backup/snapshot_reader.h"
#include "server/backup/state_check.h"

namespace keel::backup {

// The facts about a valid state.
struct SnapshotFindings {
  kv::SnapshotHeader header;
  kv::StoreState state;
  uint64_t records = 0;
  uint64_t versions = 0;
  uint64_t leases = 0;
};

class SnapshotCheck {
 public:
  explicit SnapshotCheck(Revision compacted) : state_(compacted) {}

  Status Add(std::string_view chunk);
  // Called after the last chunk.
  [[nodiscard]] Result<SnapshotFindings> Finish() const;

 private:
  StateCheck state_;
  kv::SnapshotHeader header_;
  uint64_t chain_ = 0;
  uint64_t chunks_ = 0;
  uint64_t records_ = 0;
  std::string last_key_;
  bool ended_ = false;
};

// Reads a source to its end and passes each valid chunk to `visit`, which may be empty.
using ChunkVisitor = std::function<Status(const std::string& chunk)>;
[[nodiscard]] Result<SnapshotFindings> CheckSnapshot(SnapshotFileReader* source,
                                                     const ChunkVisitor& visit);

}  // namespace keel::backup
