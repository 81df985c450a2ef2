#include "base/crypto/crypt.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include <utility>

#include "base/check.h"
#include "base/coding.h"
#include "base/text.h"

namespace keel {

namespace {

constexpr size_t kNonceBytes = 12;

const unsigned char* Bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* Bytes(std::string* text) { return reinterpret_cast<unsigned char*>(text->data()); }

std::string NonceOf(uint64_t number) {
  std::string nonce(kNonceBytes - sizeof(number), '\0');
  AppendFixed64(&nonce, number);
  return nonce;
}

std::optional<std::string> RunKeyWrap(std::string_view key, std::string_view input, bool wraps) {
  constexpr size_t kAddedBytesMax = 16;
  KEEL_CHECK(key.size() == kKeyBytes) << "an AES-256 key";
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(
      EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  std::string output(input.size() + kAddedBytesMax, '\0');
  int size = 0;
  if (EVP_CipherInit_ex(context.get(), EVP_aes_256_wrap_pad(), nullptr, Bytes(key), nullptr,
                        wraps ? 1 : 0) != 1 ||
      EVP_CipherUpdate(context.get(), Bytes(&output), &size, Bytes(input),
                       static_cast<int>(input.size())) != 1 ||
      size <= 0) {
    ERR_clear_error();  // TLS on this thread would take the error for its own
    return std::nullopt;
  }
  output.resize(static_cast<size_t>(size));
  return output;
}

}  // namespace

void Sha256::Free::operator()(evp_md_ctx_st* context) const { EVP_MD_CTX_free(context); }

Sha256::Sha256() : context_(EVP_MD_CTX_new()) {
  KEEL_CHECK(EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1)
      << "OpenSSL provides no SHA-256";
}

void Sha256::Add(std::string_view bytes) {
  KEEL_CHECK(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1)
      << "OpenSSL cannot update a SHA-256";
}

std::string Sha256::Finish() const {
  std::string sum(kSumBytes, '\0');
  const Sha256 copy;
  KEEL_CHECK(EVP_MD_CTX_copy_ex(copy.context_.get(), context_.get()) == 1 &&
             EVP_DigestFinal_ex(copy.context_.get(), Bytes(&sum), nullptr) == 1)
      << "SHA-256";
  return sum;
}

std::string Hmac(std::string_view key, std::string_view text) {
  std::string sum(kSumBytes, '\0');
  unsigned int size = 0;
  KEEL_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), Bytes(text), text.size(),
                  Bytes(&sum), &size) != nullptr)
      << "HMAC";
  return sum;
}

std::string Hkdf(std::string_view key, std::string_view info) {
  const std::unique_ptr<EVP_PKEY_CTX, decltype(&EVP_PKEY_CTX_free)> context(
      EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, nullptr), EVP_PKEY_CTX_free);
  std::string derived(kKeyBytes, '\0');
  size_t size = derived.size();
  const bool done =
      EVP_PKEY_derive_init(context.get()) == 1 &&
      EVP_PKEY_CTX_set_hkdf_md(context.get(), EVP_sha256()) == 1 &&
      EVP_PKEY_CTX_set1_hkdf_key(context.get(), Bytes(key), static_cast<int>(key.size())) == 1 &&
      EVP_PKEY_CTX_add1_hkdf_info(context.get(), Bytes(info), static_cast<int>(info.size())) == 1 &&
      EVP_PKEY_derive(context.get(), Bytes(&derived), &size) == 1;
  KEEL_CHECK(done) << "HKDF-SHA256";
  return derived;
}

std::string WrapKeys(std::string_view key, std::string_view bytes) {
  std::string wrapped = RunKeyWrap(key, bytes, /*wraps=*/true).value_or("");
  KEEL_CHECK(!wrapped.empty()) << "AES key wrap";
  return wrapped;
}

std::optional<std::string> UnwrapKeys(std::string_view key, std::string_view wrapped) {
  return RunKeyWrap(key, wrapped, /*wraps=*/false);
}

std::string Sha256Of(std::string_view bytes) {
  Sha256 sum;
  sum.Add(bytes);
  return sum.Finish();
}

std::optional<std::string> ParseKey(std::string_view text) {
  if (text.size() == kKeyBytes) return std::string(text);
  if (text.ends_with('\n')) text.remove_suffix(1);
  if (text.size() != 2 * kKeyBytes) return std::nullopt;
  std::string key;
  for (size_t i = 0; i < text.size(); i += 2) {
    const int high = HexDigitValue(text[i]);
    const int low = HexDigitValue(text[i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    key.push_back(static_cast<char>(high * 16 + low));
  }
  return key;
}

Result<std::string> ReadKeyFile(FileSystem* files, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kSequential));
  std::string text(kKeyTextBytesMax, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t size, file->ReadAt(0, {text.data(), text.size()}));
  text.resize(size);
  std::optional<std::string> key = ParseKey(text);
  if (!key.has_value()) {
    return InvalidArgument(path +
                           " is no key file: want 32 random bytes or 64 hexadecimal digits "
                           "(create one with: openssl rand -hex 32)");
  }
  return std::move(*key);
}

Result<std::string> RandomBytes(size_t size) {
  std::string bytes(size, '\0');
  if (RAND_bytes(Bytes(&bytes), static_cast<int>(size)) != 1) {
    return Unavailable("the system provides no random bytes");
  }
  return bytes;
}

void Cipher::Free::operator()(evp_cipher_ctx_st* context) const { EVP_CIPHER_CTX_free(context); }

Cipher::Cipher(const Options& options)
    : key_(Hmac(options.key, "keel backup" + options.salt)),
      key_check_(DecodeFixed32(Hmac(key_, "key check").data())),
      context_(EVP_CIPHER_CTX_new()) {
  KEEL_CHECK(options.key.size() == kKeyBytes) << "an AES-256 key";
}

std::string Cipher::Seal(const Block& block) {
  std::string sealed(block.bytes.size() + kTagBytes, '\0');
  int size = 0;
  int rest = 0;
  EVP_CIPHER_CTX* const context = context_.get();
  const bool done = EVP_EncryptInit_ex(context, EVP_aes_256_gcm(), nullptr, Bytes(key_),
                                       Bytes(std::string_view(NonceOf(block.number)))) == 1 &&
                    EVP_EncryptUpdate(context, Bytes(&sealed), &size, Bytes(block.bytes),
                                      static_cast<int>(block.bytes.size())) == 1 &&
                    EVP_EncryptFinal_ex(context, Bytes(&sealed) + size, &rest) == 1 &&
                    EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, kTagBytes,
                                        Bytes(&sealed) + block.bytes.size()) == 1;
  KEEL_CHECK(done) << "AES-256-GCM";
  return sealed;
}

Result<std::string> Cipher::Open(const Block& block) {
  if (block.bytes.size() < kTagBytes)
    return DataLoss("an encrypted block has no authentication tag");
  const std::string_view body = block.bytes.substr(0, block.bytes.size() - kTagBytes);
  std::string tag(block.bytes.substr(body.size()));
  std::string plain(body.size(), '\0');
  int size = 0;
  int rest = 0;
  EVP_CIPHER_CTX* const context = context_.get();
  const bool done =
      EVP_DecryptInit_ex(context, EVP_aes_256_gcm(), nullptr, Bytes(key_),
                         Bytes(std::string_view(NonceOf(block.number)))) == 1 &&
      EVP_DecryptUpdate(context, Bytes(&plain), &size, Bytes(body),
                        static_cast<int>(body.size())) == 1 &&
      EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, kTagBytes, Bytes(&tag)) == 1 &&
      EVP_DecryptFinal_ex(context, Bytes(&plain) + size, &rest) == 1;
  if (!done) return DataLoss("an encrypted block was changed after it was written");
  return plain;
}

uint64_t Cipher::MaskFor(std::string_view place) const {
  return DecodeFixed64(Hmac(key_, place).data());
}

}  // namespace keel
