// The small records of an archive that hold a log position and a time: the tip and the gap notes.
//
// The tip says up to which time the archive is complete. While no entries are written, no segments
// are added. The leader then writes a new tip from time to time, so that a restore to a time after
// the last write can distinguish "no writes" from "not archived". The tip is valid only if its
// position is the end of the archive.
//
// A gap note says that the entries after a position were deleted from the log before they were
// archived. It is written before any object that follows the gap. So a reader knows about the gap
// even if nothing follows it yet, and later leaders know that it was recorded. The note has no
// effect if segments cover the position after all.
//
// The records are not encrypted, so they leave out the chain hash, which is computed from the
// entries. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "backup/archive/catalogue.h"
#include "backup/archive/segment_format.h"
#include "base/result.h"
#include "kv/index/log_time.h"

namespace keel::backup {

// The log's time and its jumps up to an entry. A later jump can make an earlier time ambiguous, so
// a restore needs the newest of these.
struct TimeRecord {
  Index index;
  Revision revision;
  kv::LogClock clock;
  kv::TimeJumps jumps;
};

struct Tip {
  uint64_t cluster_id = 0;
  ArchivePosition at;
  uint64_t whole_until_ms = 0;  // the time on the clock that stamps the log's entries
  TimeRecord times = {};        // at `at` or later
};
[[nodiscard]] std::string EncodeTip(const Tip& tip);
// Returns DATA_LOSS for bytes that EncodeTip could not have produced.
[[nodiscard]] Result<Tip> DecodeTip(std::string_view bytes);
// Returns nothing if the catalogue has no tip, or if a running leader has deleted it since.
[[nodiscard]] Result<std::optional<Tip>> ReadTip(ObjectStore* store, const Catalogue& catalogue);

struct GapNote {
  uint64_t cluster_id = 0;
  ArchivePosition behind;
  uint64_t noted_ms = 0;  // the time on the leader's wall clock

  friend bool operator==(const GapNote&, const GapNote&) = default;
};
[[nodiscard]] std::string EncodeGapNote(const GapNote& note);
// Returns DATA_LOSS for bytes that EncodeGapNote could not have produced.
[[nodiscard]] Result<GapNote> DecodeGapNote(std::string_view bytes);

}  // namespace keel::backup
