#include <algorithm>
#include <map>

#include "jepsen/checker/workloads/fault_periods.h"
#include "jepsen/checker/workloads/judges.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;
// After a partition, TCP may wait this long before it sends the renewals again.
constexpr int64_t kRetransmissionNs = 7 * kNsPerSecond;

// Returns whether each node was sent a renewal at least every `interval_ns` during the period.
bool IsRenewedOnTime(const std::vector<const Operation*>& renewals, Period period,
                     int64_t interval_ns) {
  std::map<int64_t, int64_t> last_ns;  // by node
  for (const Operation* renewal : renewals) {
    int64_t& last = last_ns.try_emplace(renewal->input.integer, period.begin_ns).first->second;
    const int64_t called_ns = *renewal->call_time_ns;
    if (called_ns > last && called_ns <= last + interval_ns) last = called_ns;
  }
  return std::ranges::all_of(
      last_ns, [&](const auto& node) { return node.second + interval_ns >= period.end_ns; });
}

// `renewals` are in the order of their calls.
Judgement JudgeLease(const std::vector<const Operation*>& renewals,
                     const FaultPeriods& fault_periods) {
  const Operation* confirmed = nullptr;
  const Operation* refused = nullptr;
  for (const Operation* renewal : renewals) {
    if (renewal->outcome != Outcome::kOk) continue;
    if (renewal->output.integer > 0) {
      confirmed = renewal;
    } else if (refused == nullptr || renewal->answered < refused->answered) {
      refused = renewal;
    }
  }
  if (confirmed == nullptr || refused == nullptr) return {};
  // The lease ended at some time in this period.
  const Period period{.begin_ns = *confirmed->call_time_ns, .end_ns = *refused->answer_time_ns};
  const int64_t ttl_ns = confirmed->output.integer * kNsPerSecond;
  if (fault_periods.Overlap(period) || !IsRenewedOnTime(renewals, period, ttl_ns / 2)) return {};
  return Wrong("lost-lease", "the lease ended although its holder renewed it on time at every node",
               {confirmed, refused});
}

}  // namespace

Result<Report> JudgeRenewals(const PairedHistory& history, std::span<const Event> faults) {
  std::map<int64_t, std::vector<const Operation*>> leases;
  for (const Operation& renewal : history.operations) {
    const bool has_times =
        renewal.call_time_ns && (renewal.outcome != Outcome::kOk || renewal.answer_time_ns);
    if (!renewal.key || !has_times) return BadOperation(renewal, "a renewal needs :key and :time");
    leases[renewal.key->integer].push_back(&renewal);
  }
  // These faults may keep renewals from a leader.
  FaultPeriods fault_periods;
  fault_periods.Add(faults, "pause", 0);
  fault_periods.Add(faults, "partition-clients", kRetransmissionNs);
  Report report{.model = "renewal",
                .operation_count = history.operations.size(),
                .part_count = leases.size()};
  for (const auto& [lease, renewals] : leases) {
    Judgement judgement = JudgeLease(renewals, fault_periods);
    if (judgement.verdict == Verdict::kLinearizable) continue;
    judgement.key = Value::Integer(lease);
    report.verdict = Verdict::kNotLinearizable;
    report.judgements.push_back(std::move(judgement));
  }
  return report;
}

}  // namespace keel::jepsen
