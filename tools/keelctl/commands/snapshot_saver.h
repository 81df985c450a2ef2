// Writes a received snapshot to a file: a snapshot of Keel in Keel's file format, a snapshot of
// etcd unchanged.
//
// The first message shows whether the snapshot comes in Keel's chunks or as a database of etcd.
// The file gets its name only when it is complete, verified and synced; if the object is destroyed
// earlier, nothing remains. The calls block; one thread at a time may make them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "api/etcdserverpb/maintenance.pb.h"
#include "base/clock.h"
#include "server/backup/etcd/stream_sum.h"
#include "server/backup/snapshot_writer.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

class SnapshotSaver {
 public:
  struct Options {
    backup::Keys keys;
    const Clock* clock = nullptr;
  };
  SnapshotSaver(std::unique_ptr<backup::ObjectWriter> file, Options options);
  SnapshotSaver(const SnapshotSaver&) = delete;
  SnapshotSaver& operator=(const SnapshotSaver&) = delete;

  // Adds the next message. After an error, nothing more may be added.
  Status Add(const etcdserverpb::SnapshotResponse& answer);
  // Must be called after the last message. Completes the file.
  Status Finish();
  [[nodiscard]] uint64_t size_bytes() const { return size_bytes_; }
  // Returns whether the file could not be written.
  [[nodiscard]] bool has_failed() const { return has_failed_; }

 private:
  Status Begin(const etcdserverpb::SnapshotResponse& first);
  Status NoteWrite(Status written);

  const Options options_;
  uint64_t size_bytes_ = 0;
  bool has_failed_ = false;
  // The writer takes the file, unless the snapshot is a database of etcd.
  std::unique_ptr<backup::ObjectWriter> file_;
  std::unique_ptr<backup::SnapshotWriter> writer_;
  backup::StreamSum sum_;
};

struct SnapshotTransfer {
  Calls* calls = nullptr;
  Terminal* terminal = nullptr;  // shows the progress
  uint64_t bytes_per_s = 0;      // 0: no limit
  bool wants_chunks = false;     // otherwise Keel too sends a database of etcd
};
// Passes the snapshot of a member to a saver, and finishes it.
Status ReceiveSnapshot(const SnapshotTransfer& transfer, SnapshotSaver* saver);

}  // namespace keel::ctl
