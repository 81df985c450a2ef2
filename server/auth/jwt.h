// JSON Web Tokens (RFC 7519) that are signed with a key from a file.
//
// `--auth-token=jwt,...` chooses the method and the files, as in etcd. A member that has only the
// public key checks tokens and cannot make them. Immutable; any thread may use it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

struct evp_pkey_st;

namespace keel::auth {

struct JwtClaims {
  std::string user;            // the claim "username"
  uint64_t auth_revision = 0;  // the claim "revision"
  uint64_t expires_s = 0;      // the claim "exp", in seconds since the Unix epoch
  uint64_t not_before_s = 0;   // the claim "nbf"
  std::string source = {};     // the claim "keel", which only members set (tokens.cc)
};

class Jwt {
 public:
  struct Options {
    std::string method;       // RS256, PS256, ES256, HS256, the same with 384 and 512, or EdDSA
    std::string private_key;  // a PEM file's content; for HS256 any bytes
    std::string public_key;   // a PEM file's content; optional if there is a private key
  };
  [[nodiscard]] static Result<std::unique_ptr<Jwt>> Make(const Options& options);

  // Returns FAILED_PRECONDITION if there is no private key.
  [[nodiscard]] Result<std::string> Sign(const JwtClaims& claims) const;
  // Returns nothing if the signature, the method or a claim is invalid. It does not compare the
  // times with a clock.
  [[nodiscard]] std::optional<JwtClaims> Verify(std::string_view token) const;

 private:
  struct Method;
  struct FreeKey {
    void operator()(evp_pkey_st* key) const;
  };
  using Key = std::unique_ptr<evp_pkey_st, FreeKey>;

  Jwt(const Method* method, std::string secret, Key private_key, Key public_key);
  [[nodiscard]] static const Method* FindMethod(std::string_view name);
  [[nodiscard]] static Result<Key> ReadKey(const Method& method, const std::string& pem,
                                           bool is_private);
  [[nodiscard]] std::string MakeSignature(std::string_view text) const;
  struct Signed {
    std::string_view text;
    std::string_view signature;
  };
  [[nodiscard]] bool IsSignature(const Signed& input) const;

  const Method* const method_;
  const std::string secret_;  // for HS256, HS384 and HS512
  const Key private_key_;
  const Key public_key_;
};

}  // namespace keel::auth
