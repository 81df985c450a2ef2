#include "server/node/cluster_clock.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "base/mutant.h"

namespace keel::node {

namespace {

constexpr uint64_t kClocksCloseMs = 500;
constexpr uint64_t kConfirmedSlowMsMax = 2'000;
// Monotonic clocks drift apart by less than a millisecond in this time.
constexpr uint64_t kMsPerDriftMs = 1'000;
constexpr uint64_t kBehindLogMsMax = 300'000;

}  // namespace

ClockReport ClusterClock::ReportFor(NodeId peer) const {
  ClockReport report{.wall_ms = options_.clock->WallMs(),
                     .monotonic_ms = options_.clock->MonotonicMs(),
                     .is_confirmed = is_confirmed_};
  if (agreed_offset_ms_.has_value()) report.agreed_ms = report.monotonic_ms + *agreed_offset_ms_;
  if (const auto found = heard_.find(peer); found != heard_.end()) {
    report.echo_ms = found->second.report.monotonic_ms;
  }
  return report;
}

void ClusterClock::OnReport(NodeId peer, const ClockReport& report) {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  Heard heard{.report = report, .at_ms = now_ms};
  // If this member's clock has stopped, it cannot tell the age of reports that were sent before.
  if (report.echo_ms <= disputed_ms_) heard.report.echo_ms = 0;
  const uint64_t lead_ms = LeadOf(heard);
  if (const auto before = heard_.find(peer); before != heard_.end())
    heard.settled_lead_ms = std::min(before->second.settled_lead_ms, lead_ms);
  if (is_confirmed_ && report.is_confirmed &&
      lead_ms > heard.settled_lead_ms + kConfirmedSlowMsMax) {
    is_confirmed_ = false;
    is_disputed_ = true;
    disputed_ms_ = now_ms;
    for (auto& [other, earlier] : heard_) earlier.report.echo_ms = 0;
  }
  heard_[peer] = heard;
  const bool knows_better =
      !agreed_offset_ms_.has_value() || (report.is_confirmed && !is_confirmed_ && !is_disputed_);
  if (knows_better && report.agreed_ms != 0) {
    agreed_offset_ms_ = report.agreed_ms - now_ms;
  }
}

uint64_t ClusterClock::LeadOf(const Heard& heard) const {
  if (!agreed_offset_ms_.has_value()) return 0;
  return heard.report.agreed_ms -
         std::min(heard.report.agreed_ms, heard.at_ms + *agreed_offset_ms_);
}

ClusterClock::Bounds ClusterClock::Heard::BoundsOf(uint64_t sent_ms, uint64_t monotonic_ms) const {
  // An echo from the future belongs to an earlier start of this machine.
  const bool has_echo = report.echo_ms != 0 && report.echo_ms <= at_ms;
  return {.earliest_ms = sent_ms + (monotonic_ms - at_ms),
          .latest_ms = has_echo ? sent_ms + (monotonic_ms - report.echo_ms) : UINT64_MAX};
}

const ClusterClock::Heard* ClusterClock::FindRecent(NodeId peer, uint64_t monotonic_ms) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return nullptr;
  // Without an agreed time, an old report is better than this member's clock alone.
  const bool is_old = monotonic_ms - found->second.at_ms > options_.silence_ms_max;
  return is_old && agreed_offset_ms_.has_value() ? nullptr : &found->second;
}

std::optional<uint64_t> ClusterClock::WallMsOf(NodeId peer) const {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  const Heard* const heard = FindRecent(peer, now_ms);
  if (heard == nullptr) return std::nullopt;
  return heard->BoundsOf(heard->report.wall_ms, now_ms).earliest_ms;
}

std::optional<ClusterClock::Bounds> ClusterClock::MajorityBounds(const raft::Config& config,
                                                                 const ClockReport& own) const {
  std::vector<Bounds> clocks;
  clocks.reserve(config.members().size());
  size_t voters = 0;
  for (const raft::Member& member : config.members()) {
    if (!config.IsVoter(member.id)) continue;
    ++voters;
    if (member.id == options_.self) {
      clocks.push_back({own.wall_ms, own.wall_ms});
    } else if (const Heard* const heard = FindRecent(member.id, own.monotonic_ms)) {
      clocks.push_back(heard->BoundsOf(heard->report.wall_ms, own.monotonic_ms));
    }
  }
  const size_t majority = voters / 2 + 1;
  if (clocks.size() < majority) return std::nullopt;
  std::ranges::sort(clocks, std::greater(), &Bounds::earliest_ms);
  size_t proving = majority;
  if (!agreed_offset_ms_.has_value()) {
    // A clock far behind the log belongs to the wrong minority, so fewer others can be wrong.
    const size_t slow = std::ranges::count_if(clocks, [this](const Bounds& clock) {
      return clock.earliest_ms + kBehindLogMsMax < options_.log_time_ms;
    });
    if (slow <= voters - majority) proving -= slow;
  }
  const uint64_t earliest_ms = clocks[proving - 1].earliest_ms;
  std::ranges::sort(clocks, std::less(), &Bounds::latest_ms);
  return Bounds{earliest_ms, clocks[majority - 1].latest_ms};
}

uint64_t ClusterClock::LatestPossibleMs(const raft::Config& config, const ClockReport& own) const {
  std::vector<uint64_t> limits_ms;
  for (const raft::Member& member : config.members()) {
    if (!config.IsVoter(member.id)) continue;
    limits_ms.push_back(member.id == options_.self ? own.wall_ms : UINT64_MAX);
    if (const Heard* const heard = FindRecent(member.id, own.monotonic_ms)) {
      limits_ms.back() = heard->BoundsOf(heard->report.wall_ms, own.monotonic_ms).latest_ms;
    }
  }
  // Half of the voters include a right clock. So the time is confirmed whenever all voters reply.
  // A dispute needs a majority, or one of two voters would settle it with its own slow clock.
  std::ranges::sort(limits_ms);
  const size_t deciding = (limits_ms.size() - (is_disputed_ ? 0 : 1)) / 2;
  uint64_t latest_ms = limits_ms.empty() ? UINT64_MAX : limits_ms[deciding];
  for (const auto& [peer, heard] : heard_) {
    if (!heard.report.is_confirmed || is_disputed_) continue;
    latest_ms =
        std::min(latest_ms, heard.BoundsOf(heard.report.agreed_ms, own.monotonic_ms).latest_ms);
  }
  return latest_ms;
}

ClusterClock::Now ClusterClock::Read(const raft::Config& config, NodeId leader) {
  const ClockReport own = ReportFor(options_.self);
  const Now by_own_clock{.cluster_ms = own.wall_ms, .monotonic_ms = own.monotonic_ms};
  const Heard* const from_leader = FindRecent(leader, own.monotonic_ms);
  const bool follows_leader = from_leader != nullptr && from_leader->report.agreed_ms != 0 &&
                              (from_leader->report.is_confirmed || !is_confirmed_);
  const std::optional<Bounds> bounds =
      follows_leader ? from_leader->BoundsOf(from_leader->report.agreed_ms, own.monotonic_ms)
                     : MajorityBounds(config, own);
  if (KEEL_MUTANT(kOwnClockAfterPause) && !bounds.has_value()) return by_own_clock;
  // Such a member stamps no entries, because a leader has heard the voters that elected it.
  if (!bounds.has_value() && !agreed_offset_ms_.has_value()) return by_own_clock;

  uint64_t agreed_ms = agreed_offset_ms_.has_value() ? own.agreed_ms : options_.log_time_ms;
  const uint64_t drift_ms = own.monotonic_ms / kMsPerDriftMs - read_ms_ / kMsPerDriftMs;
  read_ms_ = own.monotonic_ms;
  if (bounds.has_value()) {
    uint64_t latest_ms = bounds->latest_ms;
    // Short suspensions of the leader must add up to a dispute. So a follower whose wall clock
    // disagrees follows a small step back only as fast as monotonic clocks may drift apart.
    if (follows_leader && is_confirmed_ && latest_ms >= agreed_ms - kConfirmedSlowMsMax)
      latest_ms = std::max(latest_ms, std::min(own.wall_ms, agreed_ms - drift_ms));
    agreed_ms = std::min(std::max(agreed_ms, bounds->earliest_ms), latest_ms);
  }
  agreed_offset_ms_ = agreed_ms - own.monotonic_ms;
  if (follows_leader && from_leader->report.is_confirmed) is_disputed_ = false;
  if (!is_confirmed_)
    is_confirmed_ = LatestPossibleMs(config, own) <= agreed_ms + kConfirmedSlowMsMax;
  if (is_confirmed_ && std::exchange(is_disputed_, false)) {
    // A smaller lead may be this member's own error, which later suspensions would add to.
    for (auto& [peer, heard] : heard_)
      heard.settled_lead_ms = LeadOf(heard) > kConfirmedSlowMsMax ? LeadOf(heard) : 0;
  }
  if (KEEL_MUTANT(kLeaderClockAlone)) return by_own_clock;
  // The agreed time may be slow by the delay of a message, so a write could be stamped before it
  // was sent. That is why this member's own clock is used while it is close.
  const uint64_t distance_ms = std::max(agreed_ms, own.wall_ms) - std::min(agreed_ms, own.wall_ms);
  return distance_ms <= kClocksCloseMs ? by_own_clock : Now{agreed_ms, own.monotonic_ms};
}

}  // namespace keel::node
