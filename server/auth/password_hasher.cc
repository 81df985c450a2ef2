#include "server/auth/password_hasher.h"

#include <crypt.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/text.h"
#include "server/auth/secrets.h"

namespace keel::auth {

namespace {

// Passwords of unknown users are checked against this value. That takes as long as a real check at
// the default cost, so the duration does not reveal which users exist.
constexpr const char* kDummyHash = "$2b$10$F5Jx5fExrKuPp53xLKQ..e";
constexpr const char* kYescrypt = "$y$";
// bcrypt would ignore the rest of a longer password.
constexpr size_t kBcryptBytesMax = 72;

// Returns the hash of `password` according to `setting`, or an empty text on failure. crypt_data is
// too large for the stack, and it is erased because it contains secrets.
std::string Crypt(const std::string& password, const std::string& setting) {
  const auto data = std::make_unique<crypt_data>();
  std::memset(data.get(), 0, sizeof(crypt_data));
  const char* hash = crypt_rn(password.c_str(), setting.c_str(), data.get(), sizeof(crypt_data));
  std::string result = hash == nullptr ? std::string() : std::string(hash);
  explicit_bzero(data.get(), sizeof(crypt_data));
  return result;
}

}  // namespace

PasswordHasher::PasswordHasher(Options options)
    : options_(std::move(options)), fingerprint_key_(RandomSecret()) {}

Result<std::string> PasswordHasher::HashNow(const std::string& password) const {
  // crypt takes a C string and would ignore everything after a zero byte.
  if (password.find('\0') != std::string::npos) {
    return InvalidArgument("invalid password: it contains a zero byte");
  }
  if (password.size() >= CRYPT_MAX_PASSPHRASE_SIZE) {
    return InvalidArgument("invalid password: it has " + std::to_string(password.size()) +
                           " bytes, and the limit is " +
                           std::to_string(CRYPT_MAX_PASSPHRASE_SIZE - 1));
  }
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  // Without random bytes from the caller, libxcrypt gets the salt from the system.
  const bool is_long = password.size() > kBcryptBytesMax;
  if (crypt_gensalt_rn(is_long ? kYescrypt : options_.method.c_str(), is_long ? 0 : options_.cost,
                       nullptr, 0, setting, sizeof(setting)) == nullptr) {
    return Internal("libxcrypt cannot create a salt for the method " + options_.method);
  }
  std::string hash = Crypt(password, setting);
  if (hash.empty()) return Internal("libxcrypt does not support the method " + options_.method);
  return hash;
}

bool PasswordHasher::VerifyNow(const Check& check) {
  if (check.password.find('\0') != std::string::npos) return false;
  const std::string hash = Crypt(check.password, check.hash.empty() ? kDummyHash : check.hash);
  return !check.hash.empty() && !hash.empty() && SameSecret(hash, check.hash);
}

Result<std::string> PasswordHasher::HashRandom(const std::vector<std::string>& passwords) {
  KEEL_ASSIGN_OR_RETURN(std::string hash,
                        PasswordHasher({.method = "$2b$", .cost = 4}).HashNow(passwords.front()));
  for (const std::string& password : passwords) hash += " " + Hex(Sha256Of(password));
  return hash;
}

std::optional<bool> PasswordHasher::VerifyRandom(const Check& check) {
  const std::vector<std::string> parts = Split(check.hash, ' ');
  if (parts.size() < 2) return std::nullopt;
  const std::string sum = Hex(Sha256Of(check.password));
  return std::ranges::any_of(parts, [&sum](const auto& part) { return SameSecret(part, sum); });
}

void PasswordHasher::Hash(std::string password, std::function<void(Result<std::string>)> done) {
  options_.executor->Post(
      [this, password = std::move(password), done = std::move(done)] { done(HashNow(password)); });
}

void PasswordHasher::Verify(Check check, std::function<void(bool)> done) {
  std::string fingerprint = Fingerprint(check);
  if (Remembers(fingerprint)) {
    done(true);
    return;
  }
  options_.executor->Post([this, fingerprint = std::move(fingerprint), check = std::move(check),
                           done = std::move(done)]() mutable {
    const bool right = VerifyNow(check);
    if (right) Remember(std::move(fingerprint));
    done(right);
  });
}

std::string PasswordHasher::Fingerprint(const Check& check) const {
  std::string both;
  AppendLengthPrefixed(&both, check.hash);
  AppendLengthPrefixed(&both, check.password);
  std::string fingerprint = Mac({.key = fingerprint_key_, .bytes = both});
  explicit_bzero(both.data(), both.size());
  return fingerprint;
}

void PasswordHasher::Remember(std::string fingerprint) {
  const MutexLock lock(&mutex_);
  // This happens so rarely that forgetting all entries costs little.
  if (remembered_.size() >= options_.remembered_max) remembered_.clear();
  remembered_.insert(std::move(fingerprint));
}

bool PasswordHasher::Remembers(const std::string& fingerprint) const {
  const MutexLock lock(&mutex_);
  return remembered_.contains(fingerprint);
}

}  // namespace keel::auth
