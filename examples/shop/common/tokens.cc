#include "examples/shop/common/tokens.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>
#include <string_view>

#include "base/check.h"

namespace shop {

namespace {

using OpenSslKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using OpenSslDigest = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

constexpr size_t kEd25519KeyBytes = 32;
constexpr std::string_view kBase64Url =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

Error InvalidToken() { return {401, "login_needed", "the login is not valid: log in again"}; }

std::string ToBase64(std::string_view bytes) {
  std::string text;
  unsigned bits = 0;
  int count = 0;
  for (const char byte : bytes) {
    bits = bits << 8 | static_cast<unsigned char>(byte);
    for (count += 8; count >= 6; count -= 6) text += kBase64Url[bits >> (count - 6) & 63];
  }
  if (count > 0) text += kBase64Url[bits << (6 - count) & 63];
  return text;
}

std::string FromBase64(std::string_view text) {
  std::string bytes;
  size_t bits = 0;
  int count = 0;
  for (const char digit : text) {
    bits = bits << 6 | (kBase64Url.find(digit) & 63);
    if ((count += 6) >= 8) bytes += static_cast<char>(bits >> (count -= 8));
  }
  if (ToBase64(bytes) != text) throw InvalidToken();
  return bytes;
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
  return {.id = NewId(), .private_key = ToBase64(private_key), .public_key = ToBase64(public_key)};
}

std::string SignToken(const Claims& claims, const SigningKey& key) {
  const Json header = {{"alg", "EdDSA"}, {"typ", "JWT"}, {"kid", key.id}};
  std::string text = ToBase64(header.dump()) + "." + ToBase64(Json(claims).dump());
  std::string raw = FromBase64(key.private_key);
  const OpenSslKey signer(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, BytesOf(raw), raw.size()),
      EVP_PKEY_free);
  const OpenSslDigest digest(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  size_t size = 2 * kEd25519KeyBytes;
  std::string signature(size, '\0');
  KEEL_CHECK(EVP_DigestSignInit(digest.get(), nullptr, nullptr, nullptr, signer.get()) == 1);
  KEEL_CHECK(EVP_DigestSign(digest.get(), BytesOf(signature), &size, BytesOf(text), text.size()));
  return text + "." + ToBase64(signature);
}

Async<Claims> VerifyToken(Transaction& txn, std::string token) {
  static const client::Cache public_keys(Keel(),
                                         {.prefix = kPublicKeys, .timeout = RequestTimeout()});
  if (std::count(token.begin(), token.end(), '.') != 2) throw InvalidToken();
  const size_t first_dot = token.find('.');
  const size_t last_dot = token.rfind('.');

  // Only the id of the key is taken from the header. The algorithm is always Ed25519.
  const Json header = Json::parse(FromBase64(token.substr(0, first_dot)), nullptr, false);
  if (!header.contains("kid") || !header["kid"].is_string()) throw InvalidToken();
  const std::string key_id = header["kid"];
  if (!IsName(key_id)) throw InvalidToken();
  const auto key = co_await public_keys.Get(key_id, kOrThrow);
  if (!key ||
      !IsSignedBy(*key, token.substr(0, last_dot), FromBase64(token.substr(last_dot + 1)))) {
    throw InvalidToken();
  }
  const Claims claims =
      Json::parse(FromBase64(token.substr(first_dot + 1, last_dot - first_dot - 1)));
  if (claims.exp * 1000 <= NowMs()) throw InvalidToken();
  // This read is not cached, so that a logout takes effect in all instances at once.
  const auto revoked = co_await txn.Get(kRevokedTokens + claims.jti, kOrThrow);
  if (revoked) throw InvalidToken();
  co_return claims;
}

}  // namespace shop
