#include "server/auth/tokens.h"

#include <algorithm>
#include <utility>

#include "base/coding.h"
#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/auth/secrets.h"

namespace keel::auth {

namespace {

constexpr size_t kTagBytes = 9;
constexpr uint64_t kNsPerMs = 1'000'000;
constexpr uint64_t kTtlMsMin = 1'000;

// A published key has a random id, the member's id, and the public key.
constexpr size_t kKeyMemberOffset = 8;
constexpr size_t kPublicKeyOffset = 16;

const std::string* FindKey(const kv::AuthState& auth, uint64_t id) {
  for (const std::string& key : auth.token_keys().keys) {
    if (key.size() > kPublicKeyOffset && DecodeFixed64(key.data()) == id) return &key;
  }
  return nullptr;
}

// The parts of a simple token are separated by dots: the applied index, the cluster's id, the key's
// id, the auth revision, the time of the login, the user, the signature of these, and the tag.
std::string_view TakePart(std::string_view* text) {
  const std::string_view part = text->substr(0, text->find('.'));
  text->remove_prefix(std::min(part.size() + 1, text->size()));
  return part;
}

std::optional<uint64_t> TakeNumber(std::string_view* text) {
  return ParseNumber<uint64_t>(TakePart(text));
}

std::string_view TakeLastPart(std::string_view* text) {
  const std::string_view part = text->substr(text->rfind('.') + 1);
  text->remove_suffix(std::min(part.size() + 1, text->size()));
  return part;
}

// The tag proves nothing, and only saves time. Clients never see the published key, so only a
// forger with a backup gets as far as the signature, whose check takes far longer.
std::string MakeTag(const std::string& published_key, std::string_view text) {
  return EncodeBase64(Mac({.key = published_key, .bytes = text}).substr(0, kTagBytes));
}

}  // namespace

Status Tokens::ReadFlag(const std::string& value, Options* options) {
  if (value.empty() || value == "simple") return {};
  const std::string known = "choose simple, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE";
  if (value.substr(0, value.find(',')) != "jwt") {
    return InvalidArgument("invalid --auth-token \"" + value + "\": " + known);
  }
  Jwt::Options jwt;
  for (size_t at = value.find(','); at != std::string::npos;) {
    const size_t next = value.find(',', at + 1);
    const std::string option = value.substr(at + 1, next - at - 1);
    at = next;
    const size_t equals = option.find('=');
    const std::string name = option.substr(0, equals);
    const std::string text = equals == std::string::npos ? "" : option.substr(equals + 1);
    if (name == "sign-method") {
      jwt.method = text;
    } else if (name == "priv-key") {
      KEEL_ASSIGN_OR_RETURN(jwt.private_key, ReadFile(text));
    } else if (name == "pub-key") {
      KEEL_ASSIGN_OR_RETURN(jwt.public_key, ReadFile(text));
    } else if (name == "ttl") {
      options->ttl_ms = ParseDurationNs(text).value_or(0) / kNsPerMs;
      if (options->ttl_ms < kTtlMsMin) {
        return InvalidArgument("invalid ttl \"" + text + "\" in --auth-token: at least 1s");
      }
    } else {
      return InvalidArgument("unknown option \"" + name + "\" in --auth-token: " + known);
    }
  }
  auto made = Jwt::Make(jwt);
  if (!made.ok()) return made.status().WithContext("--auth-token");
  options->jwt = std::move(*made);
  return {};
}

bool Tokens::HasKey(const kv::AuthState& auth) const {
  const MutexLock lock(&mutex_);
  return !key_.published.empty() && FindKey(auth, DecodeFixed64(key_.published.data())) != nullptr;
}

Tokens::KeyPair Tokens::MakeKey() const {
  KeyPair key{.private_key = RandomSecret(),
              .published = RandomSecret().substr(0, kKeyMemberOffset)};
  AppendFixed64(&key.published, options_.member.value());
  key.published += DerivePublicKey(key.private_key);
  return key;
}

void Tokens::UseKey(KeyPair key) {
  const MutexLock lock(&mutex_);
  key_ = std::move(key);
}

Result<std::string> Tokens::Make(const Login& login) const {
  MutexLock lock(&mutex_);
  const KeyPair key = key_;
  lock.Unlock();
  const uint64_t now_ms = options_.cluster_time_ms();
  const std::string source = std::to_string(login.applied.value()) + "." +
                             std::to_string(options_.cluster_id) + "." +
                             std::to_string(DecodeFixed64(key.published.data()));
  if (options_.jwt != nullptr) {
    return options_.jwt->Sign({.user = login.user,
                               .auth_revision = login.auth_revision.value(),
                               .expires_s = (now_ms + options_.ttl_ms + 999) / 1'000,
                               .source = source});
  }
  const std::string claims = source + "." + std::to_string(login.auth_revision.value()) + "." +
                             std::to_string(now_ms) + "." + EncodeBase64(login.user);
  const std::string text =
      claims + "." + EncodeBase64(SignWithPrivateKey({.key = key.private_key, .bytes = claims}));
  return text + "." + MakeTag(key.published, text);
}

bool Tokens::TakeSource(std::string_view* text, Claims* claims) {
  claims->applied = Index(TakeNumber(text).value_or(0));
  claims->cluster_id = TakeNumber(text).value_or(0);
  claims->key_id = TakeNumber(text);
  return claims->key_id.has_value();
}

std::optional<Tokens::Claims> Tokens::ParseSimple(std::string_view token) const {
  Claims claims;
  if (!TakeSource(&token, &claims)) return std::nullopt;
  const auto auth_revision = TakeNumber(&token);
  const auto login_ms = TakeNumber(&token);
  const auto user = DecodeBase64(TakePart(&token));
  if (!auth_revision.has_value() || !login_ms.has_value() || !user.has_value()) return std::nullopt;
  claims.identity = {.user = *user, .auth_revision = Revision(*auth_revision)};
  claims.expires_ms = *login_ms + options_.ttl_ms;
  return claims;
}

// HTTP/2 repeats a header for one byte, so each check must cost the sender a new token. A limit for
// each connection would lock out the other clients of a proxy.
template <class Verify>
bool Tokens::VerifyOnce(std::string_view token, const Verify& verify) {
  const size_t hash = Hash()(token);
  {
    const MutexLock lock(&mutex_);
    if (forged_.contains(hash)) return false;
  }
  if (verify()) return true;
  const MutexLock lock(&mutex_);
  if (forged_.size() >= options_.known_max) forged_.clear();
  forged_.insert(hash);
  return false;
}

std::optional<Tokens::Claims> Tokens::VerifySimple(std::string_view token,
                                                   const kv::AuthState& auth) {
  std::optional<Claims> claims = ParseSimple(token);
  if (!claims.has_value() || !MayBegin(*claims)) return std::nullopt;
  const std::string* const key = FindKey(auth, claims->key_id.value_or(0));
  std::string_view text = token;
  const std::string_view tag = TakeLastPart(&text);
  if (key == nullptr || !SameSecret(tag, MakeTag(*key, text))) return std::nullopt;
  const std::string signature = DecodeBase64(TakeLastPart(&text)).value_or("");
  const auto verify = [&] {
    return VerifyWithPublicKey({.key = key->substr(kPublicKeyOffset), .bytes = text}, signature);
  };
  return VerifyOnce(token, verify) ? claims : std::nullopt;
}

std::optional<Tokens::Claims> Tokens::VerifyJwt(std::string_view token) {
  Claims claims{.identity = {}, .cluster_id = options_.cluster_id};
  const auto verify = [&] {
    const std::optional<JwtClaims> jwt = options_.jwt->Verify(token);
    if (!jwt.has_value()) return false;
    claims.identity = {.user = jwt->user, .auth_revision = Revision(jwt->auth_revision)};
    claims.not_before_ms = jwt->not_before_s * 1'000;
    claims.expires_ms = jwt->expires_s * 1'000;
    std::string_view source = jwt->source;
    return source.empty() || TakeSource(&source, &claims);
  };
  if (!VerifyOnce(token, verify)) return std::nullopt;
  return claims;
}

template <class Visit>
void Tokens::VisitGenuine(std::string_view token, const kv::AuthState& auth, const Visit& visit) {
  MutexLock lock(&mutex_);
  auto found = genuine_.find(token);
  if (found == genuine_.end()) {
    lock.Unlock();
    std::optional<Claims> claims =
        options_.jwt != nullptr ? VerifyJwt(token) : VerifySimple(token, auth);
    if (!claims.has_value()) return;
    lock.Lock();
    if (genuine_.size() >= options_.known_max) {
      // Only this table knows that an old token is still in use, so ended tokens give way first.
      const uint64_t now_ms = options_.clock->MonotonicMs();
      std::erase_if(genuine_, [&](const auto& known) { return known.second.end_ms <= now_ms; });
      if (genuine_.size() > options_.known_max / 2) genuine_.clear();
    }
    found = genuine_.emplace(token, std::move(*claims)).first;
  }
  visit(&found->second);
}

bool Tokens::MayBegin(const Claims& claims) const {
  const uint64_t now_ms = options_.cluster_time_ms();
  return claims.cluster_id == options_.cluster_id && claims.not_before_ms <= now_ms &&
         now_ms < claims.expires_ms &&
         claims.expires_ms - now_ms <= options_.ttl_ms + kClockSkewMsMax;
}

bool Tokens::Use(Claims* claims, const kv::AuthState& auth) const {
  Identity& identity = claims->identity;
  const auto user = auth.users().find(identity.user);
  // A token with a future revision would outlive the next changes of the password.
  if (user == auth.users().end() || identity.auth_revision < user->second.credentials_since ||
      identity.auth_revision > auth.revision()) {
    return false;
  }
  if (claims->key_id.has_value()) {
    const std::string* const key = FindKey(auth, *claims->key_id);
    if (key == nullptr) return false;
    identity.issuer = NodeId(DecodeFixed64(key->data() + kKeyMemberOffset));
  }
  const uint64_t now_ms = options_.clock->MonotonicMs();
  if (claims->end_ms == 0) {
    if (!MayBegin(*claims)) return false;
    claims->end_ms =
        now_ms + claims->expires_ms - std::min(claims->expires_ms, options_.cluster_time_ms());
  }
  if (now_ms >= claims->end_ms) return false;
  if (options_.jwt == nullptr) claims->end_ms = std::max(claims->end_ms, now_ms + options_.ttl_ms);
  return true;
}

std::optional<Tokens::Identity> Tokens::Check(std::string_view token, const kv::AuthState& auth) {
  std::optional<Identity> identity;
  VisitGenuine(token, auth, [&](Claims* claims) {
    if (Use(claims, auth)) identity = claims->identity;
  });
  return identity;
}

bool Tokens::IsAhead(std::string_view token, const kv::AuthState& auth, Index applied) {
  if (options_.jwt == nullptr) {
    std::string_view text = token;
    if (Index(TakeNumber(&text).value_or(0)) <= applied) return false;
    const std::optional<Claims> claims = ParseSimple(token);
    return claims.has_value() && MayBegin(*claims);
  }
  if (!auth.enabled()) return false;
  bool is_ahead = false;
  VisitGenuine(token, auth, [&](const Claims* claims) {
    const bool is_newer = claims->identity.auth_revision > auth.revision();
    is_ahead =
        claims->key_id.has_value()
            ? claims->applied > applied && (is_newer || FindKey(auth, *claims->key_id) == nullptr)
            : is_newer;
    is_ahead = is_ahead && MayBegin(*claims);
  });
  return is_ahead;
}

}  // namespace keel::auth
