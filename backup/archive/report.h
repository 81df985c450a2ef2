// Reports the content of an archive: the time it covers and its gaps. VerifyArchive (verify.h)
// fills the report by reading everything; `archive status` uses only the names and the ends of
// ranges.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/archive/catalogue.h"
#include "backup/archive/position_record.h"
#include "backup/archive/segment_format.h"

namespace keel::backup {

// A gap between two ranges of entries: no time inside it can be restored. If the gap was noted but
// no base follows it yet, the last index and the end time are missing.
struct ArchiveGap {
  IndexRange missing;
  uint64_t begins_ms = 0;
  uint64_t ends_ms = 0;

  [[nodiscard]] bool IsOpen() const { return missing.last.IsNone(); }
};

struct ArchiveReport {
  uint64_t cluster_id = 0;
  uint64_t bases = 0;
  uint64_t segments = 0;
  uint64_t entries = 0;  // each entry counts once, even if it is stored several times
  uint64_t size_bytes = 0;
  // The archive reaches from the first base to the last entry.
  BasePosition begin;
  ArchivePosition end;
  uint64_t whole_until_ms = 0;  // the time of the end or of the tip
  // Gaps that a leader noted, followed by a new base.
  std::vector<ArchiveGap> gaps;
  std::vector<std::string> problems;  // descriptions of all damage; empty if the archive is intact

  // The caller adds the parts in log order: the oldest base, the segments (by changing `end`), and
  // the newest base.
  void BeginWith(const BaseObject& oldest);
  // Returns the gap between the current end and `next`, if there is one.
  [[nodiscard]] std::optional<ArchiveGap> GapBefore(const ArchivePosition& next) const;
  // Makes the newest base the end of the archive if it comes after the last segment.
  void EndWith(const BaseObject& newest);
  // Called when a gap was noted at the end.
  void EndOpen();
  // Uses the tip's time if the tip belongs to the current end.
  void ApplyTip(const Tip& tip);
};

// Returns a warning if the newest segments, those after `end`, are missing. Otherwise it is empty.
[[nodiscard]] std::string DescribeLostEnd(const Catalogue& catalogue, const ArchivePosition& end);

}  // namespace keel::backup
