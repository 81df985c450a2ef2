// Random keys, keyed checksums and signatures, by OpenSSL. Any thread may call these functions.
#pragma once

#include <string>
#include <string_view>

namespace keel::auth {

inline constexpr size_t kSecretBytes = 32;

[[nodiscard]] std::string RandomSecret();
// Returns the HMAC-SHA256 of `bytes`.
struct MacInput {
  std::string_view key;
  std::string_view bytes;
};
[[nodiscard]] std::string Mac(const MacInput& input);
// Compares in constant time, so that the duration does not tell where the first difference is.
[[nodiscard]] bool SameSecret(std::string_view a, std::string_view b);

// Signatures use Ed25519 (RFC 8032). Any result of RandomSecret is a private key.
[[nodiscard]] std::string DerivePublicKey(std::string_view private_key);
[[nodiscard]] std::string SignWithPrivateKey(const MacInput& input);
[[nodiscard]] bool VerifyWithPublicKey(const MacInput& input, std::string_view signature);

}  // namespace keel::auth
