// Reads everything that an archive's catalogue promises, and reports what is missing or damaged.
//
// Every byte of every object has a checksum. Each base is checked like a snapshot file in `snapshot
// verify`, and the segments must form the catalogue's hash chain. The call blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/backup/archive/find.h"
#include "server/backup/snapshot_reader.h"

namespace keel::backup {

struct VerifyOptions {
  // Chooses the bases and runs to read, by their id and their last entry. Null: all of them.
  std::function<bool(const ObjectId& id, Index last)> includes = {};
  bool skips_lost = false;  // the catalogue has marked these already
  // Called regularly. A failure ends the pass.
  std::function<Status(uint64_t bytes_read)> on_progress = {};
};
struct Verified {
  uint64_t entries = 0;
  std::vector<std::string> problems;  // the first one of each base and run
  std::vector<ObjectId> damaged;      // for each problem, the id of its base or run
};
// Fails only if the store cannot be read.
[[nodiscard]] Result<Verified> VerifyArchive(const Archive& archive,
                                             const VerifyOptions& options = {});

// These two return DATA_LOSS if the base is missing, or is another one than the catalogue says.
[[nodiscard]] Result<std::unique_ptr<SnapshotFileReader>> OpenBase(const Archive& archive,
                                                                   const Base& base);
[[nodiscard]] Status CheckBaseState(const Base& base, const kv::StoreState& state);

}  // namespace keel::backup
