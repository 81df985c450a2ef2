#include "client/cpp/core/hedging.h"

#include <algorithm>
#include <cstddef>

#include "base/check.h"

namespace keel {

namespace {

constexpr uint64_t kRequestPercent = 100;
// A client logs in too rarely to learn how long that takes.
constexpr uint64_t kLoginDelayFactor = 5;
constexpr uint64_t kRecentWriteUs = 1'000'000;
constexpr uint64_t kUploadUsMax = 5'000'000;
// A partition may take two of five members, and a call may meet both.
constexpr uint32_t kFreeMoves = 2;
constexpr uint64_t kFirstStayUs = 500'000;
constexpr uint32_t kStayDoublingsMax = 12;

}  // namespace

Hedging::Hedging(Options options)
    : options_(options), budget_percent_(options.percent == 0 ? 0 : kBurst * kRequestPercent) {}

void Hedging::OnReply(Kind kind, Reply reply) {
  budget_percent_ = std::min(budget_percent_ + options_.percent, kBurst * kRequestPercent);
  Estimate& estimate = estimates_.at(static_cast<size_t>(kind));
  // The requests that waited for one election must not make the client slow to notice the next
  // one. So only one sample counts per round trip, and only up to twice the delay.
  if (reply.sent_us < estimate.sampled_us) return;
  const uint64_t sample_us = std::min(reply.received_us - reply.sent_us, 2 * DelayUs(kind));
  const uint64_t error_us =
      std::max(sample_us, estimate.mean_us) - std::min(sample_us, estimate.mean_us);
  estimate = {.mean_us = (7 * estimate.mean_us + sample_us) / 8,
              .deviation_us = (3 * estimate.deviation_us + error_us) / 4,
              .sampled_us = reply.received_us};
}

uint64_t Hedging::DelayUs(Kind kind) const {
  const Estimate& estimate = estimates_.at(static_cast<size_t>(kind));
  return std::max(options_.delay_us_min * (kind == Kind::kLogin ? kLoginDelayFactor : 1),
                  2 * (estimate.mean_us + estimate.deviation_us));
}

uint64_t Hedging::ProbeDelayUs(uint64_t now_us) const {
  const uint64_t write_us = DelayUs(Kind::kWrite);
  const uint64_t written_us = estimates_.at(static_cast<size_t>(Kind::kWrite)).sampled_us;
  const bool is_writing = now_us < written_us + write_us + kRecentWriteUs;
  return std::max(DelayUs(Kind::kRead), is_writing ? write_us : 0);
}

uint64_t Hedging::StayUs(uint32_t moves) {
  return moves < kFreeMoves ? 0 : kFirstStayUs << std::min(moves - kFreeMoves, kStayDoublingsMax);
}

// A slow link may let a short burst pass at once, so one sample at most halves the estimate.
void Hedging::OnUpload(uint64_t bytes, Reply reply) {
  upload_byte_ns_ =
      std::max((reply.received_us - reply.sent_us) * 1000 / bytes, upload_byte_ns_ / 2);
}

uint64_t Hedging::UploadUs(uint64_t bytes) const {
  return std::min(2 * bytes * upload_byte_ns_ / 1000, kUploadUsMax);
}

bool Hedging::HasBudget() const { return budget_percent_ >= kRequestPercent; }

void Hedging::Spend() {
  KEEL_CHECK(HasBudget());
  budget_percent_ -= kRequestPercent;
}

}  // namespace keel
