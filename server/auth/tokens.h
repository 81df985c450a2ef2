// Tokens, with which clients prove who they are after they have logged in.
//
// A member makes a key pair at its first login. The private key stays in the memory of the process,
// and the public key goes through the log. A token names its key, so it is good at every member,
// also after restarts. No copy of the cluster's data can make tokens for it, even with the same
// ids.
//
// As in etcd, a simple token is good for --auth-token-ttl after its last use at this member. With
// `--auth-token=jwt,...` tokens are signed with keys from files, which clusters may share, and use
// does not extend them. They name the member's key too, unless an outside issuer has made them.
//
// Checked tokens are remembered, so that most requests cost one look-up. Any thread may use it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/result.h"
#include "kv/auth/auth_state.h"
#include "server/auth/jwt.h"

namespace keel::auth {

class Tokens {
 public:
  // The clock of a token's issuer may be this far ahead.
  static constexpr uint64_t kClockSkewMsMax = 300'000;

  struct Options {
    const Clock* clock = nullptr;
    std::shared_ptr<const Jwt> jwt;  // null: simple tokens
    uint64_t ttl_ms = 300'000;
    uint64_t cluster_id = 0;
    NodeId member = {};
    // With its own wall clock, a member whose clock is wrong would refuse the others' tokens.
    std::function<uint64_t()> cluster_time_ms = [own = clock] { return own->WallMs(); };
    size_t known_max = 100'000;  // of each table of tokens
  };
  // Reads the value of --auth-token and the files that it names. `options->ttl_ms` is the default.
  [[nodiscard]] static Status ReadFlag(const std::string& value, Options* options);

  explicit Tokens(Options options) : options_(std::move(options)) {}

  struct KeyPair {
    std::string private_key;
    std::string published;  // the part for kv::AuthAction::kAddTokenKey
  };
  // Returns whether `auth` has this member's key. If not, the caller makes a new pair, adds it to
  // the log, and then calls UseKey. Adding a key again would revive its revoked tokens.
  [[nodiscard]] bool HasKey(const kv::AuthState& auth) const;
  [[nodiscard]] KeyPair MakeKey() const;
  void UseKey(KeyPair key);

  struct Login {
    std::string user;
    Revision auth_revision;  // the auth revision when the password was checked
    Index applied;           // the state at this index has the user and this member's key
  };
  // Creates a token. Requires an earlier UseKey.
  [[nodiscard]] Result<std::string> Make(const Login& login) const;

  struct Identity {
    std::string user;
    Revision auth_revision;
    NodeId issuer = {};  // none: an outside issuer
  };
  // Returns nothing if the token is forged, expired, revoked or of another cluster, or belongs to a
  // user who does not exist any more or has a new password.
  [[nodiscard]] std::optional<Identity> Check(std::string_view token, const kv::AuthState& auth);
  // Returns whether the token may come from a later state than `auth`, which is that at `applied`.
  [[nodiscard]] bool IsAhead(std::string_view token, const kv::AuthState& auth, Index applied);

 private:
  struct Claims {
    Identity identity;
    Index applied = {};
    uint64_t cluster_id = 0;
    std::optional<uint64_t> key_id = {};  // none: an outside issuer
    // The first use must be between these values of the cluster's time.
    uint64_t not_before_ms = 0;
    uint64_t expires_ms = 0;
    uint64_t end_ms = 0;  // monotonic; the first use sets it
  };
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>()(text); }
  };

  // Reads the first three parts of a simple token, or the claim "keel".
  [[nodiscard]] static bool TakeSource(std::string_view* text, Claims* claims);
  // Does not check the signature.
  [[nodiscard]] std::optional<Claims> ParseSimple(std::string_view token) const;
  [[nodiscard]] std::optional<Claims> VerifySimple(std::string_view token,
                                                   const kv::AuthState& auth);
  [[nodiscard]] std::optional<Claims> VerifyJwt(std::string_view token);
  // Calls `verify`, unless the token is known to be forged.
  template <class Verify>
  [[nodiscard]] bool VerifyOnce(std::string_view token, const Verify& verify);
  // Calls `visit` with the claims of a genuine token, under the lock.
  template <class Visit>
  void VisitGenuine(std::string_view token, const kv::AuthState& auth, const Visit& visit);
  // Returns whether the token is for this cluster, and the time allows its first use.
  [[nodiscard]] bool MayBegin(const Claims& claims) const;
  // Returns whether the token is valid, and notes its use.
  [[nodiscard]] bool Use(Claims* claims, const kv::AuthState& auth) const;

  const Options options_;
  mutable Mutex mutex_;  // not held while a signature is checked
  KeyPair key_ KEEL_GUARDED_BY(mutex_);
  // Ended tokens stay, so that sending one again costs no check of its signature.
  std::unordered_map<std::string, Claims, Hash, std::equal_to<>> genuine_ KEEL_GUARDED_BY(mutex_);
  std::unordered_set<size_t> forged_ KEEL_GUARDED_BY(mutex_);  // their hashes
};

}  // namespace keel::auth
