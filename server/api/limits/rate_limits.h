// Limits the requests and bytes per second of a user, or on a key prefix (--rate-limits).
//
// Each member counts its own clients. A client may use one second's allowance in a burst. The size
// of a reply is known only afterwards, so a large one can exceed the allowance; later requests are
// then refused until it has refilled. Any thread may use the limiter.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "kv/auth/auth_state.h"
#include "server/api/request/request_summary.h"

namespace keel::server_api {

struct RateLimit {
  std::string text;  // as the operator wrote it
  bool is_prefix = false;
  // A prefix, a user, or "*", which means every user except root who has no such limit of their
  // own.
  std::string name;
  bool counts_bytes = false;
  uint64_t per_second = 0;

  // Parses "user:shop=500/s", "user:*=2MiB/s" or "prefix:/logs/=100/s".
  [[nodiscard]] static Result<RateLimit> Parse(const std::string& text);
};

class RateLimiter {
 public:
  explicit RateLimiter(std::vector<RateLimit> limits) : limits_(std::move(limits)) {}

  // The use of one limit. It lives as long as the limiter.
  struct Bucket {
    const RateLimit* limit = nullptr;
    uint64_t paid_at_ns = 0;  // the time at which the rate catches up with all usage so far
  };
  using Buckets = std::vector<Bucket*>;
  struct Use {
    uint64_t requests = 0;
    uint64_t bytes = 0;
  };

  [[nodiscard]] Buckets Find(const RequestSummary& request, const kv::AuthState& auth);
  // Charges the buckets, or returns an error that names a limit that is used up.
  [[nodiscard]] Status TryCharge(const Buckets& buckets, const Use& use, uint64_t now_us);
  void Charge(const Buckets& buckets, const Use& use, uint64_t now_us);

  [[nodiscard]] uint64_t refused() const { return refused_; }

 private:
  void AddUse(const Buckets& buckets, const Use& use, uint64_t now_us) KEEL_REQUIRES(mutex_);
  [[nodiscard]] bool Applies(const RateLimit& limit, const RequestSummary& request,
                             const kv::AuthState& auth) const;

  const std::vector<RateLimit> limits_;
  Mutex mutex_;
  // The user in the key is empty for a prefix, whose limit all users share.
  std::map<std::pair<const RateLimit*, std::string>, Bucket> buckets_ KEEL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> refused_ = 0;
};

}  // namespace keel::server_api
