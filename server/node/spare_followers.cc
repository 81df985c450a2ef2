#include "server/node/spare_followers.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "raft/quorum.h"

namespace keel::node {

namespace {

constexpr int kWindowsPerRace = 64;

// `counts(peer)` says whether a follower counts.
bool IsQuorum(const raft::Raft& core, bool leader_counts, const auto& counts) {
  const auto ballot_of = [&](NodeId id) {
    const auto peer = std::ranges::find(core.peers(), id, &raft::Progress::id);
    const bool is_yes = peer == core.peers().end() ? leader_counts : counts(*peer);
    return is_yes ? raft::Ballot::kYes : raft::Ballot::kNo;
  };
  return raft::CountVotes(core.config(), ballot_of) == raft::VoteResult::kWon;
}

bool KeepsUp(const raft::Raft& core, const raft::Progress& peer) {
  return peer.state == raft::FlowState::kReplicate && peer.health == raft::Health::kWhole &&
         peer.next > core.commit();
}

}  // namespace

bool SpareFollowers::Contains(NodeId id) const {
  const auto found = followers_.find(id);
  return found != followers_.end() && found->second.is_spare;
}

bool SpareFollowers::DependsOn(NodeId id) const {
  const auto found = followers_.find(id);
  return found != followers_.end() && found->second.keeps_up && !found->second.is_spare;
}

void SpareFollowers::OnCommit(const raft::Raft& core) {
  const bool leader_has_it = core.durability().index() >= core.commit();
  for (const raft::Progress& peer : core.peers()) {
    const auto other_has_it = [&](const raft::Progress& other) {
      return other.id != peer.id && other.CountedMatch() >= core.commit();
    };
    Follower& follower = followers_[peer.id];
    const bool is_needed = !IsQuorum(core, leader_has_it, other_has_it);
    follower.needed_count += is_needed ? 1 : 0;
    // If two commits in a row have needed a spare follower, another member has probably stalled.
    const bool was_needed = std::exchange(follower.was_needed, is_needed && follower.is_spare);
    if (was_needed && follower.was_needed) return Restart();
  }
  if (++commits_ == kWindowsPerRace * window_commits_) return Restart();
  if (commits_ % window_commits_ == 0) EndWindow(core);
}

void SpareFollowers::EndWindow(const raft::Raft& core) {
  // If two followers are equally fast, each completes the quorum for about half of the commits. The
  // limit is a little higher, so that the leader can make one of them spare.
  const int needed_max = window_commits_ * 5 / 8;
  std::vector<std::pair<int, Follower*>> candidates;
  for (const raft::Progress& peer : core.peers()) {
    Follower& follower = followers_[peer.id];
    const int needed_count = std::exchange(follower.needed_count, 0);
    follower.is_spare = false;
    follower.keeps_up = KeepsUp(core, peer);
    if (std::exchange(follower.has_clients, false) || !follower.is_unwatched) continue;
    if (needed_count > needed_max || !follower.keeps_up) continue;
    // In a tie, prefer the highest id, because that member campaigns last if the leader dies.
    const auto place =
        std::ranges::lower_bound(candidates, needed_count, {}, &std::pair<int, Follower*>::first);
    candidates.insert(place, {needed_count, &follower});
  }
  for (const auto& [needed_count, follower] : candidates) {
    follower->is_spare = true;
    follower->is_spare = IsQuorum(core, /*leader_counts=*/true,
                                  [&](const raft::Progress& peer) { return DependsOn(peer.id); });
  }
}

void SpareFollowers::Restart() {
  commits_ = 0;
  for (auto& [id, follower] : followers_) follower = {.is_unwatched = follower.is_unwatched};
}

void SpareFollowers::OnClient(NodeId id) {
  Follower& follower = followers_[id];
  follower.has_clients = true;
  follower.is_spare = false;
}

void SpareFollowers::SetUnwatched(NodeId id, bool is_unwatched) {
  Follower& follower = followers_[id];
  follower.is_unwatched = is_unwatched;
  follower.is_spare &= is_unwatched;
}

}  // namespace keel::node
