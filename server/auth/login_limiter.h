// Slows down password guessing: after ten wrong passwords for one user from one host, only one
// attempt per second is checked. Other users and hosts are not affected, so an attacker cannot lock
// a user out from another host. Any thread may use it.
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

 private:
  struct Bucket {
    uint64_t wrong = 0;
    uint64_t since_ms = 0;  // when `wrong` was last lowered
  };
  static void Lower(Bucket* bucket, uint64_t now_ms);

  Mutex mutex_;
  std::unordered_map<std::string, Bucket> buckets_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::auth
