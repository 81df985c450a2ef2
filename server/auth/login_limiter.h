// Slows down those who guess passwords: after ten wrong ones for the same user and from the same
// address, one attempt a second is checked. Others are not affected, so nobody can lock a user out
// from elsewhere. Belongs to the transport's executor.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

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

  std::unordered_map<std::string, Bucket> buckets_;
};

}  // namespace keel::auth
