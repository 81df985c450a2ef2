#include "jepsen/report/outages.h"

#include <algorithm>
#include <cstdlib>
#include <limits>

#include "base/text.h"
#include "jepsen/report/html.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kOutageNsMin = 100 * kMillisecondNs;
// An outage is also at least so many times as long as the mean time between two writes.
constexpr int64_t kMissedWritesMin = 10;
// The samples of the members lag behind the replies to the clients by up to this time.
constexpr int64_t kSampleLagNs = 50 * kMillisecondNs;
// A cluster may still suffer from a fault for this long after its end.
constexpr int64_t kAftermathNs = 1000 * kMillisecondNs;
constexpr int64_t kNoLimitNs = std::numeric_limits<int64_t>::max();

// Returns the times of the replies until `end_ns`, in order.
std::vector<int64_t> AcknowledgedWrites(std::span<const TimedCall> calls, int64_t end_ns) {
  std::vector<int64_t> times_ns;
  for (const TimedCall& call : calls) {
    const bool counts = call.kind == CallKind::kWrite && call.is_ok && call.ended_ns <= end_ns;
    if (counts) times_ns.push_back(call.ended_ns);
  }
  std::sort(times_ns.begin(), times_ns.end());
  return times_ns;
}

// Returns what kept a member from its work, or an empty string. A process that is frozen or down
// does not reply either, so that comes last.
std::string TroubleOf(std::span<const ClusterSample> samples, size_t member) {
  std::string trouble;
  for (const ClusterSample& sample : samples) {
    const MemberState state = sample.members[member].state;
    if (state == MemberState::kDown) return "was down";
    if (state == MemberState::kFrozen) return "was frozen";
    if (sample.IsCutOff(member)) return "was cut off from the majority";
    if (state == MemberState::kNoReply) trouble = "did not reply";
    if (sample.members[member].is_cut_from_clients) trouble = "was cut off from the clients";
  }
  return trouble;
}

// Writes can stop although the leader is well, for example while all clients wait for a follower.
std::string DescribeFollowers(const MemberHistory& members, std::span<const ClusterSample> during) {
  std::vector<std::string> parts;
  for (size_t i = 0; i < members.names.size(); i++) {
    const std::string trouble = TroubleOf(during, i);
    if (!trouble.empty()) parts.push_back(members.names[i] + " " + trouble);
  }
  return "stayed in place, but writes were slow or refused" +
         (parts.empty() ? "" : " while " + Join(parts, " and "));
}

int64_t TimeWithoutMajorityNs(std::span<const ClusterSample> samples, const Outage& outage) {
  int64_t total_ns = 0;
  for (size_t i = 0; i < samples.size(); i++) {
    if (samples[i].HasMajority()) continue;
    const int64_t end_ns = i + 1 < samples.size() ? samples[i + 1].time_ns : outage.end_ns;
    total_ns += end_ns - std::max(samples[i].time_ns, outage.begin_ns);
  }
  return total_ns;
}

// A term with a leader, and the time at which it was first seen.
struct SeenTerm {
  uint64_t term = 0;
  int64_t time_ns = 0;
};

SeenTerm HighestTerm(std::span<const ClusterSample> samples) {
  SeenTerm highest;
  for (const ClusterSample& sample : samples) {
    if (sample.LeaderTerm() > highest.term) highest = {sample.LeaderTerm(), sample.time_ns};
  }
  return highest;
}

std::string DescribeElection(const MemberHistory& members, uint64_t old_term, SeenTerm elected,
                             const Outage& outage) {
  const std::optional<size_t> leader = members.LeaderOf(elected.term);
  const int64_t time_ns = std::min(elected.time_ns, outage.end_ns);
  std::string text = (leader ? members.names[*leader] : "Another member") + " was elected after " +
                     FormatLength(time_ns - outage.begin_ns) + " (term " +
                     std::to_string(elected.term) + ")";
  // Each election has its own term.
  if (old_term != 0 && elected.term > old_term + 1) {
    text += ", in the last of " + FormatCount(elected.term - old_term, "election");
  }
  if (outage.has_ended && outage.end_ns - time_ns >= kOutageNsMin) {
    text += ", and the first write succeeded " + FormatLength(outage.end_ns - time_ns) + " later";
  }
  return text + ".";
}

std::vector<std::string> DescribeMembers(const MemberHistory& members, const Outage& outage) {
  const auto during = members.Between(outage.begin_ns, outage.end_ns);
  if (during.empty()) return {};
  const uint64_t old_term = HighestTerm(members.Between(0, outage.begin_ns)).term;
  const SeenTerm last = HighestTerm(members.Between(outage.begin_ns, outage.end_ns + kSampleLagNs));
  const bool is_replaced = last.term > old_term;
  const std::optional<size_t> leader = members.LeaderOf(old_term);
  const int64_t no_majority_ns = TimeWithoutMajorityNs(during, outage);

  std::string trouble;
  if (leader) {
    // Once the old leader is replaced, its state no longer matters.
    const int64_t until_ns = is_replaced ? std::min(last.time_ns, outage.end_ns) : outage.end_ns;
    trouble = TroubleOf(members.Between(outage.begin_ns, until_ns), *leader);
  }
  if (trouble.empty() && no_majority_ns == 0) {
    const bool is_lost = is_replaced || during.back().LeaderTerm() == 0;
    trouble = is_lost ? "lost its leadership" : DescribeFollowers(members, during);
  }
  std::vector<std::string> sentences;
  if (!trouble.empty() && old_term != 0) {
    sentences.push_back("The leader " + (leader ? members.names[*leader] + " " : "") + trouble +
                        ".");
  }
  if (no_majority_ns > 0) {
    sentences.push_back("For " + FormatLength(no_majority_ns) +
                        ", no majority was running and connected.");
  }
  if (is_replaced) sentences.push_back(DescribeElection(members, old_term, last, outage));
  return sentences;
}

// A member may exit when its disk refuses writes or syncs, although no fault has killed it.
void DescribeExits(const MemberHistory& members, const Outage& outage,
                   std::vector<std::string>* sentences) {
  const auto samples = members.Between(outage.begin_ns - kOutageNsMin, outage.end_ns);
  for (const FaultSpan& fault : outage.faults) {
    if (fault.kind != "disk-full" && fault.kind != "sync-error") continue;
    const auto name = std::ranges::find(members.names, fault.detail);
    if (name == members.names.end()) continue;
    const auto is_down = [&](size_t at) {
      return samples[at].members[name - members.names.begin()].state == MemberState::kDown;
    };
    for (size_t at = 1; at < samples.size() && samples[at].time_ns <= fault.end_ns; at++) {
      if (samples[at].time_ns < fault.begin_ns || !is_down(at) || is_down(at - 1)) continue;
      sentences->push_back(*name + " exited under " + fault.kind + ".");
      break;
    }
  }
}

}  // namespace

int64_t ShortestOutageNs(std::span<const TimedCall> calls) {
  const std::vector<int64_t> times_ns = AcknowledgedWrites(calls, kNoLimitNs);
  // The second pass leaves out the outages that the first one finds, as they distort the mean.
  int64_t limit_ns = kNoLimitNs;
  for (int pass = 0; pass < 2; pass++) {
    int64_t total_ns = 0;
    int64_t count = 0;
    for (size_t i = 1; i < times_ns.size(); i++) {
      if (times_ns[i] - times_ns[i - 1] >= limit_ns) continue;
      total_ns += times_ns[i] - times_ns[i - 1];
      count++;
    }
    limit_ns =
        std::max(kOutageNsMin, count > kMissedWritesMin ? total_ns / count * kMissedWritesMin : 0);
  }
  return limit_ns;
}

std::vector<Outage> FindOutages(std::span<const TimedCall> calls, int64_t end_ns) {
  const std::vector<int64_t> acknowledged_ns = AcknowledgedWrites(calls, end_ns);
  int64_t last_write_ns = -1;  // the last moment at which a write was under way
  for (const TimedCall& call : calls) {
    if (call.kind != CallKind::kWrite || call.called_ns > end_ns) continue;
    last_write_ns = std::max(last_write_ns, std::min(call.ended_ns, end_ns));
  }
  const int64_t length_ns_min = ShortestOutageNs(calls);
  std::vector<Outage> outages;
  auto waiting = calls.begin();
  int64_t previous_ns = -1;
  for (size_t i = 0; i <= acknowledged_ns.size(); i++) {
    // Time in which no client waits is no outage, so a gap begins with its first open call.
    while (waiting != calls.end() && waiting->ended_ns <= previous_ns) ++waiting;
    if (waiting == calls.end()) break;
    const bool has_ended = i < acknowledged_ns.size();
    const Outage gap{.begin_ns = std::max(previous_ns, waiting->called_ns),
                     .end_ns = has_ended ? acknowledged_ns[i] : last_write_ns,
                     .has_ended = has_ended};
    if (gap.length_ns() >= length_ns_min) outages.push_back(gap);
    previous_ns = gap.end_ns;
  }
  return outages;
}

void ExplainOutage(const MemberHistory& members, std::span<const FaultSpan> faults,
                   Outage* outage) {
  bool has_new_fault = false;
  for (const FaultSpan& fault : faults) {
    if (fault.begin_ns >= outage->end_ns || fault.end_ns <= outage->begin_ns) continue;
    outage->faults.push_back(fault);
    has_new_fault |= std::abs(fault.begin_ns - outage->begin_ns) < kOutageNsMin;
  }
  // Unless a fault began with the outage, the end of one may have caused it.
  for (const FaultSpan& fault : faults) {
    const int64_t ago_ns = outage->begin_ns - fault.end_ns;
    if (!has_new_fault && ago_ns >= 0 && ago_ns < kAftermathNs) outage->faults.push_back(fault);
  }
  const auto distance = [outage](const FaultSpan& fault) {
    return std::pair(fault.end_ns <= outage->begin_ns, std::abs(fault.begin_ns - outage->begin_ns));
  };
  std::stable_sort(
      outage->faults.begin(), outage->faults.end(),
      [&](const FaultSpan& a, const FaultSpan& b) { return distance(a) < distance(b); });
  std::vector<std::string> sentences = DescribeMembers(members, *outage);
  DescribeExits(members, *outage, &sentences);
  int64_t paused_ns = 0;
  for (const auto& [begin_ns, end_ns] : members.pauses) {
    paused_ns += std::max<int64_t>(
        0, std::min(end_ns, outage->end_ns) - std::max(begin_ns, outage->begin_ns));
  }
  if (paused_ns > outage->length_ns() / 4) {
    sentences.push_back("The machine was so busy that the clients did not run for " +
                        FormatLength(paused_ns) + ".");
  } else if (outage->faults.empty()) {
    sentences.emplace_back("No fault was active; the machine or its disk may have been busy.");
  } else if (sentences.empty()) {
    sentences.push_back("The nearest fault was " + outage->faults.front().kind + ".");
  }
  if (!outage->has_ended) sentences.emplace_back("No write succeeded after this.");
  outage->cause = Join(sentences, " ");
}

}  // namespace keel::jepsen
