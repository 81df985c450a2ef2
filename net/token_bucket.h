// Limits how often a peer may do something: a burst at once, then a steady rate.
//
// Time arrives as an argument, in the caller's monotonic microseconds. A plain value.
#pragma once

#include <algorithm>
#include <cstdint>

namespace keel::net {

class TokenBucket {
 public:
  struct Options {
    uint64_t burst = 0;
    uint64_t per_second = 0;
  };

  explicit TokenBucket(Options options)
      : options_(options), micro_tokens_(options.burst * kMicro) {}

  // Returns false, and takes nothing, if the bucket has fewer tokens.
  [[nodiscard]] bool Take(uint64_t now_us, uint64_t tokens = 1) {
    if (now_us > updated_us_) {
      // Cap the elapsed time, so that the product below cannot overflow. The bucket is full long
      // before that.
      const uint64_t passed_us = std::min(now_us - updated_us_, kLongestUs);
      micro_tokens_ =
          std::min(options_.burst * kMicro, micro_tokens_ + passed_us * options_.per_second);
      updated_us_ = now_us;
    }
    if (micro_tokens_ < tokens * kMicro) return false;
    micro_tokens_ -= tokens * kMicro;
    return true;
  }

 private:
  static constexpr uint64_t kMicro = 1'000'000;
  static constexpr uint64_t kLongestUs = 3600 * kMicro;

  Options options_;
  uint64_t micro_tokens_;
  uint64_t updated_us_ = 0;
};

}  // namespace keel::net
