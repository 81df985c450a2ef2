// Decides when a reply is late, and whether the client may send the request to a second member.
//
// The delay follows the latency of recent replies, like TCP's retransmission timeout (RFC 6298).
// The budget limits hedged requests to a share of the replies, so that they cannot multiply an
// overload. Time arrives as an argument. The object belongs to the client's executor.
#pragma once

#include <array>
#include <cstdint>

namespace keel {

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
  // A request of this size is an upload: on a slow link it delays everything behind it.
  static constexpr uint64_t kUploadBytesMin = 16 * 1024;

  // Returns how long a call or a watch stays with its member, even a silent one, after it has moved
  // this often without progress. The time doubles, so the slowest transfer finally completes.
  [[nodiscard]] static uint64_t StayUs(uint32_t moves);

  explicit Hedging(Options options);

  // Updates the estimate, and adds to the budget.
  void OnReply(Kind kind, Reply reply);
  // Returns the time after which a reply is late.
  [[nodiscard]] uint64_t DelayUs(Kind kind) const;
  // Returns the time after which a probe is late. A member that is busy with this client's writes
  // gets as much time as they do.
  [[nodiscard]] uint64_t ProbeDelayUs(uint64_t now_us) const;
  // Learns the speed of the link from an upload. `bytes` includes the uploads that were ahead of
  // it.
  void OnUpload(uint64_t bytes, Reply reply);
  // Returns how long uploads of this total size may delay a probe.
  [[nodiscard]] uint64_t UploadUs(uint64_t bytes) const;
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
  uint64_t budget_percent_;          // a request costs 100
  uint64_t upload_byte_ns_ = 4'000;  // the time for one byte; at first that of 2 Mbit/s
};

}  // namespace keel
