// How a member divides its disk between the log, the stored data and the space that stays free.
//
// Deletes, compactions and restarts need disk space too, so the member refuses writes before the
// disk is completely full. The data directory also has a reserve file, which the member deletes if
// it starts on a full disk. All functions that take a FileSystem block.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "kv/engine/engine.h"

namespace keel::server {

// The shares of a disk with `total_bytes`.
struct DiskShares {
  uint64_t segment_bytes = 0;        // one segment of the log
  uint64_t log_kept_bytes_max = 0;   // the log that is kept for members that are down
  uint64_t write_buffer_bytes = 0;   // LevelDB's write buffer
  uint64_t sstable_bytes = 0;        // one file of LevelDB
  uint64_t free_bytes_min = 0;       // with less free space, the disk is nearly full
  uint64_t start_reserve_bytes = 0;  // the reserve file
};
[[nodiscard]] DiskShares ShareDisk(uint64_t total_bytes);

struct DiskRoom {
  std::string directory;
  uint64_t available_bytes = 0;
  uint64_t free_bytes_min = 0;
  uint64_t store_bytes = 0;  // see node::DiskReport

  [[nodiscard]] bool IsLow() const { return available_bytes < free_bytes_min; }
  // The log for members that are behind may be as large as the space that is still usable. So it
  // takes at most half of that space, and is deleted before the disk is nearly full.
  [[nodiscard]] uint64_t LogRoomBytes() const {
    return IsLow() ? 0 : available_bytes - free_bytes_min;
  }
};
// Returns the disk with the least space beyond its free_bytes_min; the directories may be on
// different disks. Fails only if no disk can be queried. `store` is in the first directory.
// Deleting all keys writes about as much as its records take without the large values, and so does
// the compaction afterwards. That space must stay free too.
[[nodiscard]] Result<DiskRoom> FindScarcestDisk(FileSystem* files,
                                                const std::vector<std::string>& directories,
                                                kv::Engine* store = nullptr);

// Returns whether the disk is or has ever been nearly full, or limited by a quota. An empty file in
// the data directory records it.
[[nodiscard]] bool RememberLowDisk(FileSystem* files, const std::string& directory, bool is_low);

// Returns the size of the largest store with which the disk of the data directory would not be
// nearly full, if all stores that it has now were deleted. Returns 0 if it cannot tell.
[[nodiscard]] uint64_t MeasureCapacity(FileSystem* files, const std::string& directory);

// Creates the reserve file in the data directory if the disk has plenty of space. Returns whether
// the file exists now.
[[nodiscard]] Result<bool> CreateStartReserve(FileSystem* files, const std::string& directory);
// Removes the reserve file if the disk is nearly full. Returns whether it did.
[[nodiscard]] Result<bool> UseStartReserve(FileSystem* files, const std::string& directory);

// If `status` says that a full disk stopped the member, adds what to do about it.
[[nodiscard]] Status ExplainFullDisk(const Status& status, FileSystem* files,
                                     const std::string& directory);

}  // namespace keel::server
