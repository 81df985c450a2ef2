#include "server/auth/login_limiter.h"

#include <algorithm>

namespace keel::auth {

namespace {

constexpr uint64_t kWrongMax = 10;
constexpr uint64_t kLowerEveryMs = 1'000;
constexpr size_t kKeyUserBytesMax = 256;
constexpr size_t kBucketsMax = 100'000;

}  // namespace

void LoginLimiter::Lower(Bucket* bucket, uint64_t now_ms) {
  // Another thread may have read the clock later, and taken the lock earlier.
  if (now_ms < bucket->since_ms) return;
  const uint64_t steps = (now_ms - bucket->since_ms) / kLowerEveryMs;
  bucket->wrong -= std::min(bucket->wrong, steps);
  bucket->since_ms = bucket->wrong == 0 ? now_ms : bucket->since_ms + steps * kLowerEveryMs;
}

std::string LoginLimiter::Attempt::Host() const {
  return std::string(address.substr(0, address.rfind(':')));
}

std::string LoginLimiter::Attempt::Key() const {
  return Host() + " " + std::string(user.substr(0, kKeyUserBytesMax));
}

bool LoginLimiter::Begin(const std::string& key, uint64_t now_ms) {
  const MutexLock lock(&mutex_);
  if (buckets_.size() >= kBucketsMax) {
    std::erase_if(buckets_, [now_ms](const auto& entry) {
      Bucket bucket = entry.second;
      Lower(&bucket, now_ms);
      return bucket.wrong == 0;
    });
    if (buckets_.size() >= kBucketsMax) buckets_.clear();
  }
  Bucket& bucket = buckets_.try_emplace(key, Bucket{.wrong = 0, .since_ms = now_ms}).first->second;
  Lower(&bucket, now_ms);
  if (bucket.wrong >= kWrongMax) return false;
  ++bucket.wrong;
  return true;
}

void LoginLimiter::Succeed(const std::string& key) {
  const MutexLock lock(&mutex_);
  const auto found = buckets_.find(key);
  if (found == buckets_.end()) return;
  if (found->second.wrong > 0) --found->second.wrong;
  if (found->second.wrong == 0) buckets_.erase(found);
}

}  // namespace keel::auth
