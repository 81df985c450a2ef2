#include "server/auth/secrets.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <memory>

#include "base/check.h"

namespace keel::auth {

namespace {

constexpr size_t kSignatureBytes = 64;

using KeyPtr = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using DigestPtr = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

const unsigned char* AsUnsigned(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

KeyPtr LoadPrivateKey(std::string_view bytes) {
  KeyPtr key(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, AsUnsigned(bytes), bytes.size()),
      EVP_PKEY_free);
  KEEL_CHECK(key != nullptr) << "OpenSSL has no Ed25519";
  return key;
}

}  // namespace

std::string RandomSecret() {
  std::string secret(kSecretBytes, '\0');
  const int drawn =
      RAND_bytes(reinterpret_cast<unsigned char*>(secret.data()), static_cast<int>(kSecretBytes));
  KEEL_CHECK(drawn == 1) << "the system has no random numbers";
  return secret;
}

std::string Mac(const MacInput& input) {
  std::string mac(EVP_MAX_MD_SIZE, '\0');
  unsigned int size = 0;
  const unsigned char* const made =
      HMAC(EVP_sha256(), input.key.data(), static_cast<int>(input.key.size()),
           reinterpret_cast<const unsigned char*>(input.bytes.data()), input.bytes.size(),
           reinterpret_cast<unsigned char*>(mac.data()), &size);
  KEEL_CHECK(made != nullptr) << "OpenSSL has no HMAC-SHA256";
  mac.resize(size);
  return mac;
}

bool SameSecret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string DerivePublicKey(std::string_view private_key) {
  std::string key(kSecretBytes, '\0');
  size_t size = key.size();
  const int derived = EVP_PKEY_get_raw_public_key(
      LoadPrivateKey(private_key).get(), reinterpret_cast<unsigned char*>(key.data()), &size);
  KEEL_CHECK(derived == 1) << "OpenSSL cannot derive a public key";
  return key;
}

std::string SignWithPrivateKey(const MacInput& input) {
  const KeyPtr key = LoadPrivateKey(input.key);
  const DigestPtr digest(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  std::string signature(kSignatureBytes, '\0');
  size_t size = signature.size();
  const bool is_signed =
      EVP_DigestSignInit(digest.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
      EVP_DigestSign(digest.get(), reinterpret_cast<unsigned char*>(signature.data()), &size,
                     AsUnsigned(input.bytes), input.bytes.size()) == 1;
  KEEL_CHECK(is_signed) << "OpenSSL cannot sign with Ed25519";
  return signature;
}

bool VerifyWithPublicKey(const MacInput& input, std::string_view signature) {
  const KeyPtr key(EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, AsUnsigned(input.key),
                                               input.key.size()),
                   EVP_PKEY_free);
  const DigestPtr digest(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  const bool is_valid =
      key != nullptr &&
      EVP_DigestVerifyInit(digest.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
      EVP_DigestVerify(digest.get(), AsUnsigned(signature), signature.size(),
                       AsUnsigned(input.bytes), input.bytes.size()) == 1;
  ERR_clear_error();  // TLS uses the same queue of errors on this thread
  return is_valid;
}

}  // namespace keel::auth
