#include "server/auth/jwt.h"
#include "base/text.h"

#include <gtest/gtest.h>
#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include <memory>
#include <string>
#include <vector>

#include "net/rpc/metadata.h"
#include "net/tls/issue.h"

namespace keel::auth {
namespace {

struct KeyPair {
  std::string private_key;
  std::string public_key;
};

std::string Content(BIO* pem) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(pem, &data);
  return {data, static_cast<size_t>(size)};
}

KeyPair ToPem(EVP_PKEY* key) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> secret(BIO_new(BIO_s_mem()), BIO_free);
  const std::unique_ptr<BIO, decltype(&BIO_free)> open(BIO_new(BIO_s_mem()), BIO_free);
  PEM_write_bio_PrivateKey(secret.get(), key, nullptr, nullptr, 0, nullptr, nullptr);
  PEM_write_bio_PUBKEY(open.get(), key);
  EVP_PKEY_free(key);
  return {.private_key = Content(secret.get()), .public_key = Content(open.get())};
}

KeyPair MakeKey(const std::string& method) {
  if (method.starts_with("HS")) return {.private_key = "a secret", .public_key = {}};
  if (method == "EdDSA") return ToPem(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"));
  if (method == "ES256") return ToPem(EVP_EC_gen("P-256"));
  if (method == "ES384") return ToPem(EVP_EC_gen("P-384"));
  if (method == "ES512") return ToPem(EVP_EC_gen("P-521"));
  static const KeyPair rsa = ToPem(EVP_RSA_gen(2048));  // the search for primes takes long
  return rsa;
}

std::unique_ptr<Jwt> Make(const Jwt::Options& options) {
  auto made = Jwt::Make(options);
  EXPECT_TRUE(made.ok()) << options.method << ": " << made.status();
  return made.ok() ? std::move(*made) : nullptr;
}

const JwtClaims kClaims{.user = "ann \"q\" é", .auth_revision = 7, .expires_s = 2'000'000'000};

TEST(Jwt, EveryMethodSignsWhatThePublicKeyVerifies) {
  for (const char* method :
       {"HS256", "HS512", "RS256", "RS384", "PS256", "PS512", "ES256", "ES384", "ES512", "EdDSA"}) {
    const KeyPair keys = MakeKey(method);
    const auto signer = Make({.method = method, .private_key = keys.private_key});
    ASSERT_NE(signer, nullptr);
    const std::string token = signer->Sign(kClaims).value();
    const bool is_symmetric = keys.public_key.empty();
    const auto verifier = is_symmetric ? Make({.method = method, .private_key = keys.private_key})
                                       : Make({.method = method, .public_key = keys.public_key});
    const auto claims = verifier->Verify(token);
    ASSERT_TRUE(claims.has_value()) << method;
    EXPECT_EQ(claims->user, kClaims.user);
    EXPECT_EQ(claims->auth_revision, kClaims.auth_revision);
    EXPECT_EQ(claims->expires_s, kClaims.expires_s);
    EXPECT_EQ(verifier->Sign(kClaims).ok(), is_symmetric) << "it has no private key";
    for (size_t at = 0; at < token.size(); at += 7) {
      std::string forged = token;
      forged[at] = forged[at] == 'A' ? 'B' : 'A';
      if (forged == token) continue;
      EXPECT_FALSE(verifier->Verify(forged).has_value()) << method << " at " << at;
    }
  }
}

// RFC 8725, 2.1: a forger must not choose the method, least of all none.
TEST(Jwt, ThePublicKeyMayBeInACertificate) {
  const net::tls::KeyPair pair = net::tls::IssueCertificate({.common_name = "signer"}).value();
  const std::string token =
      Make({.method = "ES256", .private_key = pair.key})->Sign(kClaims).value();
  const auto verifier = Make({.method = "ES256", .public_key = pair.certificate});
  ASSERT_NE(verifier, nullptr);
  EXPECT_TRUE(verifier->Verify(token).has_value());
}

TEST(Jwt, TheTokenDoesNotChooseTheMethod) {
  const KeyPair keys = MakeKey("RS256");
  const auto verifier = Make({.method = "RS256", .public_key = keys.public_key});
  const auto forger = Make({.method = "HS256", .private_key = keys.public_key});
  EXPECT_FALSE(verifier->Verify(forger->Sign(kClaims).value()).has_value());
  const std::string claims = EncodeBase64(R"({"username":"root","revision":9})");
  const std::string none = EncodeBase64(R"({"alg":"none"})") + "." + claims + ".";
  EXPECT_FALSE(verifier->Verify(none).has_value());
  for (const char* malformed : {"", ".", "..", "a.b", "a.b.c", "e30.e30.e30"}) {
    EXPECT_FALSE(verifier->Verify(malformed).has_value()) << malformed;
  }
}

TEST(Jwt, RefusesKeysThatDoNotFit) {
  const KeyPair rsa = MakeKey("RS256");
  const KeyPair other = ToPem(EVP_RSA_gen(2048));
  const KeyPair curve = MakeKey("ES256");
  const std::vector<Jwt::Options> wrong = {
      {.method = "RS257", .private_key = rsa.private_key},
      {.method = "none"},
      {.method = "RS256"},
      {.method = "HS256"},
      {.method = "HS256", .private_key = "\n"},
      {.method = "HS256", .private_key = std::string(32, '\0')},
      {.method = "RS256", .private_key = "no key"},
      {.method = "RS256", .private_key = curve.private_key},
      {.method = "ES384", .private_key = curve.private_key},
      {.method = "RS256", .private_key = rsa.private_key, .public_key = other.public_key}};
  for (const Jwt::Options& options : wrong) EXPECT_FALSE(Jwt::Make(options).ok()) << options.method;
}

}  // namespace
}  // namespace keel::auth
