#include "server/node/storage/log_retention.h"

#include <algorithm>
#include <utility>

namespace keel::node {

void LogRetention::OnWrite(const raft::Persist& persist) {
  if (persist.snapshot.has_value()) {
    base_ = persist.snapshot->last.index;  // this write already cuts the log
    persist.keeps_log ? sizes_.CompactTo(base_) : sizes_.Reset(base_);
  }
  sizes_.Append(persist.entries);
}

bool LogRetention::MoveBase(Index base_of_core) {
  if (base_of_core <= base_) return false;
  base_ = base_of_core;
  sizes_.CompactTo(base_);
  return true;
}

bool LogRetention::BeginCheck(uint64_t now_ms) {
  if (now_ms < checked_ms_ + options_.every_ms) return false;
  checked_ms_ = now_ms;
  return true;
}

bool LogRetention::NeedsSync(const State& state) {
  const bool is_idle = std::exchange(last_durable_, state.durable) == state.durable;
  return is_idle && state.durable < state.applied;
}

Index LogRetention::Target(const Users& users) const {
  Index target = std::min(users.durable, sizes_.LowestKeeping(options_.kept_bytes_min));
  // All members keep these entries, because the next leader continues the archive.
  if (const uint64_t hold = options_.archive_hold_bytes_max; hold != 0) {
    target = std::min(target, std::max(users.archived, sizes_.LowestKeeping(hold)));
  }
  if (!users.snapshot.IsNone()) target = std::min(target, users.snapshot);
  const Index lowest = LowestKeptForFollowers();
  for (const raft::Progress& follower : users.followers) {
    target = std::min(target, std::max(follower.match, lowest));
  }
  return target;
}

}  // namespace keel::node
