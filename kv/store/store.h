// The replicated state: the result of applying the log's commands, stored in an engine.
//
// The state changes only through Apply. Each call applies a run of entries and writes one batch to
// the engine (rarely more, and a start undoes a part of an entry). The batch also contains the
// applied index and term, so the data on disk always corresponds to exactly one log position. Apply
// reads no clock and no random numbers, and it refuses commands based only on the log and the
// state. So members that have applied the same entries have equal states; the chain hash checks
// this.
//
// Threads: Apply and all functions without another note belong to the apply role. Any thread may
// call view(), and all reads use the returned view. Failures: a Status from Apply is final; the
// store must then be opened again.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/result.h"
#include "base/thread_checker.h"
#include "kv/auth/auth_state.h"
#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/engine/engine.h"
#include "kv/index/archive_records.h"
#include "kv/index/key_cache.h"
#include "kv/index/state.h"
#include "kv/index/value_cache.h"
#include "kv/lease/lease_table.h"
#include "kv/read/read_view.h"
#include "kv/session/session_table.h"
#include "kv/store/alarms.h"
#include "kv/store/key_map.h"
#include "kv/store/operation_counts.h"
#include "kv/store/pending_writes.h"
#include "kv/store/standby.h"
#include "kv/store/switchover.h"
#include "kv/store/value_collector.h"
#include "kv/table/tables.h"

namespace keel::kv {

// A committed entry. An entry that is no command has an empty payload or a membership.
struct LogEntry {
  enum class Kind : uint8_t { kCommand, kNothing, kMembership };
  Kind kind = Kind::kCommand;
  Index index;
  Term term;
  // The cluster's time and the leader's monotonic clock; see kv/index/log_time.h.
  uint64_t stamped_ms = 0;
  uint64_t monotonic_ms = 0;
  std::string_view payload;
  LogPlace place;  // of the payload; without one, large values are copied
  // If no client waits for the outcome on this member, it is complete only if a session stores it.
  bool is_awaited = true;
};

// Returns the error with which a member stops at a command that it does not understand.
[[nodiscard]] Status UnknownCommand(const LogEntry& entry);

// Tests lower these, so that a few keys reach all the code. No result depends on them.
struct StoreSizes {
  size_t block_keys_min = 64;        // see key_map.h
  size_t step_changes_max = 16'384;  // see PendingWrites::WriteStep
};

struct StoreOptions {
  Engine* engine = nullptr;  // outlives the store
  // See key_cache.h. The ValueCache and the Bloom filters each get a quarter of this in addition.
  size_t key_cache_bytes_max = size_t{128} << 20;
  std::array<uint64_t, 2> key_cache_secret = {};
  StoreSizes sizes;
  SessionLimits sessions;
  OperationCounts* counts = nullptr;  // may be null
  // Apply calls this with the events of new revisions, once they are in the engine and visible to
  // readers. The views are valid only during the call.
  std::function<void(std::span<const EventView>)> on_events;
  // Apply calls this instead if it has written the revisions in steps.
  std::function<void(const EventSummary&)> on_many_events;
  // Apply calls this for each change of a lease; a leader's LeaseClock needs it.
  std::function<void(LeaseId, const Lease*)> on_lease;
};

class Store {
 public:
  [[nodiscard]] static Result<std::unique_ptr<Store>> Open(StoreOptions options);

  // Applies entries, which must directly follow the last applied one, and appends one outcome for
  // each entry to *outcomes.
  Status Apply(std::span<const LogEntry> entries, std::vector<Outcome>* outcomes);

  // Replaces view(). The old view's snapshot would keep the engine from freeing data that a
  // Compactor has deleted.
  void RenewView() { Publish(); }
  // Lets the garbage collector have the value files to which Apply adds.
  void CloseValueFiles() { pending_.CloseValueFiles(); }
  // Gives the key cache room for all keys.
  void EnlargeKeyCache();
  [[nodiscard]] const KeyCache& key_cache() const { return *key_cache_; }
  // For background work; its header names its thread.
  [[nodiscard]] ValueCollector& collector() { return collector_; }

  // Returns a view of the state after the last Apply. Any thread may call it.
  [[nodiscard]] std::shared_ptr<const ReadView> view() const;

  [[nodiscard]] const StoreState& state() const { return state_; }
  [[nodiscard]] const LeaseTable& leases() const { return leases_; }
  [[nodiscard]] const SessionTable& sessions() const { return sessions_; }
  [[nodiscard]] const AuthState& auth() const { return *auth_; }
  [[nodiscard]] const Alarms& alarms() const { return alarms_; }
  [[nodiscard]] const std::optional<StandbyState>& standby() const { return standby_.state(); }
  [[nodiscard]] const Switchover& switchover() const { return switchover_; }
  [[nodiscard]] bool IsNew() const { return standby_.IsStoreNew(); }
  // Returns whether an alarm stops growth.
  [[nodiscard]] bool IsFull() const { return alarms_.IsRaised(AlarmKind::kNoSpace); }
  [[nodiscard]] Engine& engine() const { return *options_.engine; }

  // Returns the payload of the last membership entry in the server's format; it is empty if there
  // was none.
  [[nodiscard]] const std::string& membership() const { return membership_; }
  // Returns the index up to which the archive has the log; none if there is no archive or it is
  // empty.
  [[nodiscard]] Index archived() const { return archive_->catalogue().through; }
  // Returns the chain hash after the entry at `index`. Only the last kChainKept multiples of
  // kChainEvery are available; others are NOT_FOUND. Any thread may call it.
  [[nodiscard]] Result<uint64_t> ChainHashAt(Index index) const;

  // Aborts if the parts in memory contradict each other. It reads nothing from the engine. Tests
  // call it after Open and after an Apply that has succeeded.
  void CheckInvariants() const;

 private:
  Store(StoreOptions options, const StoreState& state);
  [[nodiscard]] Status Load();

  Status ApplyOne(const LogEntry& entry, std::vector<Outcome>* outcomes);
  [[nodiscard]] Result<Outcome> ApplyCommand(const LogEntry& entry, const Command& command);
  [[nodiscard]] Result<Outcome> CheckAndApply(const LogEntry& entry, const Command& command);
  [[nodiscard]] KvError ChangeAuth(const AuthOp& op);
  [[nodiscard]] KvError ChangeSetup(const SetupOp& op);
  [[nodiscard]] Result<Outcome> ApplyOperation(const LogEntry& entry, const Command& command);
  [[nodiscard]] Outcome GrantLease(const LeaseGrantOp& op, const Origin& origin);
  [[nodiscard]] Result<Outcome> ApplyKeyOperation(const LogEntry& entry, const Command& command,
                                                  const auto& op);
  [[nodiscard]] Result<Outcome> Promote(const PromoteOp& op);
  [[nodiscard]] Result<Outcome> ChangeTables(const TableOp& op, const Origin& origin);
  Status TakeOverTables(bool rebuilds);
  [[nodiscard]] Result<Outcome> ExpireKeys(uint64_t now_ms);
  [[nodiscard]] KvError Compact(const CompactOp& op);
  [[nodiscard]] KvError Purge(const PurgeOp& op);
  [[nodiscard]] Result<Outcome> KeepHistory(const KeepHistoryOp& op);
  [[nodiscard]] Outcome ChangeSettings(const SettingsOp& op);
  void UseSettings(Settings settings);
  void AdvanceClock(const LogEntry& entry);
  void RecordArchive(const ArchiveRecord& record);
  [[nodiscard]] bool IsRefusedAsReadOnly(const Command& command) const;
  void UpdateChainHash(const LogEntry& entry, const Outcome& outcome);
  Status LoadKeepRules();
  Status Flush();
  void Publish();

  [[nodiscard]] SessionTable::Scope SessionScope();
  [[nodiscard]] LeaseApplier MakeLeaseApplier();
  [[nodiscard]] ReadView MakeView() const;

  const StoreOptions options_;
  ThreadChecker thread_;
  StoreState state_;
  // Views share these two.
  const std::shared_ptr<KeyCache> key_cache_;
  const std::shared_ptr<ValueCache> value_cache_;
  KeyMap key_map_;
  LeaseTable leases_;
  Tables tables_;  // empty in a standby, which copies rows and entries alike
  SessionTable sessions_;
  std::shared_ptr<const AuthState> auth_;          // replaced by each change; views keep theirs
  std::shared_ptr<const TimeJumps> time_jumps_;    // likewise
  std::shared_ptr<const Settings> settings_;       // likewise
  std::shared_ptr<const ArchiveRecords> archive_;  // likewise
  std::shared_ptr<const KeepRules> keep_rules_;    // likewise
  Alarms alarms_;
  std::string membership_;
  uint64_t awaited_bytes_ = 0;  // the replies of the running Apply for which clients wait
  Index keep_rules_changed_;
  PendingWrites pending_;
  Standby standby_;
  Switchover switchover_;
  ValueCollector collector_{options_.engine};

  mutable Mutex view_mutex_;
  std::shared_ptr<const ReadView> view_ KEEL_GUARDED_BY(view_mutex_);
};

}  // namespace keel::kv
