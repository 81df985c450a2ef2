// The states of the members over time, and the lanes of the timeline that show them. These are
// plain values and pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace keel::jepsen {

enum class MemberState : uint8_t { kLeader, kFollower, kNoLeader, kNoReply, kFrozen, kDown };
[[nodiscard]] std::string_view ToString(MemberState state);

struct MemberSample {
  MemberState state = MemberState::kNoReply;
  uint64_t term = 0;             // 0 if the member does not reply
  std::vector<size_t> cut_from;  // the members to or from which its link is cut
  bool is_cut_from_clients = false;

  friend bool operator==(const MemberSample&, const MemberSample&) = default;
};

// The state of all members. It holds until the next sample.
struct ClusterSample {
  int64_t time_ns = 0;
  std::vector<MemberSample> members;

  // Returns whether some running member can exchange messages with a majority of running members.
  [[nodiscard]] bool HasMajority() const;
  // Returns whether the member runs, but cut links keep it from such a majority.
  [[nodiscard]] bool IsCutOff(size_t member) const;
  // Returns the highest term in which a member knows a leader, or 0. A leader that is cut off may
  // still report an older term.
  [[nodiscard]] uint64_t LeaderTerm() const;
};

struct MemberHistory {
  std::vector<std::string> names;
  std::vector<ClusterSample> samples;  // in order of time
  // the begin and the end of each time in which the sampling thread, which also runs the clients,
  // stood still
  std::vector<std::pair<int64_t, int64_t>> pauses;

  // Returns the samples that hold at some time from `begin_ns` to `end_ns`.
  [[nodiscard]] std::span<const ClusterSample> Between(int64_t begin_ns, int64_t end_ns) const;
  // Returns nothing if no member was seen to lead in this term.
  [[nodiscard]] std::optional<size_t> LeaderOf(uint64_t term) const;
  // Counts how often a leader of a higher term followed another one.
  [[nodiscard]] size_t CountLeaderChanges() const;
};

struct Phase {
  int64_t begin_ns = 0;
  int64_t end_ns = 0;
  MemberState state = MemberState::kNoReply;
  uint64_t term = 0;
  bool is_cut_off = false;

  friend bool operator==(const Phase&, const Phase&) = default;
};

// Returns the phases of one member until `end_ns`, without gaps. Neighbours always differ.
[[nodiscard]] std::vector<Phase> MakeLane(const MemberHistory& history, size_t member,
                                          int64_t end_ns);

}  // namespace keel::jepsen
