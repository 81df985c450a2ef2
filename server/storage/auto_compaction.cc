#include "server/storage/auto_compaction.h"

#include <algorithm>

#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kRevisionPeriodMs = 300'000;  // as etcd
constexpr uint64_t kAutoRetentionMs = 3'600'000;
// Number of samples within the retention time. Compaction may keep up to one sample interval more
// history than the retention requires.
constexpr uint64_t kSamplesPerRetention = 10;
constexpr uint64_t kLongestPeriodMs = 300'000;
constexpr uint64_t kRetentionPollMs = 1'000;  // a changed setting is noticed this soon

}  // namespace

uint64_t CompactionPlan::PeriodMs() const {
  if (options_.mode == CompactionMode::kRevision) {
    return options_.retention_revisions == 0 ? 0 : kRevisionPeriodMs;
  }
  if (options_.retention_ms == 0) return 0;
  return std::clamp<uint64_t>(options_.retention_ms / kSamplesPerRetention, 1, kLongestPeriodMs);
}

std::optional<Revision> CompactionPlan::Next(const Now& now) {
  Revision target;
  if (options_.mode == CompactionMode::kRevision) {
    if (now.revision.value() > options_.retention_revisions) {
      target = Revision(now.revision.value() - options_.retention_revisions);
    }
  } else {
    samples_.push_back({now.monotonic_ms, now.revision});
    while (!samples_.empty() &&
           samples_.front().at_ms + options_.retention_ms <= now.monotonic_ms) {
      target = samples_.front().revision;
      samples_.pop_front();
    }
  }
  // The newest revision always stays.
  if (target <= now.compacted || target.IsNone()) return std::nullopt;
  return target;
}

void AutoCompaction::Poll() {
  const std::shared_ptr<const kv::ReadView> view = environment_.node->view();
  const kv::SettingValue* const setting = view->settings().Find(kv::Setting::kCompactionRetention);
  const bool is_auto = setting ? setting->text == "auto" : flags_.mode == CompactionMode::kAuto;
  if (is_auto) {
    plan_.SetOptions({.retention_ms = kAutoRetentionMs});
  } else if (setting == nullptr) {
    plan_.SetOptions(flags_);
  } else if (setting->counts_revisions) {
    plan_.SetOptions({.mode = CompactionMode::kRevision, .retention_revisions = setting->number});
  } else {
    plan_.SetOptions({.retention_ms = setting->number});
  }
  uint64_t pause_ms = kRetentionPollMs;
  if (const uint64_t period_ms = plan_.PeriodMs(); period_ms != 0) {
    const uint64_t now_ms = environment_.clock->MonotonicMs();
    if (now_ms >= planned_ms_ + period_ms) {
      planned_ms_ = now_ms;
      Compact(*view, is_auto);
    }
    pause_ms = std::min(pause_ms, planned_ms_ + period_ms - now_ms);
  }
  environment_.executor->PostAfter(pause_ms * 1000, [this] { Poll(); });
}

void AutoCompaction::Compact(const kv::ReadView& view, bool only_if_large) {
  const std::optional<Revision> target =
      plan_.Next({.monotonic_ms = environment_.clock->MonotonicMs(),
                  .revision = view.revision(),
                  .compacted = view.compacted()});
  node::Node* const node = environment_.node;
  if (!target.has_value() || node->status().role != raft::Role::kLeader) return;
  // A new leader knows the settings only when it has applied an entry of its own term.
  node->RunOnApply([=, term = view.applied_term()](const node::StateMachine& machine) {
    const uint64_t large_bytes = machine.store().state().live_bytes + kv::kAutoHistoryBytes;
    if (only_if_large && machine.SizeBytes() < large_bytes) return;
    KEEL_LOG(kInfo, "auto_compaction").Number("revision", target->value());
    node->Propose({.command = Payload::Of(kv::EncodeClusterCommand(kv::CompactOp{*target})),
                   .essential = true,
                   .leader_term = term,
                   .done = [](const node::ProposalOutcome&) {}});
  });
}

}  // namespace keel::server
