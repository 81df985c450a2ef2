// Tracks the phases of a cluster, such as an election or a restart, and counts the faults that
// start during each phase.
//
// A phase belongs to one host or to one snapshot transfer, and a key identifies it. A cell (fault,
// phase) is counted if the fault starts during the phase and the phase then ends. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "tests/sim/raft/event_queue.h"

namespace keel::sim {

enum class Phase : uint8_t {
  kElection,
  kJoint,
  kSnapshotSent,
  kSnapshotInstalled,
  kTransfer,
  kCompaction,
  kRestart,
  // the phases from here to kGap exist only in the simulation of whole nodes (tests/sim/node)
  kLeaseExpiry,
  kDiskFull,
  kRepair,
  kHandOver,  // a new leader has not yet taken over the archive
  kGap,       // archiving has a gap, and no newer base is in the archive yet
  kSteady,
};
inline constexpr size_t kPhases = 13;
[[nodiscard]] std::string_view ToString(Phase phase);

enum class FaultKind : uint8_t {
  kLoss,
  kDuplicate,
  kReorder,
  kDelay,
  kCut,
  kOneWay,
  kBridge,
  kDeadBulk,    // heartbeats and votes arrive, but entries and snapshots do not
  kHeldLane,    // one connection delivers nothing for a while, and then everything
  kLeadsAgain,  // one member leads several terms while lanes are held (lane_plan.h)
  kCrash,
  kSlowDisk,
  kStalledDisk,
  kDegradingDisk,  // each write takes a little longer than the last
  kStalledApply,
  kDamage,
  kLyingDisk,  // the disk loses entries that it had confirmed, and does not mark itself as damaged
  kLostState,
  kWipe,
  kSkew,
  kPause,
  kKill,
  kReset,
  kTransfer,
  kAdd,  // a member joins, or a learner is promoted
  kRemove,
  kRemoveLeader,
  kReplace,  // one change removes a member and adds another
  kPriority,
  kCompact,
  kFullDisk,  // the faults from here on exist only in the simulation of whole nodes
  kBrokenSync,
  kStop,
  kOutage,
  kAlarm,  // the CORRUPT alarm makes the store refuse all commands
  kArchiveSlow,
  kArchiveFull,
  kArchiveErrors,
  kArchivePower,  // the machine that holds the archive loses all data that was not synced
  kArchiveTorn,   // a leader dies while it writes to the archive
};
inline constexpr size_t kFaultKinds = 40;
[[nodiscard]] std::string_view ToString(FaultKind kind);

// The coverage matrix: a counter for each fault and phase.
struct Matrix {
  std::array<std::array<uint32_t, kPhases>, kFaultKinds> cells{};

  void Add(const Matrix& other);
};

class PhaseListener {
 public:
  virtual ~PhaseListener() = default;
  virtual void OnPhaseBegun(Phase phase) = 0;
};

class PhaseTracker {
 public:
  explicit PhaseTracker(PhaseListener* listener) : listener_(listener) {}

  // Begin ignores a phase that has begun already, and End one that has not begun.
  void Begin(Phase phase, uint64_t key);
  void End(Phase phase, uint64_t key);
  // Ends all phases of a host except snapshot transfers, which have their own keys.
  void EndAllOf(uint64_t key);
  void EndEverything();
  [[nodiscard]] bool IsUnderWay(Phase phase) const { return counts_[Slot(phase)] > 0; }
  [[nodiscard]] bool IsUnderWay(Phase phase, uint64_t key) const;

  void FaultStarted(FaultKind kind);

  [[nodiscard]] const Matrix& matrix() const { return matrix_; }
  [[nodiscard]] uint64_t ended_count(Phase phase) const { return ended_[Slot(phase)]; }

 private:
  struct UnderWay {
    Phase phase;
    uint64_t key = 0;
    uint64_t faults = 0;  // one bit for each kind of fault that started during the phase
  };

  [[nodiscard]] static size_t Slot(Phase phase) { return static_cast<size_t>(phase); }
  void Count(const UnderWay& ended);

  PhaseListener* listener_;
  std::vector<UnderWay> under_way_;
  std::array<uint32_t, kPhases> counts_{};
  std::array<uint64_t, kPhases> ended_{};
  Matrix matrix_;
};

}  // namespace keel::sim
