// Writes a base to an archive: a snapshot file with the complete state at one position.
//
// It writes one chunk at a time, so that the caller can limit the pace. The object exists once Step
// returns true. The writer holds the view until then. All calls block; one thread at a time uses
// the writer.
#pragma once

#include <memory>
#include <string>

#include "kv/read/read_view.h"
#include "kv/snapshot/snapshot_reader.h"
#include "server/backup/archive/catalogue.h"
#include "server/backup/keys.h"
#include "server/backup/snapshot_writer.h"

namespace keel::backup {

class BaseWriter {
 public:
  struct Options {
    std::shared_ptr<ObjectStore> folder;  // the timeline's
    std::shared_ptr<const kv::ReadView> view;
    Base base;  // without its position and its sizes
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    Keys keys;
  };
  explicit BaseWriter(Options options);

  // Writes the next chunk. Returns true when the base is durable and has its final name. A failure
  // is final.
  [[nodiscard]] Result<bool> Step();
  // Its raw bytes grow with each step.
  [[nodiscard]] const Base& base() const { return options_.base; }

 private:
  Options options_;
  kv::SnapshotReader reader_;
  std::unique_ptr<SnapshotWriter> writer_;
};

}  // namespace keel::backup
