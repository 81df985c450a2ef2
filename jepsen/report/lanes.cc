#include "jepsen/report/lanes.h"

#include <algorithm>
#include <array>

namespace keel::jepsen {
namespace {

bool IsRunning(const MemberSample& member) {
  return member.state != MemberState::kFrozen && member.state != MemberState::kDown;
}

bool ReachesMajority(const std::vector<MemberSample>& members, size_t member) {
  size_t reached = 0;
  for (size_t i = 0; i < members.size(); i++) {
    if (IsRunning(members[i]) && std::ranges::count(members[member].cut_from, i) == 0) reached++;
  }
  return IsRunning(members[member]) && reached > members.size() / 2;
}

}  // namespace

std::string_view ToString(MemberState state) {
  constexpr std::array kNames = {"leader", "follower", "no leader", "no reply", "frozen", "down"};
  return kNames[static_cast<size_t>(state)];
}

bool ClusterSample::HasMajority() const {
  for (size_t i = 0; i < members.size(); i++) {
    if (ReachesMajority(members, i)) return true;
  }
  return false;
}

bool ClusterSample::IsCutOff(size_t member) const {
  return IsRunning(members[member]) && !members[member].cut_from.empty() &&
         !ReachesMajority(members, member);
}

uint64_t ClusterSample::LeaderTerm() const {
  uint64_t term = 0;
  for (const MemberSample& member : members) {
    if (member.state == MemberState::kLeader || member.state == MemberState::kFollower) {
      term = std::max(term, member.term);
    }
  }
  return term;
}

std::span<const ClusterSample> MemberHistory::Between(int64_t begin_ns, int64_t end_ns) const {
  auto first = std::ranges::upper_bound(samples, begin_ns, {}, &ClusterSample::time_ns);
  if (first != samples.begin()) --first;
  return {first, std::ranges::upper_bound(samples, end_ns, {}, &ClusterSample::time_ns)};
}

std::optional<size_t> MemberHistory::LeaderOf(uint64_t term) const {
  for (const ClusterSample& sample : samples) {
    for (size_t i = 0; i < sample.members.size(); i++) {
      const MemberSample& member = sample.members[i];
      if (member.state == MemberState::kLeader && member.term == term) return i;
    }
  }
  return std::nullopt;
}

size_t MemberHistory::CountLeaderChanges() const {
  size_t count = 0;
  uint64_t term = 0;
  for (const ClusterSample& sample : samples) {
    if (term != 0 && sample.LeaderTerm() > term) count++;
    term = std::max(term, sample.LeaderTerm());
  }
  return count;
}

std::vector<Phase> MakeLane(const MemberHistory& history, size_t member, int64_t end_ns) {
  std::vector<Phase> lane;
  for (const ClusterSample& sample : history.samples) {
    if (sample.time_ns >= end_ns) break;
    Phase phase{.begin_ns = lane.empty() ? sample.time_ns : lane.back().begin_ns,
                .end_ns = end_ns,
                .state = sample.members[member].state,
                .term = sample.members[member].term,
                .is_cut_off = sample.IsCutOff(member)};
    if (!lane.empty() && lane.back() == phase) continue;
    if (!lane.empty()) lane.back().end_ns = phase.begin_ns = sample.time_ns;
    lane.push_back(phase);
  }
  return lane;
}

}  // namespace keel::jepsen
