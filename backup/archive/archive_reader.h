// Reads the entries of an archive that follow a base, in log order, and verifies all of them.
//
// Segments may overlap if two leaders wrote at the same time or small segments were merged; the
// reader returns each entry once. The hash chain must connect each segment to its predecessor. All
// calls block; one thread at a time uses the reader.
#pragma once

#include <deque>
#include <future>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/archive/catalogue.h"
#include "backup/archive/segment.h"
#include "backup/store/object_store.h"
#include "base/result.h"

namespace keel::backup {

// Returns the entries of `segment` after `*place`, and moves `*place` to their end. If the hash of
// `*place` is unknown, the segment provides it, and only index, term and time must match. Returns
// DATA_LOSS if segment and position have different histories.
struct JoinPosition {
  ArchivePosition at;
  bool knows_chain = false;
};
[[nodiscard]] Result<std::vector<ArchivedEntry>> Follow(Segment segment, JoinPosition* place);

struct SegmentSource {
  ObjectStore* store = nullptr;
  std::string key;          // from the key file; empty: none was given
  uint64_t cluster_id = 0;  // 0: any
};
// Reads a segment and checks that its entries match its name.
[[nodiscard]] Result<Segment> ReadSegment(const SegmentSource& source, const SegmentObject& object);

// Reads a chain of segments. From a remote store it fetches several in advance, on other threads.
// If a running leader has replaced a segment by a merged one, it continues with that.
class SegmentQueue {
 public:
  SegmentQueue(SegmentSource source, const std::vector<SegmentObject>& chain)
      : source_(std::move(source)), chain_(chain.begin(), chain.end()) {}

  [[nodiscard]] bool empty() const { return chain_.empty(); }
  // Requires !empty(). Sets `object` also after a failure, and then moves on.
  [[nodiscard]] Result<Segment> Take(SegmentObject* object);

 private:
  [[nodiscard]] Result<Segment> ReadFirst();

  const SegmentSource source_;
  std::deque<SegmentObject> chain_;
  std::deque<std::future<Result<std::string>>> fetched_;  // the first ones of the chain
};

class ArchiveReader {
 public:
  struct Options {
    ObjectStore* store = nullptr;
    std::string key;  // from the key file; empty: none was given
    uint64_t cluster_id = 0;
    const Catalogue* catalogue = nullptr;
    ArchivePosition base;  // its hash is unknown
  };
  explicit ArchiveReader(const Options& options);

  // Returns the entries of the next segment, or none at the end of the chain. A failure is final.
  [[nodiscard]] Result<std::vector<ArchivedEntry>> Next();
  // Returns the position after the last entry that Next returned.
  [[nodiscard]] const ArchivePosition& at() const { return place_.at; }
  [[nodiscard]] bool knows_chain() const { return place_.knows_chain; }

 private:
  SegmentQueue segments_;
  JoinPosition place_;
};

}  // namespace keel::backup
