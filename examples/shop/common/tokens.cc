#include "examples/shop/common/tokens.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>

#include "base/check.h"
#include "base/text.h"

namespace shop {

namespace {

using keel::EncodeUrlBase64;
using OpenSslKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using OpenSslDigest = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

constexpr size_t kEd25519KeyBytes = 32;

Error InvalidToken() { return {401, "login_needed", "the login is not valid: log in again"}; }

std::string FromBase64(std::string_view text) {
  const std::optional<std::string> bytes = keel::DecodeUrlBase64(text);
  if (!bytes.has_value()) throw InvalidToken();
  return *bytes;
}

unsigned char* BytesOf(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

bool IsSignedBy(const std::string& public_key, std::string text, std::string signature) {
  std::string raw = FromBase64(public_key);
  const OpenSslKey key(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, BytesOf(raw), raw.size()),
      EVP_PKEY_free);
  const OpenSslDigest digest(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  return EVP_DigestVerifyInit(digest.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
         EVP_DigestVerify(digest.get(), BytesOf(signature), signature.size(), BytesOf(text),
                          text.size()) == 1;
}

}  // namespace

SigningKey NewSigningKey() {
  const OpenSslKey key(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"), EVP_PKEY_free);
  size_t size = kEd25519KeyBytes;
  std::string private_key(size, '\0');
  std::string public_key(size, '\0');
  KEEL_CHECK(EVP_PKEY_get_raw_private_key(key.get(), BytesOf(private_key), &size) == 1);
  KEEL_CHECK(EVP_PKEY_get_raw_public_key(key.get(), BytesOf(public_key), &size) == 1);
  return {.id = NewId(),
          .private_key = EncodeUrlBase64(private_key),
          .public_key = EncodeUrlBase64(public_key)};
}

std::string SignToken(const Claims& claims, const SigningKey& key) {
  const Json header = {{"alg", "EdDSA"}, {"typ", "JWT"}, {"kid", key.id}};
  std::string text = EncodeUrlBase64(header.dump()) + "." + EncodeUrlBase64(Json(claims).dump());
  std::string raw = FromBase64(key.private_key);
  const OpenSslKey signer(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, BytesOf(raw), raw.size()),
      EVP_PKEY_free);
  const OpenSslDigest digest(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  size_t size = 2 * kEd25519KeyBytes;
  std::string signature(size, '\0');
  KEEL_CHECK(EVP_DigestSignInit(digest.get(), nullptr, nullptr, nullptr, signer.get()) == 1);
  KEEL_CHECK(EVP_DigestSign(digest.get(), BytesOf(signature), &size, BytesOf(text), text.size()));
  return text + "." + EncodeUrlBase64(signature);
}

Async<Claims> VerifyToken(Transaction& txn, std::string token) {
  static const keel::Cache public_keys(
      Keel().WithPrefix(kPublicKeys).WithTimeout(RequestTimeout()));
  if (std::count(token.begin(), token.end(), '.') != 2) throw InvalidToken();
  const size_t first_dot = token.find('.');
  const size_t last_dot = token.rfind('.');

  // Only the id of the key is taken from the header. The algorithm is always Ed25519.
  const Json header = Json::parse(FromBase64(token.substr(0, first_dot)), nullptr, false);
  if (!header.contains("kid") || !header["kid"].is_string()) throw InvalidToken();
  const std::string key_id = header["kid"];
  if (!IsName(key_id)) throw InvalidToken();
  const auto key = co_await public_keys.Get(key_id, use_awaitable);
  if (!key ||
      !IsSignedBy(*key, token.substr(0, last_dot), FromBase64(token.substr(last_dot + 1)))) {
    throw InvalidToken();
  }
  const Claims claims =
      Json::parse(FromBase64(token.substr(first_dot + 1, last_dot - first_dot - 1)));
  if (claims.exp * 1000 <= NowMs()) throw InvalidToken();
  // This read is not cached, so that a logout takes effect in all instances at once.
  const auto revoked = co_await txn.Get(kRevokedTokens + claims.jti, use_awaitable);
  if (revoked) throw InvalidToken();
  co_return claims;
}

}  // namespace shop
