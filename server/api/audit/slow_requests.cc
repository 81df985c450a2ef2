#include "server/api/audit/slow_requests.h"

#include <algorithm>
#include <utility>

namespace keel::server_api {

void Trace::SetKey(std::string_view key) {
  key_bytes_ = static_cast<uint8_t>(std::min(key.size(), kKeyBytesMax));
  key_is_cut_ = key.size() > kKeyBytesMax;
  key.copy(key_.data(), key_bytes_);
}

void Trace::Note(const node::ProposalTimes& times, uint64_t now_ms) {
  if (times.requested_ms == 0) return;
  NoteEnd(Stage::kQueue, times.requested_ms);
  NoteEnd(Stage::kLeader, times.submitted_ms == 0 ? now_ms : times.submitted_ms);
  if (times.submitted_ms == 0) return;
  NoteEnd(Stage::kCommit, times.committed_ms == 0 ? now_ms : times.committed_ms);
  NoteEnd(Stage::kApply, times.applied_ms);
}

void Trace::Note(const node::ReadTimes& times) {
  NoteEnd(Stage::kQueue, times.requested_ms);
  NoteEnd(Stage::kIndex, times.indexed_ms);
  NoteEnd(Stage::kApply, times.applied_ms);
}

LogEvent Trace::ToEvent(uint64_t now_ms, Code code) const {
  const SlowRequestRecord record = ToRecord(now_ms, code);
  LogEvent event("slow_request");
  event.Word("method", method_).Word("code", CodeName(code)).Number("took_ms", record.took_ms);
  if (!record.key.empty()) event.Bytes("key", record.key + (key_is_cut_ ? "..." : ""));
  for (const auto& [name, took_ms] : record.stages)
    event.Number(std::string(name) + "_ms", took_ms);
  return event;
}

SlowRequestRecord Trace::ToRecord(uint64_t now_ms, Code code) const {
  SlowRequestRecord record{.method = method_,
                           .code = code,
                           .took_ms = now_ms - began_ms_,
                           .key = {key_.data(), key_bytes_},
                           .key_is_cut = key_is_cut_};
  // Each role reads the clock itself, so a stage may seem to end before the previous one.
  uint64_t before_ms = began_ms_;
  for (size_t stage = 0; stage < kStages; ++stage) {
    if (ended_ms_[stage] == 0) continue;
    const uint64_t ended_ms = std::max(ended_ms_[stage], before_ms);
    record.stages.emplace_back(kStageNames[stage], ended_ms - before_ms);
    before_ms = ended_ms;
  }
  if (!record.stages.empty()) {
    record.stages.emplace_back("answer", std::max(now_ms, before_ms) - before_ms);
  }
  return record;
}

std::deque<SlowRequestRecord> SlowRequests::recent() const {
  const MutexLock lock(&mutex_);
  return recent_;
}

void SlowRequests::Log(const Trace& trace, uint64_t now_ms, Code code) {
  ++count_;
  if (options_.log == nullptr) return;
  const MutexLock lock(&mutex_);
  if (now_ms >= second_began_ms_ + 1'000) {
    second_began_ms_ = now_ms;
    lines_ = 0;
  }
  if (lines_ >= options_.lines_per_s_max) {
    ++left_out_;
    return;
  }
  ++lines_;
  if (recent_.size() == kRecentMax) recent_.pop_front();
  recent_.push_back(trace.ToRecord(now_ms, code));
  if (options_.clock != nullptr) recent_.back().wall_ms = options_.clock->WallMs();
  LogEvent event = trace.ToEvent(now_ms, code);
  if (left_out_ > 0) event.Number("omitted", std::exchange(left_out_, 0));
  options_.log(event);
}

}  // namespace keel::server_api
