// The state of the store except its data: one record, which every batch rewrites together with its
// changes. So the data and the log position that it corresponds to always match (etcd 13766,
// 14685).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "kv/engine/engine.h"
#include "kv/index/log_time.h"

namespace keel::kv {

struct StoreState {
  Index applied;
  Term applied_term;
  // A new store is at revision 1, as in etcd.
  Revision revision{1};
  Revision compacted;  // reads below it are refused; none: nothing was compacted
  // Whether a compaction took place, even one at revision 0. In etcd the compacted revision starts
  // at -1, so that the first compaction at 0 succeeds and the second one does not.
  bool has_compacted = false;
  // The revision to which a restore or a promotion has jumped. Clients may have seen other changes
  // before it, so no watch may cross it, even if the history is kept.
  Revision restored;
  LogClock clock;
  uint64_t chain_hash = 0;
  uint64_t live_keys = 0;
  uint64_t live_bytes = 0;      // live keys and their newest values
  uint64_t changed_bytes = 0;   // the sum of ChangeBytes over all revisions, even compacted ones
  uint64_t expiring_keys = 0;   // live keys that have a deadline
  uint64_t next_expiry_ms = 0;  // none of them has an earlier one
  Revision auth_revision{1};
  bool auth_enabled = false;

  friend bool operator==(const StoreState&, const StoreState&) = default;
};

// Returns what a change adds to the size of the history. It depends only on the data, so all
// members agree on it, and a compaction takes it away before the disk has freed anything.
[[nodiscard]] inline uint64_t ChangeBytes(std::string_view key, uint64_t replaced_value_bytes) {
  constexpr uint64_t kRecordsBytes = 64;
  return kRecordsBytes + key.size() + replaced_value_bytes;
}

[[nodiscard]] std::string EncodeState(const StoreState& state);
[[nodiscard]] bool DecodeState(std::string_view bytes, StoreState* state);
// Returns the state of a new store if the engine has none.
[[nodiscard]] Result<StoreState> ReadStoreState(Engine* engine);

// The names of the records in the state family.
inline constexpr std::string_view kStateName = "state";
inline constexpr std::string_view kMembershipName = "membership";
inline constexpr std::string_view kAlarmsName = "alarms";
inline constexpr std::string_view kArchivedName = "archived";
inline constexpr std::string_view kRehearsedName = "rehearsed";
inline constexpr std::string_view kCompactedToName = "compacted-to";
inline constexpr std::string_view kKeepRulesName = "keep-rules";
inline constexpr std::string_view kKeptQueuesName = "kept-queues";
inline constexpr std::string_view kSettingsName = "settings";
inline constexpr std::string_view kFencedName = "fenced";
inline constexpr std::string_view kLeasesHeldName = "leases-held";
inline constexpr std::string_view kUnfinishedName = "unfinished";
inline constexpr std::string_view kStandbyName = "standby";  // also begins the names of its parts

// Every entry at a multiple of this index stores its chain hash, so that members can be compared.
inline constexpr uint64_t kChainEvery = 1024;
inline constexpr uint64_t kChainKept = 64;

struct ChainHash {
  Index index;
  uint64_t hash = 0;

  friend bool operator==(const ChainHash&, const ChainHash&) = default;
};

}  // namespace keel::kv
