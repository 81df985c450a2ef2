#include <map>
#include <optional>
#include <string>
#include <utility>

#include "jepsen/checker/workloads/fault_periods.h"
#include "jepsen/checker/workloads/judges.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kMillisecondNs = 1'000'000;
constexpr int64_t kEarlyMsMax = 1'000;
// A leader remembers the other clocks for three election timeouts.
constexpr int64_t kClocksRememberedNs = 3'000 * kMillisecondNs;

// Follows one key through the calls of its client, which come one after the other.
class ExpiringKeyJudge {
 public:
  explicit ExpiringKeyJudge(const FaultPeriods* wrong_clocks) : wrong_clocks_(wrong_clocks) {}

  std::optional<Judgement> Add(const Operation& operation) {
    if (operation.outcome != Outcome::kOk) {
      if (operation.outcome == Outcome::kUnknown && operation.f != "check") unknown_ = &operation;
      return std::nullopt;
    }
    if (operation.output.IsKeyword("gone")) return CheckGone(operation);
    if (operation.f == "check") return CheckDeadline(operation);
    if (operation.f != "update") {
      written_ = &operation;
      checked_ = nullptr;
    }
    return std::nullopt;
  }

  // `remaining` is the key's entry in the last read, or null if it has none.
  std::optional<Judgement> Finish(const Operation& read, const Value* remaining) {
    if (remaining == nullptr) return unknown_ == nullptr ? CheckGone(read) : std::nullopt;
    if (unknown_ == nullptr && (written_ == nullptr || gone_ != nullptr)) {
      return Wrong("unexpected-key", "the key was gone or never written", {written_, gone_, &read});
    }
    if (remaining->IsNil()) {
      if (IsOverwrite(written_) || IsOverwrite(unknown_)) return std::nullopt;
      return Wrong("lost-deadline", "the key has no deadline", {written_, unknown_, &read});
    }
    if (IsOverwrite(written_)) {
      return Wrong("kept-deadline", "a plain put has left the deadline", {written_, &read});
    }
    // A write with an unknown outcome may have come just now, and fast clocks give late deadlines.
    const bool may_be_new =
        unknown_ != nullptr || wrong_clocks_->Overlap({.begin_ns = *written_->call_time_ns,
                                                       .end_ns = *written_->answer_time_ns});
    if (remaining->integer > 0 && may_be_new) return std::nullopt;
    return Wrong("never-expired",
                 "the key still exists after the faults, with a remaining time of " +
                     std::to_string(remaining->integer) + " ms",
                 {written_, unknown_, &read});
  }

 private:
  static bool IsOverwrite(const Operation* write) {
    return write != nullptr && write->f == "overwrite";
  }

  std::optional<Judgement> CheckGone(const Operation& witness) {
    if (written_ == nullptr || gone_ != nullptr) return std::nullopt;
    gone_ = &witness;
    if (IsOverwrite(written_)) {
      return Wrong("lost-key", "a key without a deadline is gone", {written_, &witness});
    }
    // The key has lived at most for this period.
    const Period life{.begin_ns = *written_->call_time_ns, .end_ns = *witness.answer_time_ns};
    const int64_t early_ms =
        written_->input.integer - (life.end_ns - life.begin_ns) / kMillisecondNs;
    if (early_ms <= kEarlyMsMax || wrong_clocks_->Overlap(life)) return std::nullopt;
    return Wrong("early-expiry", "the key was gone " + std::to_string(early_ms) + " ms too early",
                 {written_, &witness});
  }

  std::optional<Judgement> CheckDeadline(const Operation& check) {
    if (check.output.integer == 0) {
      return Wrong("lost-deadline", "the key has no deadline", {written_, &check});
    }
    const Operation* before = std::exchange(checked_, &check);
    if (before == nullptr || before->output.integer == check.output.integer) return std::nullopt;
    return Wrong("moved-deadline", "the deadline has changed without a renewal", {before, &check});
  }

  const FaultPeriods* wrong_clocks_;
  const Operation* written_ = nullptr;  // the last write that has set or removed the deadline
  const Operation* checked_ = nullptr;  // the last check since then
  const Operation* unknown_ = nullptr;  // a write with an unknown outcome; no call follows it
  const Operation* gone_ = nullptr;     // the call that has found the key gone
};

}  // namespace

Result<Report> JudgeExpiry(const PairedHistory& history, std::span<const Event> faults) {
  FaultPeriods wrong_clocks;
  wrong_clocks.Add(faults, "clock-jump", kClocksRememberedNs);
  wrong_clocks.Add(faults, "clock-drift", kClocksRememberedNs);
  Report report{.model = "expiry", .operation_count = history.operations.size()};
  std::map<int64_t, ExpiringKeyJudge> keys;
  const auto note = [&](int64_t key, std::optional<Judgement> wrong) {
    if (!wrong.has_value()) return;
    wrong->key = Value::Integer(key);
    report.verdict = Verdict::kNotLinearizable;
    report.judgements.push_back(*std::move(wrong));
  };
  const Operation* read = nullptr;
  for (const Operation& operation : history.operations) {
    const bool is_ok = operation.outcome == Outcome::kOk;
    if (!operation.call_time_ns || (is_ok && !operation.answer_time_ns)) {
      return BadOperation(operation, "every event needs a :time");
    }
    if (operation.key.has_value()) {
      const int64_t key = operation.key->integer;
      note(key, keys.try_emplace(key, &wrong_clocks).first->second.Add(operation));
    } else if (is_ok) {
      read = &operation;
    }
  }
  report.part_count = keys.size();
  if (read != nullptr) {
    std::map<int64_t, const Value*> left;
    for (size_t i = 0; i + 1 < read->output.items.size(); i += 2) {
      left[read->output.items[i].integer] = &read->output.items[i + 1];
    }
    for (auto& [key, judge] : keys) note(key, judge.Finish(*read, left[key]));
  }
  RequireSuccess(history, "put", &report);
  return report;
}

}  // namespace keel::jepsen
