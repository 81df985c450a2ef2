// A segment of an archive in memory. It can be encoded to the bytes of a file and decoded from
// them.
//
// Segments have a few MiB of entries at most, so they fit in memory. Decoding verifies every byte.
// These are pure functions, which any thread may call.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/backup/archive/segment_format.h"
#include "server/backup/keys.h"

namespace keel::backup {

struct Segment {
  SegmentHeader header;
  SegmentTrailer trailer;
  std::vector<ArchivedEntry> entries;
};

struct SegmentDraft {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t written_ms = 0;
  ArchivePosition previous;
  bool begins_chain = false;
  Revision revision;                   // after the last entry; none: unknown
  std::vector<ArchivedEntry> entries;  // at least one
};
struct SealedSegment {
  std::string bytes;
  ArchivePosition last;
};
// Fails only if the system provides no random bytes.
[[nodiscard]] Result<SealedSegment> SealSegment(const SegmentDraft& draft, const Keys& keys);

struct SegmentBytes {
  std::string name;  // for error messages
  std::string_view bytes;
  Keys keys;
};
[[nodiscard]] Result<Segment> OpenSegment(const SegmentBytes& file);

}  // namespace keel::backup
