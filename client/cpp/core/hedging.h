// Decides when a reply is late, and whether the client may send the request to a second member.
//
// The delay follows the latency of recent replies, like TCP's retransmission timeout (RFC 6298).
// The budget limits hedged requests to a share of the replies, so that they cannot multiply an
// overload. Time arrives as an argument. The object belongs to the client's executor.
#pragma once

#include <array>
#include <cstdint>

namespace keel::client {

class Hedging {
 public:
  // Each kind has its own estimate: a write waits for disks, and a login for a password hash.
  enum class Kind : uint8_t { kRead, kWrite, kLogin };
  struct Options {
    uint64_t delay_us_min = 0;
    // Hedged requests for every hundred replies.
    uint32_t percent = 0;
  };
  struct Reply {
    uint64_t sent_us = 0;
    uint64_t received_us = 0;
  };
  // The budget starts with this many requests, and never holds more.
  static constexpr uint64_t kBurst = 10;

  explicit Hedging(Options options);

  // Updates the estimate, and adds to the budget.
  void OnReply(Kind kind, Reply reply);
  // Returns the time after which a reply is late.
  [[nodiscard]] uint64_t DelayUs(Kind kind) const;
  // Returns the time after which a probe is late. A member that is busy with this client's writes
  // gets as much time as they do.
  [[nodiscard]] uint64_t ProbeDelayUs(uint64_t now_us) const;
  [[nodiscard]] bool HasBudget() const;
  // Takes one request from the budget. Requires HasBudget().
  void Spend();

 private:
  struct Estimate {
    uint64_t mean_us = 0;
    uint64_t deviation_us = 0;
    uint64_t sampled_us = 0;
  };

  const Options options_;
  std::array<Estimate, 3> estimates_;
  uint64_t budget_percent_;  // a request costs 100
};

}  // namespace keel::client
