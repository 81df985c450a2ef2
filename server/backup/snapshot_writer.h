// Writes a snapshot file from the chunks of a snapshot while they arrive.
//
// The writer verifies the chunks' chain of checksums, their order and their number of records. The
// file gets its final name when it is complete and synced; a writer that is destroyed before
// deletes the file (store/object_store.h). All calls block, and one thread at a time uses the
// writer. With `has_thread` the writer compresses and writes on a second thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/crypto/crypt.h"
#include "base/result.h"
#include "kv/snapshot/snapshot_format.h"
#include "server/backup/blocks.h"
#include "server/backup/keys.h"
#include "server/backup/serial_worker.h"
#include "server/backup/snapshot_format.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

class SnapshotWriter {
 public:
  struct Options {
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    uint64_t saved_ms = 0;
    Keys keys;
    // Whether the writer compresses and writes on its own thread.
    bool has_thread = false;
  };
  SnapshotWriter(std::unique_ptr<ObjectWriter> file, Options options)
      : options_(std::move(options)), file_(std::move(file)) {}
  SnapshotWriter(const SnapshotWriter&) = delete;
  SnapshotWriter& operator=(const SnapshotWriter&) = delete;

  // A failure is final.
  Status AddChunk(std::string_view chunk);
  // Called after the last chunk. On success the file is complete and durable and has its final
  // name; after a failure it is deleted.
  Status Complete();

  [[nodiscard]] const FileTrailer& trailer() const { return trailer_; }

 private:
  Status Begin(const kv::SnapshotHeader& header);
  // Encodes and writes at most one block of bytes, either at once or on the thread.
  Status PassOn(std::string raw);
  Status WriteBlock(std::string_view raw);
  Status Write(std::string_view bytes);

  const Options options_;
  const std::unique_ptr<ObjectWriter> file_;
  Sha256 sum_;
  uint64_t stream_chain_ = 0;
  bool ended_ = false;
  FileHeader header_;
  FileTrailer trailer_;
  std::unique_ptr<BlockSealer> sealer_;
  std::string raw_;
  // While the worker is busy, only its thread may use the members that WriteBlock and Write change.
  std::unique_ptr<SerialWorker> worker_;
};

}  // namespace keel::backup
