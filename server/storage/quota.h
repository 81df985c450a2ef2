// Keeps a member's state within quota-backend-bytes and within the space of its disk.
//
// If the state is too large, the member first compacts the history. If that does not free enough
// space, it raises the NOSPACE alarm, and all members refuse writes that need space. It clears its
// own alarm when there is space again. Each member watches its own disk; compactions and alarms go
// through the log. QuotaPlan decides and has no clock. Quota carries out the decisions and belongs
// to the first client thread.
//
// The full disk of one member must not stop the others. So a member acts on its nearly full disk
// only if the leader says that the quorum needs it. Otherwise it only frees its own garbage early,
// and the leader compacts for it, because a full member could not apply its own compaction.
//
// The alarm does not protect the disk, because it takes time to raise. The node does, with the
// measurements that it gets from here (server/node/proposals/space_admission.h).
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/file_system.h"
#include "server/node/node.h"
#include "server/storage/disk_space.h"

namespace keel::server {

// The sizes of the state at which a member acts.
struct SizeLimits {
  // While space is being freed, data that moves from the engine's log to its SSTables counts twice
  // in the size.
  static constexpr uint64_t kBufferedBytesMax = uint64_t{64} << 20;

  // At this size the member compacts the history.
  uint64_t quota_bytes = std::numeric_limits<uint64_t>::max();
  // At this size the member raises the alarm, even while it is compacting.
  uint64_t stop_bytes = std::numeric_limits<uint64_t>::max();

  [[nodiscard]] static SizeLimits OfQuota(uint64_t quota_bytes);
  // The size at which the disk is nearly full, if the stored data has `size_bytes` now.
  [[nodiscard]] static SizeLimits OfDisk(const DiskRoom& disk, uint64_t size_bytes);
  friend bool operator==(const SizeLimits&, const SizeLimits&) = default;
};
[[nodiscard]] SizeLimits Lower(const SizeLimits& a, const SizeLimits& b);

class QuotaPlan {
 public:
  struct Now {
    SizeLimits limits;
    uint64_t size_bytes = 0;  // size of the state on this member's disk, history included
    uint64_t live_bytes = 0;  // size of the live keys and their newest values
    Revision revision;
    Revision compacted;
    bool is_raised = false;      // this member has raised the NOSPACE alarm
    bool is_compacting = false;  // the last kCompactHistory is still running
  };
  enum class Action : uint8_t {
    kNone,
    kCompactHistory,  // compact up to `target` and free the space
    kRaise,
    kLower,
  };
  struct Step {
    Action action = Action::kNone;
    Revision target;
    friend bool operator==(const Step&, const Step&) = default;
  };
  [[nodiscard]] Step Next(const Now& now);

 private:
  Step NextUnderAlarm(Revision target, const Now& now);
  Step CompactHistory(Revision target, const Now& now);

  int compactions_ = 0;  // compactions since there was last enough space
  Revision target_;      // of the last kCompactHistory
  // Set by the first compaction that began while the alarm was raised.
  struct UnderAlarm {
    uint64_t live_bytes = 0;  // at the last compaction
    uint64_t idle_polls = 0;
    uint64_t size_bytes = std::numeric_limits<uint64_t>::max();  // the least since then
  };
  std::optional<UnderAlarm> under_alarm_;
};

class Quota {
 public:
  struct Options {
    node::Node* node = nullptr;
    Executor* executor = nullptr;
    Executor* bulk = nullptr;  // frees the space, which blocks
    Executor* pool = nullptr;  // queries the disks, which may block
    uint64_t bytes = 0;        // unless the cluster has a setting; 0: no quota
    // The disks to watch. The first directory has the store, and gets the reserve file.
    FileSystem* files = nullptr;
    std::vector<std::string> directories;
    uint64_t poll_every_us = 250'000;
  };
  explicit Quota(Options options) : options_(std::move(options)) {}
  void Start();

  // Returns the quota that holds in the view; 0: none. Any thread may call this.
  [[nodiscard]] uint64_t BytesIn(const kv::ReadView& view) const {
    return view.settings().NumberOr(kv::Setting::kQuotaBytes, options_.bytes);
  }
  // Returns how often this member has compacted the history to free space.
  [[nodiscard]] uint64_t compactions() const { return compactions_; }

 private:
  void Poll();
  void PollDisk();
  void WatchDisk(const DiskRoom& disk);
  void KeepStartReserve();
  void FreeOwnSpace(Revision compacted);
  void Defragment(Revision compacted, Task done);
  void CompactForVoter(const QuotaPlan::Now& now);
  void Act(const QuotaPlan::Now& now);
  void CompactHistory(Revision target);
  void SetAlarm(bool raise);
  void Propose(kv::Operation operation, node::ProposalDone done);

  const Options options_;
  QuotaPlan plan_;
  uint64_t bytes_ = options_.bytes;  // the quota at the last poll
  bool has_had_quota_ = false;       // a member also clears its alarm after its quota is lifted
  uint64_t compactions_ = 0;
  bool is_compacting_ = false;
  bool has_start_reserve_ = false;  // also true while the file is being created
  bool is_setting_alarm_ = false;
  bool is_raised_ = false;  // whether the alarm was raised at the last poll
  // A full member applies nothing, so it may have raised an alarm that it cannot see.
  bool may_have_raised_ = false;
  bool is_disk_full_ = false;
  DiskRoom disk_;
  bool is_disk_low_ = false;
  // Whether the disk has ever been nearly full, in this boot or an earlier one. If not, and there
  // is no quota, a client must have raised any NOSPACE alarm, so the member does not clear it.
  bool has_seen_low_disk_ = false;
  double live_part_ = 1;          // of the stored data
  uint64_t polls_for_voter_ = 0;  // idle polls since the state became too large for a voter
  bool is_freeing_own_space_ = false;
  std::optional<Revision> freed_at_;  // the compacted revision when that was last done
  // Whether the disk is nearly full and the other members cannot form a quorum without this one.
  // Empty while unknown.
  std::optional<bool> is_needed_;
};

}  // namespace keel::server
