#include "server/api/limits/rate_limits.h"

#include <algorithm>

#include "base/numbers.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kNsPerSecond = 1'000'000'000;
// All users share the limit of a prefix, so one large reply must not lock them out for long.
constexpr uint64_t kPrefixDebtNsMax = 10 * kNsPerSecond;
constexpr std::pair<std::string_view, uint64_t> kRateUnits[] = {
    {"/s", 1},          {"B/s", 1},          {"KB/s", 1'000},
    {"KiB/s", 1 << 10}, {"MB/s", 1'000'000}, {"MiB/s", 1 << 20}};

}  // namespace

Result<RateLimit> RateLimit::Parse(const std::string& text) {
  const size_t colon = text.find(':');
  const size_t equals = text.rfind('=');
  RateLimit limit{.text = text, .is_prefix = text.starts_with("prefix:")};
  if ((limit.is_prefix || text.starts_with("user:")) && equals != std::string::npos) {
    limit.name = text.substr(colon + 1, equals - colon - 1);
    const std::string rate = text.substr(equals + 1);
    const size_t digits = std::min(rate.find_first_not_of("0123456789"), rate.size());
    for (const auto& [unit, factor] : kRateUnits) {
      if (rate.substr(digits) != unit) continue;
      limit.counts_bytes = unit != "/s";
      limit.per_second = ParseNumber<uint32_t>(rate.substr(0, digits)).value_or(0) * factor;
    }
  }
  if (limit.per_second > 0 && (limit.is_prefix || !limit.name.empty())) return limit;
  return InvalidArgument("invalid limit \"" + text +
                         "\": want user:NAME=RATE or prefix:PREFIX=RATE, with a rate above 0 such "
                         "as 500/s, 64KiB/s or 2MiB/s");
}

bool RateLimiter::Applies(const RateLimit& limit, const RequestSummary& request,
                          const kv::AuthState& auth) const {
  if (limit.is_prefix) {
    // A user without permission for the keys must not use up the limit of those who have it.
    return std::any_of(request.keys.begin(), request.keys.end(), [&](const KeyAccess& access) {
      const auto needed =
          access.writes ? kv::AuthState::Access::kWrite : kv::AuthState::Access::kRead;
      if (!access.Touches(limit.name)) return false;
      return !auth.enabled() || auth.Permits(request.user, access.keys, needed);
    });
  }
  if (limit.name != "*") return limit.name == request.user;
  return auth.users().contains(request.user) && !auth.IsRoot(request.user) &&
         std::none_of(limits_.begin(), limits_.end(), [&](const RateLimit& own) {
           return &own != &limit && !own.is_prefix && own.name == request.user &&
                  own.counts_bytes == limit.counts_bytes;
         });
}

RateLimiter::Buckets RateLimiter::Find(const RequestSummary& request, const kv::AuthState& auth) {
  Buckets found;
  if (!request.request_class.is_rate_limited) return found;
  for (const RateLimit& limit : limits_) {
    if (!Applies(limit, request, auth)) continue;
    const MutexLock lock(&mutex_);
    Bucket& bucket = buckets_[{&limit, limit.is_prefix ? std::string() : request.user}];
    bucket.limit = &limit;
    found.push_back(&bucket);
  }
  return found;
}

Status RateLimiter::TryCharge(const Buckets& buckets, const Use& use, uint64_t now_us) {
  if (buckets.empty()) return {};
  const MutexLock lock(&mutex_);
  const uint64_t allowed_until_ns = now_us * 1'000 + kNsPerSecond;
  for (const Bucket* bucket : buckets) {
    if (bucket->paid_at_ns < allowed_until_ns) continue;
    ++refused_;
    const uint64_t wait_ms = (bucket->paid_at_ns - allowed_until_ns) / 1'000'000 + 1;
    return TooManyRequests("the rate limit " + bucket->limit->text + " is used up: try again in " +
                           std::to_string(wait_ms) + " ms");
  }
  AddUse(buckets, use, now_us);
  return {};
}

void RateLimiter::Charge(const Buckets& buckets, const Use& use, uint64_t now_us) {
  const MutexLock lock(&mutex_);
  AddUse(buckets, use, now_us);
}

void RateLimiter::AddUse(const Buckets& buckets, const Use& use, uint64_t now_us) {
  for (Bucket* bucket : buckets) {
    const uint64_t amount = bucket->limit->counts_bytes ? use.bytes : use.requests;
    bucket->paid_at_ns = std::max(bucket->paid_at_ns, now_us * 1'000) +
                         amount * kNsPerSecond / bucket->limit->per_second;
    if (bucket->limit->is_prefix) {
      bucket->paid_at_ns = std::min(bucket->paid_at_ns, now_us * 1'000 + kPrefixDebtNsMax);
    }
  }
}

}  // namespace keel::server_api
