// Reads a complete archive and reports all damage.
//
// Every byte of every object has a checksum. Each base is checked like a snapshot file in `snapshot
// verify`. Segments are compared with one another and with the bases by chain hashes, terms and
// times. The pass finds all problems, not only the first. The call blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "backup/archive/catalogue.h"
#include "backup/archive/report.h"
#include "base/result.h"

namespace keel::backup {

struct VerifyOptions {
  ObjectStore* store = nullptr;
  std::string key;
  // Called regularly. A failure ends the pass.
  std::function<Status(uint64_t bytes_read)> on_progress;
};

// Fails only if the archive cannot be read at all.
[[nodiscard]] Result<ArchiveReport> VerifyArchive(const VerifyOptions& options);

// Fails with kDataLoss if entries are missing before a segment that was written since `since_ms`,
// unless a gap note or a late upload of a deposed leader can explain it. It reads at most one
// segment for each gap.
[[nodiscard]] Status CheckNoSegmentsAreLost(const VerifyOptions& options,
                                            const Catalogue& catalogue, uint64_t since_ms);

// Verifies a base: its checksums, its name, and the consistency of its state.
struct BaseFindings {
  uint64_t cluster_id = 0;
  uint64_t chain_hash = 0;
};
[[nodiscard]] Result<BaseFindings> CheckBase(const VerifyOptions& options, const BaseObject& base);

}  // namespace keel::backup
