// States what holds between the fields of the store and of its parts after every Apply. Nothing
// here reads the engine. Only tests call these functions; see "Invariants" in
// docs/design/testing.md.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "kv/engine/value_files.h"
#include "kv/index/dead_ranges.h"
#include "kv/index/key_blocks.h"
#include "kv/lease/lease_clock.h"
#include "kv/store/store.h"
#include "kv/watch/watch_hub.h"

namespace keel::kv {

void Store::CheckInvariants() const {
  KEEL_CHECK(thread_.IsCurrent()) << "Store belongs to the apply role";
  leases_.CheckInvariants();
  sessions_.CheckInvariants();
  tables_.CheckInvariants();
  key_map_.blocks()->CheckInvariants();
  key_map_.dead_ranges()->CheckInvariants();
  if (const ValueFiles* const values = engine().values()) values->CheckInvariants();

  // The newest revision can always be read and watched.
  KEEL_CHECK(state_.compacted <= state_.revision && state_.restored <= state_.revision);
  KEEL_CHECK(state_.has_compacted || state_.compacted.IsNone());

  // The blocks count the keys independently of the state. Commands use their counts, so a wrong
  // one would make the members differ. No key is empty, so each adds to the bytes.
  KEEL_CHECK(key_map_.blocks()->live_keys() == state_.live_keys);
  KEEL_CHECK(state_.expiring_keys <= state_.live_keys && state_.live_keys <= state_.live_bytes);
  KEEL_CHECK(state_.live_keys > 0 || state_.live_bytes == 0);

  // A start loads these from the state, so it must not see other permissions than this run does.
  KEEL_CHECK(auth_->revision() == state_.auth_revision && auth_->enabled() == state_.auth_enabled);
  // A standby copies the index entries of its source, and must not write its own as well.
  KEEL_CHECK(!standby().has_value() || tables_.empty());

  // No change is left in the batch, and readers see all that has been applied.
  KEEL_CHECK(!pending_.changed() && pending_.events().empty() && !pending_.summary().has_value());
  const std::shared_ptr<const ReadView> newest = view();
  KEEL_CHECK(newest->applied() == state_.applied && newest->chain_hash() == state_.chain_hash);
  KEEL_CHECK(newest->revision() == state_.revision && newest->compacted() == state_.compacted);
  KEEL_CHECK(&newest->auth() == auth_.get() && &newest->settings() == settings_.get());
}

// ---- leases, sessions and tables ----

// A start counts the leases of each user anew. If the running count differed, members would
// disagree on whether a grant is over the limit.
void LeaseTable::CheckInvariants() const {
  std::map<uint64_t, size_t> counts;
  for (const auto& [id, lease] : leases_) {
    if (lease.owner != 0) ++counts[lease.owner];
  }
  KEEL_CHECK(counts == counts_by_owner_);
}

// Each timer belongs to a lease, and is either queued or being revoked. One that is neither would
// never expire, and a second place in the queue would end a lease that has been renewed.
void LeaseClock::CheckInvariants() const {
  size_t queued = 0;
  for (const auto& [id, running] : running_) {
    KEEL_CHECK(leases_().contains(id));
    KEEL_CHECK(by_deadline_.contains({running.deadline_ms, id}) != running.revoking);
    queued += running.revoking ? 0 : 1;
  }
  KEEL_CHECK(queued == by_deadline_.size());
  // After the first sweep, every lease has its timer.
  KEEL_CHECK(next_sweep_ms_ == 0 || running_.size() == leases_().size());
}

// The sizes and the order of use decide which sessions are dropped, and a start computes both anew
// from the records. So any drift would make a member that has restarted differ from the others.
void SessionTable::CheckInvariants() const {
  size_t all_bytes = 0;
  size_t all_answers_bytes = 0;
  size_t count = 0;
  for (const auto& [name, user] : users_) {
    KEEL_CHECK(!user.by_use.empty());
    size_t user_bytes = 0;
    for (const auto& [used_ms, id] : user.by_use) {
      const auto found = sessions_.find(id);
      KEEL_CHECK(found != sessions_.end() && by_use_.contains({used_ms, id}));
      const Session& session = found->second;
      KEEL_CHECK(&session.user->second == &user && session.used_ms == used_ms);
      KEEL_CHECK(session.answers.empty() || session.answers.begin()->first >= session.lowest);
      size_t bytes = 0;
      for (const auto& [sequence, answer] : session.answers) bytes += answer.size();
      KEEL_CHECK(bytes == session.answers_bytes);
      all_answers_bytes += bytes;
      user_bytes += kSessionBytes + bytes + session.answers.size() * kAnswerOverheadBytes;
    }
    KEEL_CHECK(user_bytes == user.size_bytes);
    all_bytes += user_bytes;
    count += user.by_use.size();
  }
  KEEL_CHECK(count == sessions_.size() && count == by_use_.size());
  KEEL_CHECK(all_bytes == size_bytes_ && all_answers_bytes == answers_bytes_);
}

void Tables::CheckInvariants() const {
  std::string_view previous;
  size_t building_count = 0;
  for (const auto& [prefix, table] : by_prefix) {
    // FindOf looks only at the nearest prefix, so no table may lie within another one.
    KEEL_CHECK(prefix == table.name + '/');
    KEEL_CHECK(previous.empty() || !prefix.starts_with(previous));
    previous = prefix;

    // The background work finishes exactly the indexes that are being built, and deletes the
    // entries of none that is in use.
    bool is_building = false;
    for (const TableIndex& index : table.indexes) {
      is_building |= index.state == IndexState::kBuilding;
      KEEL_CHECK(index.state == IndexState::kFailed || !dropped.contains(index.id));
    }
    KEEL_CHECK(building.contains(table.name) == is_building);
    building_count += is_building ? 1 : 0;
  }
  KEEL_CHECK(building_count == building.size());
}

// ---- the key map ----

void KeyBlocks::CheckInvariants() const {
  const MutexLock lock(&mutex_);
  // BlockOf needs a block before every key.
  KEEL_CHECK(!blocks_.empty() && blocks_.begin()->first.empty());
  uint64_t keys = 0;
  size_t filter_bytes = 0;
  for (const auto& [first_key, block] : blocks_) {
    // A count at an old revision searches both lists, and cannot be negative.
    KEEL_CHECK(std::ranges::is_sorted(block.created) && std::ranges::is_sorted(block.deleted));
    KEEL_CHECK(block.live_keys <= live_keys_);
    KEEL_CHECK(block.live_keys + block.deleted.size() >= block.created.size());
    keys += block.live_keys;
    filter_bytes += block.filter.size() * sizeof(uint64_t);
  }
  KEEL_CHECK(keys == live_keys_ && filter_bytes == filter_bytes_);
}

void DeadRanges::CheckInvariants() const {
  const MutexLock lock(&mutex_);
  // A new key splits only the one range that it is found in. A second one would go on hiding it.
  std::string_view end;
  size_t bytes = 0;
  for (const auto& [after, entry] : ranges_) {
    KEEL_CHECK(end <= after && after < entry.before);
    end = entry.before;
    bytes += kRangeOverheadBytes + after.size() + entry.before.size();
  }
  KEEL_CHECK(bytes == size_bytes_);

  // A reader of an old view copies the deletions from the newest one back, until it reaches its
  // own revision. It would jump over a key whose deletion is out of order.
  Revision previous;
  size_t deletions_bytes = 0;
  for (const auto& [revision, key] : deletions_) {
    KEEL_CHECK(previous <= revision);
    previous = revision;
    deletions_bytes += sizeof(deletions_.front()) + key.size();
  }
  KEEL_CHECK(deletions_bytes == deletions_bytes_);
}

// ---- the value files ----

void ValueFiles::CheckInvariants() const {
  const MutexLock lock(&mutex_);
  size_t retired_count = 0;
  size_t handle_count = 0;
  for (const auto& [number, file] : files_) {
    // A retired file will be deleted, so it must get no more values.
    KEEL_CHECK(file.is_retired() == retired_.contains(number));
    KEEL_CHECK(!file.is_retired() || !file.is_open);
    retired_count += file.is_retired() ? 1 : 0;
    handle_count += file.handle != nullptr ? 1 : 0;
  }
  KEEL_CHECK(retired_count == retired_.size());

  // The queue has exactly the open handles, or the limit would not bound the file descriptors.
  KEEL_CHECK(handle_count == with_handle_.size() && handle_count <= options_.handles_max);
  for (const uint64_t number : with_handle_) {
    KEEL_CHECK(files_.contains(number) && files_.at(number).handle != nullptr);
  }
}

// ---- watches ----

void WatchHub::CheckInvariants() const {
  const MutexLock lock(&mutex_);
  // A pull finds a revision by its position, so the ring has no gap and ends at the newest one.
  Revision revision = first_in_ring();
  size_t bytes = 0;
  for (const RingEntry& entry : ring_) {
    KEEL_CHECK(entry.revision.number() == revision);
    KEEL_CHECK(entry.previous.empty() || entry.previous.size() == entry.revision.events.size());
    revision = revision.Next();
    bytes += entry.bytes;
  }
  KEEL_CHECK(bytes == ring_bytes_ && bytes <= options_.ring_bytes_max);

  size_t used_count = 0;
  size_t asleep_count = 0;
  std::vector<IntervalIndex::WatcherSlot> found;
  for (uint32_t slot = 0; slot < watchers_.size(); ++slot) {
    const Watcher& watcher = watchers_[slot];
    used_count += watcher.used ? 1 : 0;
    asleep_count += watcher.asleep ? 1 : 0;
    if (!watcher.used) continue;
    // Nobody pulls for a watcher that sleeps. So it has read all that concerns it, and the index
    // finds it for the next change.
    KEEL_CHECK(watcher.last <= current_ && (!watcher.asleep || watcher.next > watcher.last));
    const KeyRange& keys = watcher.request.keys;
    found.clear();
    index_.Find(keys.begin, &found);
    KEEL_CHECK(std::ranges::count(found, slot) == (keys.Contains(keys.begin) ? 1 : 0));
  }
  KEEL_CHECK(used_count == watcher_count_ && asleep_count == asleep_);

  // Add must not give the slot of a running watcher to another one.
  KEEL_CHECK(used_count + free_.size() == watchers_.size());
  for (const uint32_t slot : free_) KEEL_CHECK(!watchers_[slot].used);
}

}  // namespace keel::kv
