// JSON Web Tokens, signed with Ed25519. Only the user service has the private key; all services
// check tokens with the public keys in Keel.
//
//   tokens/keys/KEY_ID       a public key; it expires after the last token that it has signed
//   tokens/revoked/TOKEN_ID  exists after a logout, until the token has expired
#pragma once

#include <string>

#include "examples/shop/common/connection.h"

namespace shop {

inline const std::string kPublicKeys = "tokens/keys/";
inline const std::string kRevokedTokens = "tokens/revoked/";

// The names are those of RFC 7519.
struct Claims {
  std::string sub;  // the name of the user
  std::string role;
  std::string jti;  // the id of the token
  int64_t exp = 0;  // when it expires, in seconds since 1970
};
KEEL_JSON(Claims, sub, role, jti, exp)

// The keys are in base64url.
struct SigningKey {
  std::string id;
  std::string private_key;
  std::string public_key;
};
KEEL_JSON(SigningKey, id, private_key, public_key)

[[nodiscard]] SigningKey NewSigningKey();
[[nodiscard]] std::string SignToken(const Claims& claims, const SigningKey& key);
// Throws an Error with status 401 unless the token is genuine, not expired and not revoked.
Async<Claims> VerifyToken(Transaction& txn, std::string token);

}  // namespace shop
