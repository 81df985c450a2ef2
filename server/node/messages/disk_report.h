// The members report their disks to the leader, and the leader tells each one whether the quorum
// needs it. Both travel with the heartbeats. Plain values; any thread may use them.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/ids.h"

namespace keel::node {

// How many eighths of a disk's reserve must stay free.
enum class DiskFloor : uint8_t {
  kWholeReserve = 8,  // with less, the disk is low
  kWrites = 6,        // the leader admits only small commands that store no data
  kSpareMember = 4,   // a member that the quorum does not need takes no more entries
  kNeededMember = 2,  // no member takes a long backlog of entries
  kLowest = 1,        // no member takes a snapshot
};

// A member that lacks no more of the log than this counts as up to date.
inline constexpr uint64_t kShortBacklogBytes = uint64_t{512} << 10;

struct DiskReport {
  // Some network file systems report more space than a signed number can hold.
  static constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 60;

  uint64_t available_bytes = 0;
  uint64_t reserve_bytes = 0;  // 0: the disk has not been measured, and sets no limit
  Index applied;               // the measurement includes the entries up to here
  bool is_low = false;         // the member has begun to use its reserve
  bool is_full = false;        // it had no room for the last entries or snapshot
  // The largest store with which the disk would not be low. It is 0 unless the member is low or
  // full, because the measurement lists all files.
  uint64_t capacity_bytes = 0;
  // Only a member's own node gets these two.
  uint64_t store_bytes = 0;  // with the part of the reserve that grows with the store
  uint64_t live_bytes = 0;   // the share of that which the live data takes

  [[nodiscard]] uint64_t RoomAbove(DiskFloor floor) const {
    if (reserve_bytes == 0) return kUnlimitedBytes;
    const uint64_t floor_bytes = reserve_bytes / 8 * static_cast<uint64_t>(floor);
    return std::min(available_bytes - std::min(available_bytes, floor_bytes), kUnlimitedBytes);
  }
  friend bool operator==(const DiskReport&, const DiskReport&) = default;
};

// Part of the format of messages between members.
enum class DiskNeed : uint8_t {
  kUnknown = 0,
  kSpare = 1,         // the cluster goes on without this member
  kNeeded = 2,        // this member's disk limits the cluster's writes
  kMayDropStore = 3,  // it should delete its store to make room for a verified snapshot
};

}  // namespace keel::node
