// Disk and clock faults, which use the fault library in the servers. The counters of the library
// confirm that syncs failed, writes were refused or times were shifted.
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;
using NodeState = Cluster::NodeState;

constexpr auto kEffectTimeout = milliseconds(2'000);
constexpr auto kPollEvery = milliseconds(10);
constexpr auto kDiskOutage = milliseconds(500);
constexpr auto kEndTimeout = milliseconds(5'000);

bool Grows(FaultContext* arena, const std::atomic<uint64_t>& counter, uint64_t before) {
  AdaptiveTimeout timeout = arena->cluster()->For(kEffectTimeout);
  while (counter.load() == before) {
    if (timeout.IsOver()) return false;
    std::this_thread::sleep_for(kPollEvery);
  }
  return true;
}

// After a disk fault a server may continue or exit. The fault cannot tell which until the server
// has run for a while, because the server may be starting, paused by another fault or short of CPU
// time. So this task waits for the outcome and restarts a server that has exited, after calling
// `repair`.
FaultContext::DeferredTask AwaitFate(FaultContext* arena, size_t node,
                                     std::function<Status()> repair) {
  Cluster* cluster = arena->cluster();
  return {.what = cluster->NameOf(node) + " neither serves requests nor exits after a disk fault",
          .work = [cluster, node, repair = std::move(repair),
                   timeout = cluster->For(kEndTimeout)]() mutable -> Result<bool> {
            if (cluster->StateOf(node) == NodeState::kRunning) {
              cluster->TakeEnd(node, milliseconds(0));
            }
            if (cluster->HasGivenUp(node)) {
              cluster->AllowEnd(node, false);
              KEEL_RETURN_IF_ERROR(repair());
              KEEL_RETURN_IF_ERROR(cluster->StartNode(node));
              return true;
            }
            const bool is_up = cluster->StateOf(node) == NodeState::kRunning;
            if (!is_up || !cluster->IsOpen(node) || !timeout.IsOver()) return false;
            cluster->AllowEnd(node, false);
            return true;
          }};
}

Status Await(FaultContext* arena, FaultContext::DeferredTask fate) {
  KEEL_ASSIGN_OR_RETURN(const bool is_known, fate.work());
  if (!is_known) arena->AddDeferredTask(std::move(fate));
  return {};
}

// Chooses a node for a disk fault. A node that may still exit because of an earlier disk fault is
// not chosen.
std::optional<size_t> Victim(FaultContext* arena, Prng* prng) {
  const std::vector<size_t> victims = arena->Victims(1, prng);
  if (victims.empty() || arena->cluster()->MayEnd(victims[0])) return std::nullopt;
  return victims[0];
}

class LostWrites final : public Fault {
 public:
  [[nodiscard]] std::optional<milliseconds> LastsAtMost() const override {
    return is_of_all_ ? std::optional(kDiskOutage) : std::nullopt;
  }

  // Simulates a power failure. In half of the runs it hits all nodes at once, so that no node keeps
  // unsynced writes. In half of the runs a node loses all unsynced writes, otherwise only the
  // recent ones, as if the kernel had written the older ones to the disk.
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    is_of_all_ = prng->OneIn(2);
    victims_ = is_of_all_ ? arena->cluster()->RunningNodes()
                          : arena->Victims(1 + prng->Below(arena->MinorityMax()), prng);
    const uint64_t late_us = prng->Between(50'000, 3'000'000);
    const bool is_all = prng->OneIn(2);
    // Kill all nodes first and undo their writes afterwards, because all must fail at the same
    // time.
    KEEL_RETURN_IF_ERROR(arena->cluster()->KillNodes(victims_));
    const uint64_t since_us = is_all ? 0 : arena->network()->clock().MonotonicUs() - late_us;
    for (const size_t node : victims_) {
      KEEL_ASSIGN_OR_RETURN(const size_t lost, arena->shims()->LoseUnsynced(node, since_us));
      what_ += (what_.empty() ? "" : ", ") + arena->cluster()->NameOf(node) + " lost " +
               std::to_string(lost) + " writes";
    }
    return victims_.empty() ? Effect::kNothing : Effect::kConfirmed;
  }

  Status Stop(FaultContext* arena) override {
    for (const size_t node : victims_) KEEL_RETURN_IF_ERROR(arena->cluster()->StartNode(node));
    return {};
  }

 private:
  bool is_of_all_ = false;
  std::vector<size_t> victims_;
};

// A disk that rejects syncs or writes. The server may exit, and is then restarted after the disk
// works again.
class RefusingDisk : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    victim_ = Victim(arena, prng);
    if (!victim_) return Effect::kNothing;
    what_ = arena->cluster()->NameOf(*victim_);
    ShimControl* control = arena->shims()->Of(*victim_);
    const uint64_t before = CounterOf(control).load();
    arena->cluster()->AllowEnd(*victim_, true);
    for (uint32_t level = 1; level <= LevelMax(); level++) {
      SwitchOf(control) = level;
      if (Grows(arena, CounterOf(control), before)) return Effect::kConfirmed;
    }
    KEEL_RETURN_IF_ERROR(Stop(arena));  // the server made no such call in time
    return Effect::kAttempted;
  }

  Status Stop(FaultContext* arena) override {
    if (!victim_) return {};
    SwitchOf(arena->shims()->Of(*victim_)) = 0;
    return Await(arena, AwaitFate(arena, *victim_, [] { return Status(); }));
  }

 protected:
  virtual std::atomic<uint32_t>& SwitchOf(ShimControl* control) = 0;
  virtual std::atomic<uint64_t>& CounterOf(ShimControl* control) = 0;
  [[nodiscard]] virtual uint32_t LevelMax() const { return 1; }

 private:
  std::optional<size_t> victim_;
};

class SyncError final : public RefusingDisk {
  std::atomic<uint32_t>& SwitchOf(ShimControl* control) override { return control->fails_syncs; }
  std::atomic<uint64_t>& CounterOf(ShimControl* control) override { return control->failed_syncs; }
};

class DiskFull final : public RefusingDisk {
  std::atomic<uint32_t>& SwitchOf(ShimControl* control) override { return control->fails_writes; }
  std::atomic<uint64_t>& CounterOf(ShimControl* control) override { return control->failed_writes; }
  // A server that writes only into preallocated files does not notice the first level.
  [[nodiscard]] uint32_t LevelMax() const override { return 2; }
};

class SlowDisk final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const std::vector<size_t> victims = arena->Victims(1, prng);
    if (victims.empty()) return Effect::kNothing;
    victim_ = victims[0];
    const uint64_t slow_us = prng->Between(30'000, 300'000);
    what_ = arena->cluster()->NameOf(victim_) + " by " + std::to_string(slow_us / 1000) + " ms";
    ShimControl* control = arena->shims()->Of(victim_);
    const uint64_t before = control->slowed_syncs;
    control->slow_sync_us = slow_us;
    if (Grows(arena, control->slowed_syncs, before)) return Effect::kConfirmed;
    control->slow_sync_us = 0;
    return Effect::kAttempted;
  }

  Status Stop(FaultContext* arena) override {
    arena->shims()->Of(victim_)->slow_sync_us = 0;
    return {};
  }

 private:
  size_t victim_ = 0;
};

// A bit in a file of a node, which the fault flips.
class Bit {
 public:
  bool Choose(const std::string& directory, Prng* prng) {
    std::vector<std::string> files;
    std::error_code error;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(directory, error)) {
      if (entry.is_regular_file(error) && entry.file_size(error) > 0) files.push_back(entry.path());
    }
    if (files.empty()) return false;
    std::sort(files.begin(), files.end());
    path_ = files[prng->Below(files.size())];
    // Choose a byte near the start, because a preallocated file has only zeros at its end.
    offset_ = prng->Below(std::min<uint64_t>(std::filesystem::file_size(path_, error), 1 << 16));
    bit_ = static_cast<unsigned>(prng->Below(8));
    return true;
  }

  [[nodiscard]] bool Flip() {
    const int byte = ByteThere();
    if (byte < 0) return false;
    damaged_ = byte ^ (1 << bit_);
    return Put(damaged_);
  }

  // Restores the bit unless the file was removed or the byte was overwritten.
  void FlipBack() const {
    if (ByteThere() == damaged_) (void)Put(damaged_ ^ (1 << bit_));
  }

  [[nodiscard]] bool IsReadOnDemand() const {
    return path_.ends_with(".ldb") || path_.ends_with(".values");
  }
  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] std::string Place() const {
    return std::filesystem::path(path_).filename().string() + " at " + std::to_string(offset_);
  }

 private:
  // Returns the byte, or a negative number if the file does not exist.
  [[nodiscard]] int ByteThere() const {
    std::ifstream file(path_, std::ios::binary);
    file.seekg(static_cast<std::streamoff>(offset_));
    return file.get();
  }

  [[nodiscard]] bool Put(int byte) const {
    std::fstream file(path_, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(offset_));
    file.put(static_cast<char>(byte));
    file.flush();
    return file.good();
  }

  std::string path_;
  uint64_t offset_ = 0;
  unsigned bit_ = 0;
  int damaged_ = 0;  // the byte after the flip
};

// Copies a directory. Two names of one file stay so in the copy, because the store may link to a
// segment that the log still writes.
std::error_code CopyWithHardLinks(const std::filesystem::path& directory, const std::string& copy) {
  std::error_code error;
  std::filesystem::create_directory(copy, directory, error);
  if (error) return error;
  std::map<ino_t, std::filesystem::path> copies;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory, error)) {
    const auto target = copy / entry.path().lexically_relative(directory);
    struct stat status{};
    if (::stat(entry.path().c_str(), &status) != 0) return {errno, std::generic_category()};
    if (S_ISDIR(status.st_mode)) {
      std::filesystem::create_directory(target, entry.path(), error);
    } else if (const auto [first, is_new] = copies.emplace(status.st_ino, target); is_new) {
      std::filesystem::copy_file(entry.path(), target, error);
    } else {
      std::filesystem::create_hard_link(first->second, target, error);
    }
    if (error) break;
  }
  return error;
}

// Flips a bit in a file of a stopped node. The node must either start and repair the damage, or
// refuse to start and log the reason. A node that refused to start gets all its files back, because
// it has not replied to anyone. A node that ran for a while only gets the bit back.
class BitFlip final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const auto victim = Victim(arena, prng);
    if (!victim || !arena->cluster()->MayLoseData(*victim)) return Effect::kNothing;
    victim_ = *victim;
    Cluster* cluster = arena->cluster();
    KEEL_RETURN_IF_ERROR(cluster->KillNodes({victim_}));
    const std::string copy = cluster->DataOf(victim_) + ".copy";
    std::error_code error = CopyWithHardLinks(cluster->DataOf(victim_), copy);
    const bool is_flipped = !error && bit_.Choose(cluster->DataOf(victim_), prng) && bit_.Flip();
    cluster->AllowEnd(victim_, true);
    KEEL_RETURN_IF_ERROR(cluster->StartNode(victim_));
    if (!is_flipped) return Internal("cannot flip a bit in " + bit_.path());
    has_refused_ = HasRefused(cluster);
    if (has_refused_) {
      std::filesystem::remove_all(cluster->DataOf(victim_), error);
      std::filesystem::rename(copy, cluster->DataOf(victim_), error);
      if (error) return Internal("cannot restore " + cluster->DataOf(victim_));
      arena->shims()->ForgetJournals(victim_);
    }
    std::filesystem::remove_all(copy, error);
    what_ = cluster->NameOf(victim_) + " " + bit_.Place() +
            (has_refused_ ? ": it refused to start" : "");
    return Effect::kConfirmed;
  }

  Status Stop(FaultContext* arena) override {
    // The server reads SSTables and values only when a client requests them, so it could find the
    // damage long after the fault. All other files are read at the start.
    if (!has_refused_ && bit_.IsReadOnDemand()) bit_.FlipBack();
    const auto repair = [cluster = arena->cluster(), node = victim_, bit = bit_,
                         has_refused = has_refused_]() -> Status {
      if (!has_refused) bit.FlipBack();
      if (!cluster->LogTail(node, 1).empty()) return {};
      return Internal(cluster->NameOf(node) +
                      " exited after a bit flip without logging the reason");
    };
    return Await(arena, AwaitFate(arena, victim_, repair));
  }

 private:
  // Returns whether the node exited before it opened its client port. A node that does neither in
  // time counts as started.
  bool HasRefused(Cluster* cluster) {
    AdaptiveTimeout timeout = cluster->For(kEffectTimeout);
    while (!timeout.IsOver() && !cluster->IsOpen(victim_)) {
      if (cluster->TakeEnd(victim_, kPollEvery)) return true;
    }
    return false;
  }

  size_t victim_ = 0;
  Bit bit_;
  bool has_refused_ = false;
};

// Gives some of the nodes a wrong wall clock.
class WrongClock : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    const uint64_t all_before = CountWrongTimes(arena);
    for (const size_t node : arena->cluster()->RunningNodes()) {
      if (prng->OneIn(2)) continue;
      ShimControl* control = arena->shims()->Of(node);
      const uint64_t before = control->shifted_times;
      nodes_.push_back(node);
      what_ += (what_.empty() ? "" : ", ") + arena->cluster()->NameOf(node) + " by " +
               Set(arena, control, prng);
      (void)Grows(arena, control->shifted_times, before);
    }
    // The checker of `expiry` must learn of every wrong time, also of one that a node read late.
    if (CountWrongTimes(arena) == all_before) KEEL_RETURN_IF_ERROR(Stop(arena));
    return CountWrongTimes(arena) == all_before ? Effect::kNothing : Effect::kConfirmed;
  }

  Status Stop(FaultContext* arena) override {
    for (const size_t node : nodes_) {
      arena->shims()->Of(node)->wall_offset_us = 0;
      arena->shims()->Of(node)->wall_drift_us = 0;
    }
    return {};
  }

 protected:
  // Changes the clock and returns the change as text.
  virtual std::string Set(FaultContext* arena, ShimControl* control, Prng* prng) = 0;

 private:
  static uint64_t CountWrongTimes(FaultContext* arena) {
    uint64_t count = 0;
    for (size_t node = 0; node < arena->cluster()->size(); node++) {
      count += arena->shims()->Of(node)->shifted_times;
    }
    return count;
  }

  std::vector<size_t> nodes_;
};

class ClockJump final : public WrongClock {
  std::string Set(FaultContext* /*arena*/, ShimControl* control, Prng* prng) override {
    const auto offset_us = static_cast<int64_t>(prng->Below(7'200'000'000)) - 3'600'000'000;
    control->wall_offset_us = offset_us;
    return std::to_string(offset_us / 1'000'000) + " s";
  }
};

// The wall clock runs up to 20 % too fast or too slow. The monotonic clock stays correct, because
// the server measures leases with it.
class ClockDrift final : public WrongClock {
  std::string Set(FaultContext* arena, ShimControl* control, Prng* prng) override {
    const auto amount_us = static_cast<int64_t>(prng->Between(10'000, 200'000));
    const int64_t drift_us = prng->OneIn(2) ? amount_us : -amount_us;
    control->drifts_since_us = arena->network()->clock().MonotonicUs();
    control->wall_drift_us = drift_us;
    return std::to_string(drift_us / 1'000) + " ms per second";
  }
};

}  // namespace

std::unique_ptr<Fault> MakeLostWrites() { return std::make_unique<LostWrites>(); }
std::unique_ptr<Fault> MakeSyncError() { return std::make_unique<SyncError>(); }
std::unique_ptr<Fault> MakeDiskFull() { return std::make_unique<DiskFull>(); }
std::unique_ptr<Fault> MakeSlowDisk() { return std::make_unique<SlowDisk>(); }
std::unique_ptr<Fault> MakeBitFlip() { return std::make_unique<BitFlip>(); }
std::unique_ptr<Fault> MakeClockDrift() { return std::make_unique<ClockDrift>(); }
std::unique_ptr<Fault> MakeClockJump() { return std::make_unique<ClockJump>(); }

}  // namespace keel::jepsen
