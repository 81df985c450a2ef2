// Stores the entries of one run as segments.
//
// Each upload is either a piece with only the new entries, or the whole segment, which repeats the
// entries of its pieces and replaces them. So writes reach the archive often, and it still keeps
// few objects. An entry is uploaded at most twice. The calls block; one thread uses the writer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "server/backup/archive/catalogue.h"
#include "server/backup/archive/segment.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

class SegmentWriter {
 public:
  struct Options {
    ObjectStore* folder = nullptr;  // the timeline's
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    Keys keys;
    // A segment is complete when it reaches one of these.
    size_t whole_bytes = size_t{4} << 20;
    uint64_t whole_pieces = 256;
    bool begins_chain = false;  // the run has no predecessor
  };
  // The run must be empty.
  SegmentWriter(Options options, const Run& run)
      : options_(std::move(options)), previous_(run.end), at_(run.end) {}

  // Requires !must_repeat().
  void Add(ArchivedEntry entry);
  struct Upload {
    bool ends_segment = false;
    Revision revision;  // after the last entry; none: unknown
    uint64_t written_ms = 0;
  };
  // Stores all added entries, and adds them to the run.
  Status Store(const Upload& upload, Run* run);

  // Returns the position after the last added entry.
  [[nodiscard]] const ArchivePosition& at() const { return at_; }
  [[nodiscard]] size_t unstored_bytes() const { return open_bytes_ - stored_bytes_; }
  [[nodiscard]] bool is_segment_open() const { return !entries_.empty(); }
  [[nodiscard]] uint64_t uploaded_bytes() const { return uploaded_bytes_; }
  // A failed upload may still arrive. So the next Store sends the same bytes under that name.
  [[nodiscard]] bool must_repeat() const { return sealed_.has_value(); }

 private:
  struct Sealed {
    ObjectId object;
    std::string bytes;
    Revision revision;
  };
  [[nodiscard]] Result<Sealed> Seal(const Upload& upload, const Run& run) const;

  const Options options_;
  bool begins_chain_ = options_.begins_chain;
  // The open segment.
  ArchivePosition previous_;
  std::vector<ArchivedEntry> entries_;
  size_t open_bytes_ = 0;
  // The part of it that is in pieces.
  size_t stored_entries_ = 0;
  size_t stored_bytes_ = 0;
  uint64_t pieces_size_bytes_ = 0;

  ArchivePosition at_;
  std::optional<Sealed> sealed_;
  uint64_t uploaded_bytes_ = 0;
};

}  // namespace keel::backup
