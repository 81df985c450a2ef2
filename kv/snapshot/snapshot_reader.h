// Reads a state as a snapshot, chunk by chunk, while the store stays in use.
//
// The reader keeps its view until it is destroyed. A receiver that lost its connection can report
// how many chunks it has, and the same reader continues with the next one; repeated chunks have the
// same bytes. The caller sets the pace by asking for each chunk. One thread at a time uses the
// reader.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "kv/engine/value_files.h"
#include "kv/read/bulk_reader.h"
#include "kv/read/read_view.h"
#include "kv/snapshot/snapshot_format.h"

namespace keel::kv {

class SnapshotReader {
 public:
  struct Options {
    size_t chunk_bytes = size_t{256} << 10;
  };
  SnapshotReader(std::shared_ptr<const ReadView> view, const Options& options);

  // Returns the next chunk, or an empty text after the last one.
  [[nodiscard]] Result<std::string> Next();
  // Goes back to the chunk with this number, counted from 0. Returns OUT_OF_RANGE if it was never
  // read.
  Status ResumeAt(uint64_t chunk);
  [[nodiscard]] uint64_t next_chunk() const { return marks_.size() - 1; }

 private:
  // Everything that determines the next chunk.
  struct Mark {
    uint64_t chain = 0;
    uint64_t record_count = 0;
    std::string next_key;  // empty before the header and after the end
    bool ended = false;
  };

  [[nodiscard]] Result<std::string> NextRecords(Mark* mark);
  // Appends the iterator's record, or one record for each of its changes. A data record that has a
  // pointer, or must wait for one that has, goes into the window instead.
  Status AppendCurrent(std::string* chunk, Mark* mark);
  // Appends the window's oldest record, with its value in the place of a pointer.
  Status AppendFromWindow(std::string* chunk, Mark* mark);

  const std::shared_ptr<const ReadView> view_;
  const Options options_;
  std::vector<Mark> marks_;  // one for each chunk read, and one for the next
  std::unique_ptr<EngineIterator> iterator_;
  Revision compacted_to_;  // a packed record may still have earlier changes
  BulkReader window_;      // the records that the iterator has passed, and that no chunk has yet
  ValueReader values_;
  std::string record_;
};

}  // namespace keel::kv
