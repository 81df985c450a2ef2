// Applies committed entries to the store, and returns the results of the entries that this node
// proposed.
//
// StateMachine owns the engine, the store and the watch hub. A snapshot replaces the engine and the
// store; existing views keep reading the old ones. After an error, only a snapshot makes it usable
// again.
//
// Threads: Open() runs before the apply role starts. All other methods run on the apply role unless
// their comment says otherwise. Any thread may use view() and hub().
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "kv/store/alarms.h"
#include "kv/store/store.h"
#include "kv/watch/watch_hub.h"
#include "raft/io.h"
#include "server/node/leases/lease_manager.h"
#include "server/node/members/membership.h"
#include "server/node/messages/envelope.h"
#include "server/node/messages/outcome.h"

namespace keel::node {

// The result of applying one batch of entries.
struct AppliedBatch {
  struct Own {
    uint64_t sequence = 0;
    Applied applied;
  };
  std::vector<Own> own;  // entries that this node has proposed since its start, in order
  Index through;
  Term term;  // of the last entry
  bool members_changed = false;
  size_t entries = 0;
  Status damage;  // if not OK, a damaged value has stopped the batch after `entries`
  uint64_t took_us = 0;
  // The chain hashes at those indexes of the batch at which all members record theirs.
  std::vector<kv::ChainHash> chain;
  kv::Alarms::Raised alarms;  // the alarms that are raised after this batch
  LeaseUpdate leases;
};

class StateMachine {
 public:
  struct Options {
    NodeId self;
    raft::BootId boot;
    // A state or an entry of a later cluster version is an error.
    uint32_t version_max = kClusterVersionMax;
    kv::WatchHub::Options watches;
    size_t key_cache_bytes_max = size_t{128} << 20;
    std::array<uint64_t, 2> key_cache_secret = {};
    kv::StoreSizes sizes;
    kv::SessionLimits sessions;
  };
  [[nodiscard]] static Result<std::unique_ptr<StateMachine>> Open(
      Options options, std::unique_ptr<kv::Engine> engine);

  // The entries must directly follow the last applied one. `places` is empty or has one for each.
  [[nodiscard]] Result<AppliedBatch> Apply(std::span<const raft::Entry> entries,
                                           std::span<const kv::LogPlace> places = {});
  // Replaces the state by that of a snapshot.
  Status Install(std::unique_ptr<kv::Engine> engine);
  // Any thread. Opens a second state machine, which serves no client, on a copy of the state.
  [[nodiscard]] Result<std::unique_ptr<StateMachine>> OpenCopy(
      std::unique_ptr<kv::Engine> engine) const;
  [[nodiscard]] std::shared_ptr<kv::Engine> ShareEngine() const { return engine_; }
  // Continues on an engine that has the same state, so watchers and leases notice nothing.
  Status MoveTo(std::shared_ptr<kv::Engine> engine) { return OpenStore(std::move(engine)); }
  // Any thread. The view keeps its engine alive.
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const;
  // Any thread. The result keeps the store and its engine alive.
  [[nodiscard]] std::shared_ptr<kv::Store> ShareStore() const;
  [[nodiscard]] kv::WatchHub& hub() { return *hub_; }
  // Any thread. The last entry whose effect survives a crash.
  [[nodiscard]] Index durable() const;
  // Deletes up to `records_max` compacted records. Returns true if no version that is compacted at
  // `target` is left. Blocks. Any thread may call it, but only one at a time.
  [[nodiscard]] Result<bool> Compact(Revision target, size_t records_max);
  // Any thread. The number of puts and deletions of keys since the start.
  [[nodiscard]] uint64_t changes() const { return changes_.load(std::memory_order_relaxed); }
  // Any thread. The archive contains the log up to here.
  [[nodiscard]] Index archived() const { return Index(archived_.load(std::memory_order_relaxed)); }
  // Any thread. See kv::Switchover.
  [[nodiscard]] uint64_t predecessor_id() const { return predecessor_id_; }
  // Any thread. The alarms that were raised after the last batch.
  [[nodiscard]] kv::Alarms::Raised alarms() const;
  // Any thread. The approximate size of the state on disk.
  [[nodiscard]] uint64_t SizeBytes() const;
  // Any thread. See kv::Engine::Defragment.
  Status Defragment(std::string* from);
  // Any thread. Makes everything durable that has been applied; blocks.
  Status Sync();
  // Replaces view(): an old view prevents the engine from freeing the space that a Compactor has
  // released.
  void RenewView() {
    if (!is_torn_) own_store().RenewView();
  }
  // Any thread. Returns the damage that any reader has found and only a new store repairs, or OK.
  [[nodiscard]] Status damage() const;

  [[nodiscard]] const kv::Store& store() const { return own_store(); }
  // Any thread may read these counters.
  [[nodiscard]] const kv::OperationCounts& counts() const { return counts_; }
  [[nodiscard]] kv::OperationCounts& counts() { return counts_; }
  // The newest membership entry; empty before the first one.
  [[nodiscard]] const std::string& membership() const { return store().membership(); }

  void CheckInvariants() const;

 private:
  // For the apply role, which needs no lock for this because no other thread replaces the store.
  [[nodiscard]] kv::Store& own_store() const KEEL_NO_LOCK_ANALYSIS { return *store_; }
  explicit StateMachine(const Options& options) : options_(options) {}
  [[nodiscard]] Status OpenStore(std::shared_ptr<kv::Engine> engine);
  // Returns an error if the member must stop, and sets *damage if a later try may succeed.
  [[nodiscard]] Status ApplyToStore(std::span<const kv::LogEntry> entries, Status* damage);
  [[nodiscard]] kv::LogEntry Decode(const raft::Entry& entry, ProposalId* id);
  [[nodiscard]] LeaseUpdate TakeLeaseUpdate();
  [[nodiscard]] Status CheckSupported(const kv::LogEntry& entry) const;

  const Options options_;
  kv::OperationCounts counts_;
  std::shared_ptr<kv::Engine> engine_;
  mutable Mutex mutex_;
  std::shared_ptr<kv::Store> store_ KEEL_GUARDED_BY(mutex_);  // also owns engine_
  kv::Alarms::Raised alarms_ KEEL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> archived_ = 0;
  std::atomic<uint64_t> predecessor_id_ = 0;
  std::atomic<uint64_t> changes_ = 0;
  std::unique_ptr<kv::WatchHub> hub_;
  std::vector<std::string> configs_;  // of the current batch; its entries point into these strings
  std::vector<kv::Outcome> outcomes_;
  std::vector<LeaseUpdate::Change> lease_changes_;  // since the last LeaseUpdate
  bool has_reported_leases_ = false;
  bool is_torn_ = false;  // the store has failed within a batch, whose half nobody may see
};

}  // namespace keel::node
