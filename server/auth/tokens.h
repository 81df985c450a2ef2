// Tokens, with which clients prove who they are after they have logged in.
//
// With `--auth-token=simple` members sign tokens with a key that belongs to the replicated state,
// so a token that one member has made is good at all of them, and nothing is stored. As in etcd, a
// token is good for --auth-token-ttl after its last use at this member. With `--auth-token=jwt,...`
// tokens are signed with keys from files and expire when they say so.
//
// Checked tokens are remembered, so that most requests cost one look-up. Any thread may use it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/result.h"
#include "kv/auth/auth_state.h"
#include "server/auth/jwt.h"

namespace keel::auth {

class Tokens {
 public:
  struct Options {
    const Clock* clock = nullptr;
    std::shared_ptr<const Jwt> jwt;  // null: simple tokens
    uint64_t ttl_ms = 300'000;
  };
  // Reads the value of --auth-token and the files that it names. `options->ttl_ms` is the default.
  [[nodiscard]] static Status ReadFlag(const std::string& value, Options* options);

  explicit Tokens(Options options) : options_(std::move(options)) {}

  struct Login {
    std::string user;
    Revision auth_revision;  // the auth revision when the password was checked
    Index applied;           // the applied index at that time
  };
  // Creates a token. `auth` is the state against which the password was checked.
  [[nodiscard]] Result<std::string> Make(const Login& login, const kv::AuthState& auth) const;

  struct Identity {
    std::string user;
    Revision auth_revision;
  };
  // Returns nothing if the token is forged, has expired, or belongs to a user who does not exist
  // any more or has a new password.
  [[nodiscard]] std::optional<Identity> Check(std::string_view token, const kv::AuthState& auth);

  // Returns the index that a member must have applied to know the user and the key of a simple
  // token. It is none for other tokens. The token need not be genuine.
  [[nodiscard]] static Index AppliedAtLogin(std::string_view token);
  // Returns whether the token is a genuine JSON Web Token of a user who was added after `auth`.
  [[nodiscard]] bool IsOfLaterUser(std::string_view token, const kv::AuthState& auth) const;

 private:
  struct Known {
    Identity identity;
    uint64_t until_ms = 0;  // monotonic time
  };
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>()(text); }
  };

  // Forgets the known tokens if `auth` has another key.
  void UseKeyOf(const kv::AuthState& auth) KEEL_REQUIRES(mutex_);
  [[nodiscard]] std::optional<Known> CheckSimple(std::string_view token,
                                                 const kv::AuthState& auth) const;
  [[nodiscard]] std::optional<Known> CheckJwt(std::string_view token) const;
  // Returns the monotonic time at which the wall clock will show `wall_ms`, or nothing if that has
  // passed.
  [[nodiscard]] std::optional<uint64_t> ToMonotonic(uint64_t wall_ms) const;

  const Options options_;
  mutable Mutex mutex_;  // not held while a signature is checked
  // The key under which the simple tokens in known_ were checked.
  std::string token_key_ KEEL_GUARDED_BY(mutex_);
  std::unordered_map<std::string, Known, Hash, std::equal_to<>> known_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::auth
