// Reads the entries of an archive that follow a base, in log order, and verifies all of them.
//
// The hash chain must connect each segment to its predecessor, and each run must end as its
// catalogue says. From a remote store, the reader fetches several objects in advance on other
// threads. All calls block; one thread at a time uses a reader.
#pragma once

#include <deque>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/backup/archive/find.h"
#include "server/backup/archive/segment.h"

namespace keel::backup {

// Returns NOT_FOUND if the object does not exist.
[[nodiscard]] Result<Segment> ReadSegment(const Archive& archive, const ObjectId& object);
// Returns the DATA_LOSS for an object that the catalogue promises and the store does not have.
[[nodiscard]] Status ReportMissing(const ObjectId& object);

class ArchiveReader {
 public:
  // Reads these runs of the archive, which must follow each other.
  ArchiveReader(const Archive& archive, std::span<const Run> runs);

  // Goes on from the current position with a newer state of the same archive.
  void Extend(const Archive& archive);
  // Returns the entries of the next object, or none at the end. A failure is final.
  [[nodiscard]] Result<std::vector<ArchivedEntry>> Next();
  // Returns the position after the last entry that Next returned.
  [[nodiscard]] const ArchivePosition& at() const { return at_; }
  [[nodiscard]] uint64_t bytes_read() const { return bytes_read_; }

 private:
  struct Planned {
    ObjectId object;
    ArchivePosition run_end;
    bool ends_run = false;
    uint64_t size_bytes = 0;  // the average of its run
    std::future<Result<std::string>> bytes = {};
  };

  void PlanAhead();
  [[nodiscard]] Result<Segment> Read(Planned* planned) const;

  Archive source_;         // without a catalogue
  std::deque<Run> runs_;   // those that are not planned completely
  uint64_t position_ = 0;  // of the next object to plan in the first run
  std::deque<Planned> planned_;
  ObjectId last_;
  ArchivePosition at_;
  uint64_t bytes_read_ = 0;
};

}  // namespace keel::backup
