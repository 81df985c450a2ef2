// A consistent view of the key space after one applied entry. It does not change while it exists.
//
// Any thread may use it to read the current and older revisions while writes continue. A view holds
// an engine snapshot, so a long-lived view keeps old records on the disk. The engine outlives the
// view. The compacted revision belongs to the same state, so every revision from it on can be read.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "kv/auth/auth_state.h"
#include "kv/command/command.h"
#include "kv/command/types.h"
#include "kv/engine/engine.h"
#include "kv/index/key_source.h"
#include "kv/index/layout.h"
#include "kv/index/log_time.h"
#include "kv/index/revision_times.h"
#include "kv/index/settings.h"

namespace keel::kv {

class ArchiveRecords;
class DeadRanges;
class KeyBlocks;
class KeyCache;
class ValueCache;
struct KeepRules;

class ReadView final : public KeySource {
 public:
  struct Options {
    Engine* engine = nullptr;
    EngineSnapshotPtr snapshot;
    Index applied;
    Term applied_term;
    LogClock clock;
    std::shared_ptr<const TimeJumps> time_jumps;
    Revision revision;
    Revision compacted;
    Revision restored;
    uint64_t changed_bytes = 0;
    std::shared_ptr<const KeepRules> keep_rules;  // only their prefixes are up to date
    Index keep_rules_changed;
    bool is_loading = false;  // the store is a standby with half of its first copy
    Fence fence = Fence::kNone;
    uint64_t replaced_by = 0;
    std::shared_ptr<const std::set<uint64_t>> rejected;
    std::optional<uint64_t> next_expiry_ms;
    bool has_table_work = false;
    uint64_t chain_hash = 0;
    size_t lease_count = 0;
    size_t sessions_bytes = 0;
    std::shared_ptr<const ArchiveRecords> archive;
    std::shared_ptr<const Settings> settings;
    std::shared_ptr<const AuthState> auth;
    std::shared_ptr<const KeyBlocks> blocks;
    std::shared_ptr<const DeadRanges> dead_ranges;
    std::shared_ptr<KeyCache> key_cache;
    std::shared_ptr<ValueCache> value_cache;
  };
  explicit ReadView(Options options) : options_(std::move(options)) {}

  [[nodiscard]] Index applied() const { return options_.applied; }
  [[nodiscard]] Term applied_term() const { return options_.applied_term; }
  [[nodiscard]] const LogClock& clock() const { return options_.clock; }
  [[nodiscard]] const TimeJumps& time_jumps() const { return *options_.time_jumps; }
  [[nodiscard]] Revision revision() const override { return options_.revision; }
  [[nodiscard]] Revision compacted() const { return options_.compacted; }
  // StoreState explains these two.
  [[nodiscard]] Revision restored() const { return options_.restored; }
  [[nodiscard]] uint64_t changed_bytes() const { return options_.changed_bytes; }
  // kv/store/switchover.h explains these three.
  [[nodiscard]] Fence fence() const { return options_.fence; }
  [[nodiscard]] uint64_t replaced_by() const { return options_.replaced_by; }
  [[nodiscard]] const std::set<uint64_t>& rejected() const { return *options_.rejected; }
  // No key expires before this time. Returns nothing if the store would expire no key at any time.
  [[nodiscard]] std::optional<uint64_t> next_expiry_ms() const { return options_.next_expiry_ms; }
  // Returns whether a step of TableOp would build or delete a part of an index.
  [[nodiscard]] bool has_table_work() const { return options_.has_table_work; }
  [[nodiscard]] uint64_t chain_hash() const { return options_.chain_hash; }
  [[nodiscard]] const std::shared_ptr<const ArchiveRecords>& archive() const {
    return options_.archive;
  }
  [[nodiscard]] const Settings& settings() const { return *options_.settings; }
  // Differs from that of an earlier view of the store if the rules for kept history do.
  [[nodiscard]] Index keep_rules_changed() const { return options_.keep_rules_changed; }
  // Returns whether all these keys are under one kept prefix. It does not read the disk.
  [[nodiscard]] bool IsKept(const KeyRange& keys) const;
  // Returns the users and permissions of this view. The caller must check them before it reads from
  // the view for a client.
  [[nodiscard]] const AuthState& auth() const { return *options_.auth; }
  [[nodiscard]] const EngineSnapshot* snapshot() const { return options_.snapshot.get(); }
  [[nodiscard]] const KeyBlocks& blocks() const { return *options_.blocks; }
  [[nodiscard]] const DeadRanges& dead_ranges() const { return *options_.dead_ranges; }
  [[nodiscard]] size_t lease_count() const { return options_.lease_count; }
  [[nodiscard]] size_t sessions_bytes() const { return options_.sessions_bytes; }
  [[nodiscard]] KeyCache& key_cache() const { return *options_.key_cache; }
  [[nodiscard]] ValueCache& value_cache() const { return *options_.value_cache; }
  [[nodiscard]] Engine* engine() const { return options_.engine; }
  [[nodiscard]] std::unique_ptr<EngineIterator> Iterate(bool fill_cache) const;

  // A refused request has its error in the result; a Status means that the disk failed. See
  // range_reader.h.
  [[nodiscard]] Result<RangeResult> Range(const RangeRequest& request) const;
  // The same, but a plain read of one key reuses the memory of `result`.
  Status Range(const RangeRequest& request, RangeResult* result) const;

  // ---- KeySource ----
  [[nodiscard]] KvError CheckRevision(Revision at) const override;
  [[nodiscard]] Result<std::optional<KeyValue>> Get(
      std::string_view key, Revision at, bool with_value = true,
      ReadEffort effort = ReadEffort::kWait) const override;
  [[nodiscard]] std::unique_ptr<KeyCursor> Walk(const KeyRange& keys, Revision at,
                                                Direction direction,
                                                bool fill_cache) const override;
  [[nodiscard]] Result<std::string> ValueAt(std::string_view key, Revision mod) const override;
  [[nodiscard]] Result<CountedKeys> Count(const KeyRange& keys, Revision at) const override;

  // Returns the version written at exactly `mod`, or nothing if it was compacted or was a deletion.
  [[nodiscard]] Result<std::optional<KeyValue>> VersionAt(std::string_view key, Revision mod) const;

  // Reads up to `keys_max` keys from `from` on into the key cache, which is much faster than a
  // search for each. Returns the key at which to continue, if any.
  [[nodiscard]] Result<std::optional<std::string>> FillKeyCache(const std::string& from,
                                                                size_t keys_max) const;

  // Returns when and by whom a revision was made, or nothing if this member has no record of it.
  [[nodiscard]] Result<std::optional<RevisionOrigin>> OriginOf(Revision revision) const;

  // Returns the event for a change in the revision index.
  [[nodiscard]] Result<Event> EventOf(Revision at, const RevisionRecord& change) const;

 private:
  // Like Get, but reuses the memory of `kv`. Returns false if there is no such version.
  [[nodiscard]] Result<bool> GetInto(std::string_view key, Revision at, bool with_value,
                                     ReadEffort effort, KeyValue* kv) const;
  // Reads the value of a version that the key cache has. Returns false if that needs more effort.
  [[nodiscard]] Result<bool> TryReadValue(const KeyMetadata& head, bool may_wait,
                                          KeyValue* kv) const;

  const Options options_;
};

}  // namespace keel::kv
