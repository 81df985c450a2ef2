#include "server/auth/jwt.h"

#include <google/protobuf/struct.pb.h>
#include <google/protobuf/util/json_util.h>
#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/ecdsa.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>
#include <vector>

#include "base/text.h"
#include "server/auth/secrets.h"

namespace keel::auth {

struct Jwt::Method {
  enum Kind : uint8_t { kHmac, kRsa, kRsaPss, kEcdsa, kEd25519 };
  std::string_view name;
  Kind kind = kHmac;
  const EVP_MD* (*digest)() = nullptr;
  int curve_bits = 0;  // ECDSA only
};

const Jwt::Method* Jwt::FindMethod(std::string_view name) {
  static const std::array<Method, 13> kMethods = {{{"HS256", Method::kHmac, EVP_sha256},
                                                   {"HS384", Method::kHmac, EVP_sha384},
                                                   {"HS512", Method::kHmac, EVP_sha512},
                                                   {"RS256", Method::kRsa, EVP_sha256},
                                                   {"RS384", Method::kRsa, EVP_sha384},
                                                   {"RS512", Method::kRsa, EVP_sha512},
                                                   {"PS256", Method::kRsaPss, EVP_sha256},
                                                   {"PS384", Method::kRsaPss, EVP_sha384},
                                                   {"PS512", Method::kRsaPss, EVP_sha512},
                                                   {"ES256", Method::kEcdsa, EVP_sha256, 256},
                                                   {"ES384", Method::kEcdsa, EVP_sha384, 384},
                                                   {"ES512", Method::kEcdsa, EVP_sha512, 521},
                                                   {"EdDSA", Method::kEd25519, nullptr}}};
  const auto found = std::find_if(kMethods.begin(), kMethods.end(),
                                  [name](const Method& method) { return method.name == name; });
  return found == kMethods.end() ? nullptr : &*found;
}

// ---- encoding ----

namespace {

const unsigned char* Bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

using Object = google::protobuf::Struct;

std::optional<Object> ParseObject(std::string_view part) {
  const std::optional<std::string> json = DecodeUrlBase64(part);
  Object object;
  if (!json.has_value() || !google::protobuf::util::JsonStringToMessage(*json, &object).ok()) {
    return std::nullopt;
  }
  return object;
}

// Reads a whole number that is not negative; an absent one is 0. Returns false for anything else.
bool ReadNumber(const Object& object, const std::string& name, uint64_t* number) {
  const auto found = object.fields().find(name);
  if (found == object.fields().end()) return true;
  if (found->second.kind_case() != google::protobuf::Value::kNumberValue) return false;
  const double value = found->second.number_value();
  constexpr double kMax = 9007199254740992.0;  // 2^53; larger numbers are not exact
  if (!(value >= 0 && value <= kMax)) return false;
  *number = static_cast<uint64_t>(std::floor(value));
  return true;
}

// ECDSA signatures are two numbers of fixed size in JWT, and a DER structure in OpenSSL.
std::string ToRawSignature(const std::string& der, size_t number_bytes) {
  const unsigned char* from = Bytes(der);
  const std::unique_ptr<ECDSA_SIG, decltype(&ECDSA_SIG_free)> signature(
      d2i_ECDSA_SIG(nullptr, &from, static_cast<long>(der.size())), ECDSA_SIG_free);
  std::string raw(2 * number_bytes, '\0');
  if (signature == nullptr) return {};
  auto* const out = reinterpret_cast<unsigned char*>(raw.data());
  const auto size = static_cast<int>(number_bytes);
  if (BN_bn2binpad(ECDSA_SIG_get0_r(signature.get()), out, size) < 0 ||
      BN_bn2binpad(ECDSA_SIG_get0_s(signature.get()), out + number_bytes, size) < 0) {
    return {};
  }
  return raw;
}

std::string ToDerSignature(std::string_view raw, size_t number_bytes) {
  if (raw.size() != 2 * number_bytes) return {};
  const std::unique_ptr<ECDSA_SIG, decltype(&ECDSA_SIG_free)> signature(ECDSA_SIG_new(),
                                                                        ECDSA_SIG_free);
  const auto size = static_cast<int>(number_bytes);
  BIGNUM* const r = BN_bin2bn(Bytes(raw), size, nullptr);
  BIGNUM* const s = BN_bin2bn(Bytes(raw) + number_bytes, size, nullptr);
  if (signature == nullptr || ECDSA_SIG_set0(signature.get(), r, s) != 1) return {};
  unsigned char* der = nullptr;
  const int der_bytes = i2d_ECDSA_SIG(signature.get(), &der);
  if (der_bytes <= 0) return {};
  std::string out(reinterpret_cast<const char*>(der), static_cast<size_t>(der_bytes));
  OPENSSL_free(der);
  return out;
}

using Context = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

bool UsePss(EVP_PKEY_CTX* key_context, int salt_bytes) {
  return EVP_PKEY_CTX_set_rsa_padding(key_context, RSA_PKCS1_PSS_PADDING) == 1 &&
         EVP_PKEY_CTX_set_rsa_pss_saltlen(key_context, salt_bytes) == 1;
}

}  // namespace

// ---- keys ----

void Jwt::FreeKey::operator()(evp_pkey_st* key) const { EVP_PKEY_free(key); }

Jwt::Jwt(const Method* method, std::string secret, Key private_key, Key public_key)
    : method_(method),
      secret_(std::move(secret)),
      private_key_(std::move(private_key)),
      public_key_(std::move(public_key)) {}

Result<Jwt::Key> Jwt::ReadKey(const Method& method, const std::string& pem, bool is_private) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> source(
      BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  // An empty passphrase keeps OpenSSL from asking for one at the terminal.
  char no_passphrase[] = "";
  Key key(is_private ? PEM_read_bio_PrivateKey(source.get(), nullptr, nullptr, no_passphrase)
                     : PEM_read_bio_PUBKEY(source.get(), nullptr, nullptr, no_passphrase));
  // As in etcd, the public key may be that of a certificate.
  if (key == nullptr && !is_private && BIO_reset(source.get()) > 0) {
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(
        PEM_read_bio_X509(source.get(), nullptr, nullptr, no_passphrase), X509_free);
    if (certificate != nullptr) key.reset(X509_get_pubkey(certificate.get()));
  }
  const std::string which = is_private ? "priv-key" : "pub-key";
  if (key == nullptr) return InvalidArgument(which + " is not a PEM file with a key");
  const int id = EVP_PKEY_get_base_id(key.get());
  bool fits = false;
  switch (method.kind) {
    case Method::kRsa:
    case Method::kRsaPss:
      fits = id == EVP_PKEY_RSA || id == EVP_PKEY_RSA_PSS;
      break;
    case Method::kEcdsa:
      fits = id == EVP_PKEY_EC && EVP_PKEY_get_bits(key.get()) == method.curve_bits;
      break;
    case Method::kEd25519:
      fits = id == EVP_PKEY_ED25519;
      break;
    case Method::kHmac:
      break;
  }
  if (!fits) {
    return InvalidArgument(which + " does not fit sign-method " + std::string(method.name));
  }
  return key;
}

Result<std::unique_ptr<Jwt>> Jwt::Make(const Options& options) {
  const Method* const method = FindMethod(options.method);
  if (method == nullptr) {
    return InvalidArgument("unknown sign-method \"" + options.method +
                           "\": choose RS256, PS256, ES256, HS256 or EdDSA");
  }
  if (method->kind == Method::kHmac) {
    // A script that echoes an unset variable writes a blank file, and anybody could sign with that.
    if (Trim(options.private_key).find_first_not_of('\0') == std::string_view::npos) {
      return InvalidArgument("sign-method " + options.method +
                             " needs priv-key, a file with a secret that is not blank (create one "
                             "with: openssl rand -hex 32)");
    }
    return std::unique_ptr<Jwt>(new Jwt(method, options.private_key, nullptr, nullptr));
  }
  Key private_key;
  Key public_key;
  if (!options.private_key.empty()) {
    KEEL_ASSIGN_OR_RETURN(private_key, ReadKey(*method, options.private_key, true));
  }
  if (!options.public_key.empty()) {
    KEEL_ASSIGN_OR_RETURN(public_key, ReadKey(*method, options.public_key, false));
  }
  if (private_key == nullptr && public_key == nullptr) {
    return InvalidArgument("sign-method " + options.method + " needs priv-key or pub-key");
  }
  if (private_key != nullptr && public_key != nullptr &&
      EVP_PKEY_eq(private_key.get(), public_key.get()) != 1) {
    return InvalidArgument("pub-key does not belong to priv-key");
  }
  return std::unique_ptr<Jwt>(new Jwt(method, {}, std::move(private_key), std::move(public_key)));
}

// ---- signatures ----

std::string Jwt::MakeSignature(std::string_view text) const {
  if (method_->kind == Method::kHmac) {
    std::string mac(EVP_MAX_MD_SIZE, '\0');
    unsigned int size = 0;
    HMAC(method_->digest(), secret_.data(), static_cast<int>(secret_.size()), Bytes(text),
         text.size(), reinterpret_cast<unsigned char*>(mac.data()), &size);
    mac.resize(size);
    return mac;
  }
  const Context context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  EVP_PKEY_CTX* key_context = nullptr;
  const EVP_MD* const digest = method_->digest == nullptr ? nullptr : method_->digest();
  if (EVP_DigestSignInit(context.get(), &key_context, digest, nullptr, private_key_.get()) != 1) {
    return {};
  }
  if (method_->kind == Method::kRsaPss && !UsePss(key_context, RSA_PSS_SALTLEN_DIGEST)) return {};
  size_t size = 0;
  if (EVP_DigestSign(context.get(), nullptr, &size, Bytes(text), text.size()) != 1) return {};
  std::string signature(size, '\0');
  if (EVP_DigestSign(context.get(), reinterpret_cast<unsigned char*>(signature.data()), &size,
                     Bytes(text), text.size()) != 1) {
    return {};
  }
  signature.resize(size);
  if (method_->kind != Method::kEcdsa) return signature;
  return ToRawSignature(signature, static_cast<size_t>((method_->curve_bits + 7) / 8));
}

bool Jwt::IsSignature(const Signed& input) const {
  if (method_->kind == Method::kHmac) return SameSecret(MakeSignature(input.text), input.signature);
  std::string signature(input.signature);
  if (method_->kind == Method::kEcdsa) {
    signature = ToDerSignature(signature, static_cast<size_t>((method_->curve_bits + 7) / 8));
  }
  const Context context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  EVP_PKEY_CTX* key_context = nullptr;
  const EVP_MD* const digest = method_->digest == nullptr ? nullptr : method_->digest();
  EVP_PKEY* const key = public_key_ != nullptr ? public_key_.get() : private_key_.get();
  if (signature.empty() ||
      EVP_DigestVerifyInit(context.get(), &key_context, digest, nullptr, key) != 1) {
    return false;
  }
  if (method_->kind == Method::kRsaPss && !UsePss(key_context, RSA_PSS_SALTLEN_AUTO)) return false;
  return EVP_DigestVerify(context.get(), Bytes(signature), signature.size(), Bytes(input.text),
                          input.text.size()) == 1;
}

// ---- tokens ----

Result<std::string> Jwt::Sign(const JwtClaims& claims) const {
  if (method_->kind != Method::kHmac && private_key_ == nullptr) {
    return FailedPrecondition("this member has no priv-key and only checks tokens");
  }
  Object object;
  (*object.mutable_fields())["username"].set_string_value(claims.user);
  (*object.mutable_fields())["revision"].set_number_value(
      static_cast<double>(claims.auth_revision));
  (*object.mutable_fields())["exp"].set_number_value(static_cast<double>(claims.expires_s));
  (*object.mutable_fields())["keel"].set_string_value(claims.source);
  std::string json;
  if (!google::protobuf::util::MessageToJsonString(object, &json).ok()) {
    return InvalidArgument("the user's name is not valid UTF-8");
  }
  std::string text =
      EncodeUrlBase64(R"({"alg":")" + std::string(method_->name) + R"(","typ":"JWT"})") + "." +
      EncodeUrlBase64(json);
  const std::string signature = MakeSignature(text);
  if (signature.empty()) return Internal("OpenSSL cannot sign the token");
  return text + "." + EncodeUrlBase64(signature);
}

std::optional<JwtClaims> Jwt::Verify(std::string_view token) const {
  const size_t first = token.find('.');
  const size_t second = first == std::string_view::npos ? first : token.find('.', first + 1);
  if (second == std::string_view::npos) return std::nullopt;
  const auto signature = DecodeUrlBase64(token.substr(second + 1));
  // The signature comes first, because the JSON parser takes seconds for a deeply nested text.
  if (!signature.has_value() ||
      !IsSignature({.text = token.substr(0, second), .signature = *signature})) {
    return std::nullopt;
  }
  const auto header = ParseObject(token.substr(0, first));
  if (!header.has_value()) return std::nullopt;
  // The sender of a token must not choose the method (RFC 8725, 3.1).
  const auto algorithm = header->fields().find("alg");
  if (algorithm == header->fields().end() || algorithm->second.string_value() != method_->name) {
    return std::nullopt;
  }
  const auto object = ParseObject(token.substr(first + 1, second - first - 1));
  if (!object.has_value()) return std::nullopt;
  const auto user = object->fields().find("username");
  if (user == object->fields().end() || !object->fields().contains("revision")) {
    return std::nullopt;
  }
  JwtClaims claims{.user = user->second.string_value()};
  if (claims.user.empty() || !ReadNumber(*object, "revision", &claims.auth_revision) ||
      !ReadNumber(*object, "exp", &claims.expires_s) ||
      !ReadNumber(*object, "nbf", &claims.not_before_s)) {
    return std::nullopt;
  }
  const auto source = object->fields().find("keel");
  if (source != object->fields().end()) claims.source = source->second.string_value();
  return claims;
}

}  // namespace keel::auth
