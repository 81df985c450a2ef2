#include "server/storage/auto_compaction.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/index/revision_times.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kAutoAgeMsMin = 3'600'000;
// The history may be older than its limit by one period.
constexpr uint64_t kPeriodsPerRetention = 10;
constexpr uint64_t kShortestPeriodMs = 100;     // a new setting or term is noticed this soon
constexpr uint64_t kLongestPeriodMs = 300'000;  // as etcd's period for revisions

HistoryRetention RetentionIn(const kv::ReadView& view, const HistoryRetention& flags) {
  const kv::SettingValue* const setting = view.settings().Find(kv::Setting::kCompactionRetention);
  if (setting == nullptr) return flags;
  if (setting->text == "auto") return {.mode = CompactionMode::kAuto};
  if (!setting->counts_revisions) return {.age_ms = setting->number};
  return {.mode = CompactionMode::kRevision, .revisions = setting->number};
}

// Returns the revision before the first run that must stay. Revisions without a record come from
// etcd or from a jump, and count as old.
template <class MustStay>
Result<Revision> FindLastDropped(const kv::ReadView& view, kv::EngineIterator* iterator,
                                 const MustStay& must_stay) {
  Revision last = view.revision();
  Revision earlier = view.compacted();
  for (Revision later = last.Next(); later - earlier > 1;) {
    const Revision middle = earlier + (later - earlier) / 2;
    KEEL_ASSIGN_OR_RETURN(const auto run, kv::RevisionTimes::FindRun(iterator, middle));
    if (run.has_value() && !must_stay(*run)) {
      earlier = middle;
      continue;
    }
    later = middle;
    if (run.has_value()) last = run->first.Prev();
  }
  return last;
}

}  // namespace

uint64_t HistoryRetention::PeriodMs() const {
  if (mode == CompactionMode::kAuto) return kLongestPeriodMs;
  if (mode == CompactionMode::kRevision) return revisions == 0 ? 0 : kLongestPeriodMs;
  if (age_ms == 0) return 0;
  return std::clamp(age_ms / kPeriodsPerRetention, kShortestPeriodMs, kLongestPeriodMs);
}

Result<CompactionPlan> PlanCompaction(const HistoryRetention& retention, const kv::ReadView& view,
                                      uint64_t elapsed_ms) {
  CompactionPlan plan;
  if (retention.mode == CompactionMode::kRevision) {
    if (view.revision() - view.compacted() > retention.revisions)
      plan.target = Revision(view.revision().value() - retention.revisions);
    return plan;
  }
  // Revision 1 has no changes.
  if (view.revision() <= std::max(view.compacted(), Revision(1))) return plan;
  const auto iterator = view.Iterate(/*fill_cache=*/false);
  uint64_t age_ms = retention.age_ms;
  uint64_t middle_bytes = UINT64_MAX;
  if (retention.mode == CompactionMode::kAuto) {
    KEEL_ASSIGN_OR_RETURN(const auto oldest,
                          kv::RevisionTimes::FindRun(iterator.get(), view.compacted().Next()));
    const uint64_t size_bytes = oldest ? view.changed_bytes() - oldest->changed_bytes : 0;
    if (size_bytes < retention.size_bytes) return plan;
    age_ms = kAutoAgeMsMin;
    middle_bytes = view.changed_bytes() - size_bytes / 2;
  }
  plan.awaits_age = true;
  if (elapsed_ms < age_ms) return plan;
  const auto must_stay = [&](const kv::RevisionRun& run) {
    return run.origin.elapsed_ms > elapsed_ms - age_ms || run.changed_bytes >= middle_bytes;
  };
  KEEL_ASSIGN_OR_RETURN(const Revision last, FindLastDropped(view, iterator.get(), must_stay));
  if (last > view.compacted()) plan.target = last;
  return plan;
}

void AutoCompaction::Start() {
  planned_ms_ = environment_.clock->MonotonicMs();
  environment_.executor->Post([this] { Poll(); });
}

void AutoCompaction::Poll() {
  CompactIfDue();
  environment_.executor->PostAfter(kShortestPeriodMs * 1000, [this] { Poll(); });
}

void AutoCompaction::CompactIfDue() {
  const std::shared_ptr<const kv::ReadView> view = environment_.node->view();
  const HistoryRetention retention = RetentionIn(*view, flags_);
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (std::exchange(term_, view->applied_term()) != view->applied_term()) term_began_ms_ = now_ms;
  uint64_t period_ms = retention.PeriodMs();
  if (period_ms == 0) return;
  // The periods of a new term double from nothing, so the history ages even if all terms are short.
  if (retention.mode != CompactionMode::kRevision)
    period_ms = std::min(period_ms, planned_ms_ - std::min(planned_ms_, term_began_ms_));
  if (now_ms < planned_ms_ + period_ms) return;
  planned_ms_ = now_ms;
  Compact(retention, *view, period_ms);
}

void AutoCompaction::Compact(const HistoryRetention& retention, const kv::ReadView& view,
                             uint64_t period_ms) {
  // A new leader knows the settings only when it has applied an entry of its own term.
  const Term term = view.applied_term();
  const node::NodeStatus status = environment_.node->status();
  if (status.role != raft::Role::kLeader || status.term != term) return;
  // This member has stamped the commands of the term, so it knows the time since the last one.
  const kv::LogClock& clock = view.clock();
  const bool is_measured = clock.term == term && planned_ms_ >= clock.monotonic_ms;
  const uint64_t idle_ms = is_measured ? planned_ms_ - clock.monotonic_ms : 0;
  const Result<CompactionPlan> plan = PlanCompaction(retention, view, clock.elapsed_ms + idle_ms);
  const auto propose = [&](kv::Operation operation, bool is_essential) {
    environment_.node->Propose(
        {.command = Payload::Of(kv::EncodeClusterCommand(std::move(operation))),
         .essential = is_essential,
         .leader_term = term,
         .done = [](const node::ProposalOutcome&) {}});
  };
  if (!plan.ok()) {
    KEEL_LOG(kWarning, "auto_compaction_failed").Text("reason", plan.status().message());
  } else if (!plan->target.IsNone()) {
    KEEL_LOG(kInfo, "auto_compaction").Number("revision", plan->target.value());
    propose(kv::CompactOp{plan->target}, /*is_essential=*/true);
  } else if (plan->awaits_age && (!is_measured || idle_ms >= period_ms / 2)) {
    // Only commands store the elapsed time, so a restart would forget how long the cluster was
    // idle. This one has no other effect.
    propose(kv::LeaseCheckpointOp(), /*is_essential=*/false);
  }
}

}  // namespace keel::server
