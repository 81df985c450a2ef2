#include "server/auth/login_limiter.h"

#include <algorithm>

namespace keel::auth {

namespace {

constexpr uint64_t kWrongMax = 10;
constexpr uint64_t kLowerEveryMs = 1'000;
constexpr size_t kKeyUserBytesMax = 256;
constexpr size_t kBucketsMax = 100'000;
// Beyond either size, a host may have only one login waiting. A small login counts as 4 KiB.
constexpr size_t kHostWaitingBytesMax = size_t{32} << 20;
constexpr size_t kAllWaitingBytesMax = size_t{128} << 20;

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

bool LoginLimiter::BeginWait(const std::string& host, size_t size_bytes) {
  const MutexLock lock(&mutex_);
  size_t& host_bytes = waiting_bytes_by_host_[host];
  const bool is_full = host_bytes >= kHostWaitingBytesMax || waiting_bytes_ >= kAllWaitingBytesMax;
  if (is_full && host_bytes > 0) return false;
  host_bytes += size_bytes;
  waiting_bytes_ += size_bytes;
  return true;
}

void LoginLimiter::EndWait(const std::string& host, size_t size_bytes) {
  const MutexLock lock(&mutex_);
  waiting_bytes_ -= size_bytes;
  if ((waiting_bytes_by_host_[host] -= size_bytes) == 0) waiting_bytes_by_host_.erase(host);
}

void LoginLimiter::Succeed(const std::string& key) {
  const MutexLock lock(&mutex_);
  const auto found = buckets_.find(key);
  if (found == buckets_.end()) return;
  if (found->second.wrong > 0) --found->second.wrong;
  if (found->second.wrong == 0) buckets_.erase(found);
}

}  // namespace keel::auth
