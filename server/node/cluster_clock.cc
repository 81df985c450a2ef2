#include "server/node/cluster_clock.h"

#include <algorithm>
#include <vector>

namespace keel::node {

void ClusterClock::Note(NodeId peer, uint64_t wall_ms, uint64_t monotonic_ms) {
  heard_[peer] = {.wall_ms = wall_ms, .at_ms = monotonic_ms};
}

std::optional<uint64_t> ClusterClock::WallMsOf(NodeId peer, uint64_t monotonic_ms) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return std::nullopt;
  const uint64_t age_ms = monotonic_ms - found->second.at_ms;
  if (age_ms > options_.silence_ms_max) return std::nullopt;
  return found->second.wall_ms + age_ms;
}

uint64_t ClusterClock::TimeMs(const raft::Config& config, const Now& now) const {
  std::vector<uint64_t> walls_ms{now.wall_ms};
  size_t voters = 1;
  for (const raft::Member& member : config.members()) {
    if (member.id == options_.self || !config.IsVoter(member.id)) continue;
    ++voters;
    const std::optional<uint64_t> wall_ms = WallMsOf(member.id, now.monotonic_ms);
    if (wall_ms.has_value()) walls_ms.push_back(*wall_ms);
  }
  std::sort(walls_ms.begin(), walls_ms.end());
  const size_t silent = voters - walls_ms.size();
  const size_t median = (voters - 1) / 2;
  const uint64_t median_ms = walls_ms[median - std::min(median, silent)];
  // The other clocks seem slow by the delay of their messages. With their time, a write could be
  // stamped before it was sent. So the leader's own clock is used while it is close to them.
  constexpr uint64_t kCloseMs = 500;
  const bool is_close = now.wall_ms <= median_ms + kCloseMs && median_ms <= now.wall_ms + kCloseMs;
  return is_close ? now.wall_ms : median_ms;
}

}  // namespace keel::node
