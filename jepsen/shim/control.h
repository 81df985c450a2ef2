// The memory page that keel-jepsen shares with the fault library in a server (shim.cc). The tool
// writes the page, and the library reads it at every intercepted call.
//
// Every field is atomic, but no order between two fields is guaranteed. The counters show whether a
// fault had an effect.
#pragma once

#include <atomic>
#include <cstdint>

namespace keel::jepsen {

struct ShimControl {
  // The next three fields affect only files in the data directory.
  std::atomic<uint32_t> fails_syncs;  // if not 0, fsync and fdatasync fail with EIO
  // If 1, writes that make a file longer fail with ENOSPC. If 2, all writes do, as on a full file
  // system that copies on write.
  std::atomic<uint32_t> fails_writes;
  std::atomic<uint64_t> slow_sync_us;
  // The library adds this offset to the wall clock, and not to the monotonic one.
  std::atomic<int64_t> wall_offset_us;
  // The library adds this drift to the wall clock for each second since `drifts_since_us`
  // (monotonic clock).
  std::atomic<int64_t> wall_drift_us;
  std::atomic<uint64_t> drifts_since_us;
  // The library subtracts this from all clocks, as if the machine had been suspended for so long.
  // A negative value lets time pass.
  std::atomic<int64_t> suspended_us;

  std::atomic<uint64_t> failed_syncs;
  std::atomic<uint64_t> failed_writes;
  std::atomic<uint64_t> slowed_syncs;
  std::atomic<uint64_t> shifted_times;
};

// Environment variables that configure the library in the server.
// path of the file that holds the shared page
constexpr const char* kShimControlVariable = "CHAOS_CONTROL";
constexpr const char* kShimDataVariable = "CHAOS_DATA";  // path of the data directory
// directory for the journals; if unset, the library keeps no journal
constexpr const char* kShimUndoVariable = "CHAOS_UNDO";

// A record in a journal, which says how to undo one write. Every data file has its own journal,
// which is named after the inode of the file.
struct UndoRecord {
  uint64_t at_us = 0;  // time of the write by the monotonic clock
  uint64_t offset = 0;
  uint64_t old_bytes = 0;  // how many old bytes follow the record
  // how many zeros the old data had, if it was only zeros, as in a preallocated file
  uint64_t old_zeros = 0;
  uint64_t old_size = 0;  // size of the file before the write
};

}  // namespace keel::jepsen
