#include "server/auth/tokens.h"

#include <array>
#include <utility>

#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/auth/secrets.h"

namespace keel::auth {

namespace {

constexpr size_t kKnownMax = 100'000;
constexpr size_t kMacBytes = 16;
constexpr uint64_t kNsPerMs = 1'000'000;
constexpr uint64_t kTtlMsMin = 1'000;

// A simple token has five parts, separated by dots: the applied index at the login, the auth
// revision, the expiry time, the user, and the signature of all these.
constexpr size_t kParts = 5;

std::optional<std::array<std::string_view, kParts>> SplitToken(std::string_view token) {
  std::array<std::string_view, kParts> parts;
  for (size_t i = 0; i + 1 < kParts; ++i) {
    const size_t dot = token.find('.');
    if (dot == std::string_view::npos) return std::nullopt;
    parts[i] = token.substr(0, dot);
    token.remove_prefix(dot + 1);
  }
  parts.back() = token;
  return parts;
}

std::string Signature(const std::string& key, std::string_view text) {
  return EncodeBase64(Mac({.key = key, .bytes = text}).substr(0, kMacBytes));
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

Result<std::string> Tokens::Make(const Login& login, const kv::AuthState& auth) const {
  const uint64_t expires_ms = options_.clock->WallMs() + options_.ttl_ms;
  if (options_.jwt != nullptr) {
    return options_.jwt->Sign({.user = login.user,
                               .auth_revision = login.auth_revision.value(),
                               .expires_s = (expires_ms + 999) / 1'000});
  }
  const std::string text = std::to_string(login.applied.value()) + "." +
                           std::to_string(login.auth_revision.value()) + "." +
                           std::to_string(expires_ms) + "." + EncodeBase64(login.user);
  return text + "." + Signature(auth.token_key(), text);
}

void Tokens::UseKeyOf(const kv::AuthState& auth) {
  if (token_key_ == auth.token_key()) return;
  known_.clear();
  token_key_ = auth.token_key();
}

std::optional<Tokens::Identity> Tokens::Check(std::string_view token, const kv::AuthState& auth) {
  const uint64_t now_ms = options_.clock->MonotonicMs();
  MutexLock lock(&mutex_);
  UseKeyOf(auth);
  auto found = known_.find(token);
  if (found == known_.end()) {
    lock.Unlock();
    std::optional<Known> checked =
        options_.jwt != nullptr ? CheckJwt(token) : CheckSimple(token, auth);
    if (!checked.has_value()) return std::nullopt;
    lock.Lock();
    UseKeyOf(auth);
    // This happens so rarely that forgetting all entries costs little.
    if (known_.size() >= kKnownMax) known_.clear();
    found = known_.emplace(token, std::move(*checked)).first;
  }
  Known& known = found->second;
  const auto user = auth.users().find(known.identity.user);
  if (now_ms >= known.until_ms || user == auth.users().end() ||
      known.identity.auth_revision < user->second.credentials_since) {
    known_.erase(found);
    return std::nullopt;
  }
  if (options_.jwt == nullptr) known.until_ms = now_ms + options_.ttl_ms;
  return known.identity;
}

std::optional<Tokens::Known> Tokens::CheckSimple(std::string_view token,
                                                 const kv::AuthState& auth) const {
  const auto parts = SplitToken(token);
  if (!parts.has_value() || auth.token_key().empty()) return std::nullopt;
  const auto& [applied, revision, expires, user, signature] = *parts;
  const std::string_view text = token.substr(0, token.size() - signature.size() - 1);
  if (!SameSecret(signature, Signature(auth.token_key(), text))) return std::nullopt;
  const auto auth_revision = ParseNumber<uint64_t>(revision);
  const auto expires_ms = ParseNumber<uint64_t>(expires);
  const auto name = DecodeBase64(user);
  if (!auth_revision.has_value() || !expires_ms.has_value() || !name.has_value()) {
    return std::nullopt;
  }
  const auto until_ms = ToMonotonic(*expires_ms);
  if (!until_ms.has_value()) return std::nullopt;
  return Known{.identity = {.user = *name, .auth_revision = Revision(*auth_revision)},
               .until_ms = *until_ms};
}

std::optional<Tokens::Known> Tokens::CheckJwt(std::string_view token) const {
  const std::optional<JwtClaims> claims = options_.jwt->Verify(token);
  if (!claims.has_value() || claims->not_before_s * 1'000 > options_.clock->WallMs()) {
    return std::nullopt;
  }
  const auto until_ms = claims->expires_s == 0 ? std::optional<uint64_t>(UINT64_MAX)
                                               : ToMonotonic(claims->expires_s * 1'000);
  if (!until_ms.has_value()) return std::nullopt;
  return Known{.identity = {.user = claims->user, .auth_revision = Revision(claims->auth_revision)},
               .until_ms = *until_ms};
}

std::optional<uint64_t> Tokens::ToMonotonic(uint64_t wall_ms) const {
  const uint64_t now_ms = options_.clock->WallMs();
  if (wall_ms <= now_ms) return std::nullopt;
  return options_.clock->MonotonicMs() + (wall_ms - now_ms);
}

bool Tokens::IsOfLaterUser(std::string_view token, const kv::AuthState& auth) const {
  if (options_.jwt == nullptr || !auth.enabled()) return false;
  const auto is_later = [&](const Known& known) {
    return known.identity.auth_revision > auth.revision() &&
           !auth.users().contains(known.identity.user);
  };
  {
    // Another thread may have checked the token with a newer state.
    const MutexLock lock(&mutex_);
    if (const auto found = known_.find(token); found != known_.end())
      return is_later(found->second);
  }
  const std::optional<Known> known = CheckJwt(token);
  return known.has_value() && is_later(*known);
}

Index Tokens::AppliedAtLogin(std::string_view token) {
  const auto index = ParseNumber<uint64_t>(token.substr(0, token.find('.')));
  return Index(index.value_or(0));
}

}  // namespace keel::auth
