// Hashes and checks passwords with libxcrypt. This is slow on purpose, so it runs on an executor of
// its own and never on one that others wait for.
//
// Each hash has its own salt. Passwords that are too long for bcrypt always use yescrypt. Verify
// accepts every method that libxcrypt supports, bcrypt among them. The hasher remembers correct
// passwords as keyed checksums in bounded memory, so that a client that logs in for every request
// does not need a new hash each time. A new password has a new hash, which makes the old entry
// useless. The executor outlives the hasher, and the hasher outlives the tasks that it has posted.
// Any thread may use it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/executor.h"
#include "base/mutex.h"
#include "base/result.h"

namespace keel::auth {

class PasswordHasher {
 public:
  struct Options {
    Executor* executor = nullptr;
    std::string method = "$y$";  // yescrypt, see crypt(5)
    unsigned long cost = 0;      // 0: the default of the method
    size_t remembered_max = 10'000;
  };
  explicit PasswordHasher(Options options);

  // Hashes the password on the executor and calls `done` there.
  void Hash(std::string password, std::function<void(Result<std::string>)> done);
  struct Check {
    std::string password;
    // If this is empty, the check fails, but takes as long as a real check.
    std::string hash;
  };
  // Calls `done` at once if the hasher remembers the password, or else later on the executor.
  void Verify(Check check, std::function<void(bool)> done);

  // A long random password cannot be guessed, so it needs neither a slow hash nor a limit on
  // attempts. Its stored form has the usual hash for etcd, and then a space and a SHA-256 for each
  // password that is valid. The second function returns nothing for other passwords.
  [[nodiscard]] static Result<std::string> HashRandom(const std::vector<std::string>& passwords);
  [[nodiscard]] static std::optional<bool> VerifyRandom(const Check& check);

  // These functions block for tens of milliseconds.
  [[nodiscard]] Result<std::string> HashNow(const std::string& password) const;
  [[nodiscard]] static bool VerifyNow(const Check& check);
  // Returns whether Verify would say yes at once, because it has checked this password before.
  [[nodiscard]] bool IsKnownRight(const Check& check) const {
    return Remembers(Fingerprint(check));
  }

 private:
  [[nodiscard]] std::string Fingerprint(const Check& check) const;
  void Remember(std::string fingerprint);
  [[nodiscard]] bool Remembers(const std::string& fingerprint) const;

  const Options options_;
  const std::string fingerprint_key_;
  mutable Mutex mutex_;
  std::unordered_set<std::string> remembered_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::auth
