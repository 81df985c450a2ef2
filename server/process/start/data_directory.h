// A member's data directory, and the file systems through which the node reaches it: they measure
// the syncs, and below that they encrypt.
//
// A start calls Prepare(), Open(), StartEncryption() and TakeMemberFiles(), in this order and on
// the main thread. They all block. Any thread may use the file systems, the paths and the
// measurements. This object must outlive every file that was opened through it.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/fs/posix_file_system.h"
#include "base/histogram.h"
#include "base/result.h"
#include "server/config/config.h"
#include "server/metrics/measured_files.h"
#include "server/node/published_status.h"
#include "server/node/storage/member_files.h"
#include "server/process/threads/inbox.h"
#include "server/storage/encryption/data_directory.h"
#include "server/storage/encryption/encrypted_files.h"

namespace keel::server {

class DataDirectory {
 public:
  DataDirectory(const Config& config, const Clock* clock);
  DataDirectory(const DataDirectory&) = delete;
  DataDirectory& operator=(const DataDirectory&) = delete;

  // Loads the master keys and checks that they open the directory. Only then it takes over etcd's
  // data there, or creates the directory's parents. Returns the keys, for StartEncryption(). An
  // event in `inbox` interrupts the takeover, and the command that prints a key.
  [[nodiscard]] Result<encryption::DirectoryOptions> Prepare(Inbox* inbox);
  // Returns whether an earlier start has created the directory.
  [[nodiscard]] Result<bool> IsMade();
  // Opens and locks the directory, or creates it for a member with `new_id`.
  [[nodiscard]] Status Open(NodeId new_id);
  // Removes what Open() has created, unless the member has already promised something to others.
  void EraseIfNew();
  // Does nothing without a key. Encrypts the files that are not encrypted yet, which an event in
  // `inbox` interrupts.
  [[nodiscard]] Status StartEncryption(const encryption::DirectoryOptions& keys, Inbox* inbox);

  // Null before Open() and after TakeMemberFiles().
  [[nodiscard]] node::MemberFiles* member_files() { return member_files_.get(); }
  // Gives the open files to the node.
  [[nodiscard]] std::unique_ptr<node::MemberFiles> TakeMemberFiles();
  // These two are as TakeMemberFiles() has found them.
  [[nodiscard]] const node::MemberRecord& record() const { return record_; }
  [[nodiscard]] raft::BootId boot() const { return boot_; }
  // Fails if the cluster knows the directory's member by another name than --name.
  [[nodiscard]] Status CheckName(const node::NodeStatus& status) const;

  // For the log and the state.
  [[nodiscard]] FileSystem* files() { return &files_; }
  // Neither measures nor encrypts.
  [[nodiscard]] FileSystem* disk() { return &disk_; }
  // For commands that an operator runs in another directory.
  [[nodiscard]] std::string AbsolutePath() const;
  // Returns a directory on each disk that the member may use.
  [[nodiscard]] std::vector<std::string> DiskDirectories() const;

  [[nodiscard]] const Histogram& wal_syncs() const { return wal_syncs_; }
  [[nodiscard]] const Histogram& state_syncs() const { return state_syncs_; }
  [[nodiscard]] uint64_t wal_written_bytes() const {
    return wal_written_bytes_.load(std::memory_order_relaxed);
  }

 private:
  [[nodiscard]] Status MakeRoomToStart();

  const Config& config_;
  const Clock* const clock_;
  PosixFileSystem disk_;
  encryption::EncryptedFiles encrypted_{&disk_};
  Histogram wal_syncs_;
  std::atomic<uint64_t> wal_written_bytes_ = 0;
  Histogram state_syncs_;
  MeasuredFiles wal_measured_;
  MeasuredFiles files_;
  bool existed_ = false;  // before this start
  std::unique_ptr<node::MemberFiles> member_files_;
  node::MemberRecord record_;
  raft::BootId boot_;
};

}  // namespace keel::server
