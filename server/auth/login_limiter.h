// Slows down password guessing: after ten wrong passwords for one user from one host, only one
// attempt per second is checked. Other users and hosts are not affected, so an attacker cannot lock
// a user out from another host. It also limits the logins of each host that wait for their check.
// Any thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/mutex.h"

namespace keel::auth {

class LoginLimiter {
 public:
  struct Attempt {
    std::string_view user;
    std::string_view address;  // with or without a port

    [[nodiscard]] std::string Host() const;
    // Attempts with the same key share a limit.
    [[nodiscard]] std::string Key() const;
  };
  // Returns whether the attempt may be checked now. It counts as wrong until it succeeds.
  [[nodiscard]] bool Begin(const std::string& key, uint64_t now_ms);
  void Succeed(const std::string& key);

  // Returns whether a login of this size may wait. If so, EndWait must follow.
  [[nodiscard]] bool BeginWait(const std::string& host, size_t size_bytes);
  void EndWait(const std::string& host, size_t size_bytes);

 private:
  struct Bucket {
    uint64_t wrong = 0;
    uint64_t since_ms = 0;  // when `wrong` was last lowered
  };
  static void Lower(Bucket* bucket, uint64_t now_ms);

  Mutex mutex_;
  std::unordered_map<std::string, Bucket> buckets_ KEEL_GUARDED_BY(mutex_);
  std::unordered_map<std::string, size_t> waiting_bytes_by_host_ KEEL_GUARDED_BY(mutex_);
  size_t waiting_bytes_ KEEL_GUARDED_BY(mutex_) = 0;
};

}  // namespace keel::auth
