// Writes a base to an archive: a snapshot file with the complete state at one position.
//
// It writes one chunk at a time, so that the caller can limit the pace. The object exists once Step
// returns true. The writer holds the view until then. All calls block; one thread at a time uses
// the writer.
#pragma once

#include <memory>
#include <string>

#include "backup/archive/catalogue.h"
#include "backup/snapshot_writer.h"
#include "kv/read/read_view.h"
#include "kv/snapshot/snapshot_reader.h"

namespace keel::backup {

class BaseWriter {
 public:
  struct Options {
    ObjectStore* store = nullptr;
    std::shared_ptr<const kv::ReadView> view;
    BasePosition place;  // the position of the view
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    Stamp stamp;
    std::string key;  // from a key file; empty: not encrypted
  };
  explicit BaseWriter(Options options);

  // Writes the next chunk. Returns true when the base is durable and has its final name. A failure
  // is final.
  [[nodiscard]] Result<bool> Step();
  [[nodiscard]] uint64_t bytes_written() const { return bytes_written_; }
  [[nodiscard]] const BasePosition& place() const { return options_.place; }
  [[nodiscard]] std::string name() const { return BaseName(options_.place, options_.stamp); }

 private:
  Options options_;
  kv::SnapshotReader reader_;
  std::unique_ptr<SnapshotWriter> writer_;
  uint64_t bytes_written_ = 0;
};

}  // namespace keel::backup
