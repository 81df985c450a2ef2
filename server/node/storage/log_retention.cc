#include "server/node/storage/log_retention.h"

#include <algorithm>
#include <utility>

namespace keel::node {

namespace {

// A follower that is behind, and acknowledges nothing for this long, no longer advances.
constexpr uint64_t kAdvancePauseMsMax = 3'000;

}  // namespace

LogRetention::LogRetention(const Options& options, LogSizes log)
    : options_(options),
      sizes_(std::move(log)),
      base_(sizes_.base()),
      size_after_check_bytes_(sizes_.size_bytes()) {}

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
  size_after_check_bytes_ = sizes_.size_bytes();
  return true;
}

void LogRetention::OnSnapshotProgress(NodeId peer, Index last, uint64_t now_ms) {
  followers_[peer] = {.position = last, .catches_up_until_ms = now_ms + options_.patience_ms};
}

// At half of the limit, a slow follower is recognised well before it would lose its entries.
Index LogRetention::FindFarBehind() const {
  return sizes_.LowestKeeping(options_.kept_bytes_max / 2);
}

void LogRetention::ForgetFollowers() {
  followers_.clear();
  lagging_after_ = Index(UINT64_MAX);
  is_new_leader_ = true;
  far_behind_ = FindFarBehind();
}

void LogRetention::TrackFollowers(std::span<const raft::Progress> peers, Index own,
                                  uint64_t now_ms) {
  const auto advance_to = [&](Index position) {
    return Consumer{position, position < far_behind_ ? now_ms + options_.patience_ms : 0};
  };
  // A follower that has not replied to this leader may be the one that the last leader waited for.
  // One that is added later needs nothing before it replies.
  const Consumer unknown = std::exchange(is_new_leader_, false)
                               ? advance_to(std::max(needed_after_, base_))
                               : Consumer();
  needed_after_ = own;
  lagging_after_ = Index(UINT64_MAX);
  for (const raft::Progress& peer : peers) {
    Consumer& follower = followers_.try_emplace(peer.id, unknown).first->second;
    // The core forgets the match of a follower that restarts, so the last position stays then.
    const bool follows_log = peer.flow.state != raft::FlowState::kSnapshot &&
                             !peer.IsRebuilding() && !peer.match.IsNone() && peer.match >= base_;
    const bool has_advanced = follows_log && peer.match != follower.position;
    if (has_advanced) follower = advance_to(peer.match);
    if (has_advanced || peer.match >= own) follower.advances_until_ms = now_ms + kAdvancePauseMsMax;
    if (follows_log && !peer.flow.connection_broke && now_ms < follower.advances_until_ms &&
        sizes_.BytesAfter(peer.match) < options_.lag_bytes_max) {
      lagging_after_ = std::min(lagging_after_, peer.match);
    }
    const uint64_t limit_bytes = now_ms < follower.catches_up_until_ms
                                     ? room_bytes_
                                     : std::min(room_bytes_, options_.kept_bytes_max);
    // A follower beyond its limit needs a snapshot, so a part of its entries would be of no use.
    if (follower.position >= sizes_.LowestKeeping(std::max(limit_bytes, options_.kept_bytes_min))) {
      needed_after_ = std::min(needed_after_, follower.position);
    }
  }
  far_behind_ = FindFarBehind();
}

bool LogRetention::BeginCheck(uint64_t now_ms) {
  const bool must_give_way =
      sizes_.size_bytes() > std::max(room_bytes_, 2 * options_.kept_bytes_min);
  if (now_ms < checked_ms_ + options_.every_ms / (must_give_way ? 10 : 1)) return false;
  checked_ms_ = now_ms;
  const uint64_t last_bytes = std::exchange(size_after_check_bytes_, sizes_.size_bytes());
  shrinks_to_bytes_ = last_bytes - std::min(last_bytes, options_.shrink_bytes_max);
  return true;
}

bool LogRetention::NeedsSync(const State& state) {
  const bool is_idle = std::exchange(last_durable_, state.durable) == state.durable;
  return is_idle && state.durable < state.applied;
}

void LogRetention::TrackArchive(Index archived, uint64_t now_ms) {
  const uint64_t hold_bytes = options_.archive_hold_bytes_max;
  if (hold_bytes == 0) return;
  if (archived != archive_.position) {
    const bool is_far_behind = archived < sizes_.LowestKeeping(hold_bytes / 2);
    archive_ = {archived, is_far_behind ? now_ms + options_.patience_ms : 0};
  }
  archive_hold_bytes_ = now_ms < archive_.catches_up_until_ms ? UINT64_MAX : hold_bytes;
}

Index LogRetention::Target(Index durable, Index skipped) const {
  skipped = std::max(skipped, unwanted_);
  Index needed = std::max(needed_after_, skipped);
  // All members keep these entries, because the next leader continues the archive.
  if (archive_hold_bytes_ != 0) {
    needed =
        std::min(needed, std::max(archive_.position, sizes_.LowestKeeping(archive_hold_bytes_)));
  }
  const Index kept_anyway =
      sizes_.LowestKeeping(std::max(options_.kept_bytes_min, shrinks_to_bytes_));
  return std::min({durable, lagging_after_, std::max(needed, sizes_.LowestKeeping(room_bytes_)),
                   std::max(kept_anyway, skipped)});
}

}  // namespace keel::node
