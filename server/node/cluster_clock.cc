#include "server/node/cluster_clock.h"

#include <algorithm>
#include <vector>

namespace keel::node {

namespace {

constexpr uint64_t kClocksCloseMs = 500;
constexpr uint64_t kOwnClockTrustedMs = 10'000;
// The two clocks of a member are not read at exactly the same moment.
constexpr uint64_t kClockJumpMsMin = 100;

uint64_t DistanceMs(uint64_t one_ms, uint64_t other_ms) {
  return std::max(one_ms, other_ms) - std::min(one_ms, other_ms);
}

}  // namespace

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

void ClusterClock::CheckOwnClock(const raft::Config& config, const Now& now) {
  size_t voters = 1;
  size_t agreeing = 1;
  for (const raft::Member& member : config.members()) {
    if (member.id == options_.self || !config.IsVoter(member.id)) continue;
    ++voters;
    const std::optional<uint64_t> wall_ms = WallMsOf(member.id, now.monotonic_ms);
    if (wall_ms.has_value() && DistanceMs(*wall_ms, now.wall_ms) <= kClocksCloseMs) ++agreeing;
  }
  // A clock that is alone has proved nothing to the voters that may join it.
  if (agreeing > 1 && agreeing > voters / 2) agreed_ = now;
}

bool ClusterClock::IsOwnClockTrusted(const Now& now) const {
  if (!agreed_.has_value()) return false;
  const uint64_t age_ms = now.monotonic_ms - agreed_->monotonic_ms;
  return age_ms <= kOwnClockTrustedMs &&
         DistanceMs(now.wall_ms, agreed_->wall_ms + age_ms) < kClockJumpMsMin;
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
  if (DistanceMs(now.wall_ms, median_ms) <= kClocksCloseMs) return now.wall_ms;
  return IsOwnClockTrusted(now) ? std::max(now.wall_ms, median_ms) : median_ms;
}

}  // namespace keel::node
