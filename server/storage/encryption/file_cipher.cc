#include "server/storage/encryption/file_cipher.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/magic.h"

namespace keel::encryption {

namespace {

constexpr uint32_t kHeaderFormat = 1;
constexpr size_t kCopyBytes = 48;
constexpr std::array<size_t, 2> kCopyOffsets = {0, kHeaderBytes / 2};
constexpr size_t kAesBlockBytes = 16;
// OpenSSL takes lengths as int.
constexpr size_t kUpdateBytesMax = size_t{1} << 30;

std::optional<FileHeader> DecodeCopy(std::string_view copy) {
  ByteReader reader(copy);
  std::string_view begin;
  uint32_t format = 0;
  uint32_t kind = 0;
  uint64_t key_id = 0;
  std::string_view salt;
  uint64_t checksum = 0;
  reader.ReadBytes(magic::kEncryptedFile.size(), &begin);
  reader.ReadFixed32(&format);
  reader.ReadFixed32(&kind);
  reader.ReadFixed64(&key_id);
  reader.ReadBytes(kSaltBytes, &salt);
  reader.ReadFixed64(&checksum);
  if (!reader.AtEnd() || begin != magic::kEncryptedFile || format != kHeaderFormat)
    return std::nullopt;
  if (checksum != Checksum(copy.substr(0, kCopyBytes - sizeof(checksum)))) return std::nullopt;
  const auto known = static_cast<FileKind>(kind);
  if (known != FileKind::kAppended && known != FileKind::kPreallocated) return std::nullopt;
  return FileHeader{.kind = known, .key_id = key_id, .salt = std::string(salt)};
}

// Each thread has one context for all files, because creating one takes longer than decrypting a
// value.
EVP_CIPHER_CTX* ThreadContext() {
  thread_local const auto context = [] {
    std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> created(EVP_CIPHER_CTX_new(),
                                                                            &EVP_CIPHER_CTX_free);
    KEEL_CHECK(created != nullptr &&
               EVP_EncryptInit_ex(created.get(), EVP_aes_256_ctr(), nullptr, nullptr, nullptr) == 1)
        << "OpenSSL provides no AES-256-CTR";
    return created;
  }();
  return context.get();
}

void ApplyKeyStream(EVP_CIPHER_CTX* context, std::string_view in, char* out) {
  for (size_t done = 0; done < in.size(); done += kUpdateBytesMax) {
    int count = 0;
    KEEL_CHECK(EVP_EncryptUpdate(context, reinterpret_cast<unsigned char*>(out + done), &count,
                                 reinterpret_cast<const unsigned char*>(in.data() + done),
                                 static_cast<int>(std::min(in.size() - done, kUpdateBytesMax))) ==
               1)
        << "AES-256-CTR";
  }
}

// Returns the start of the first word from `at` on that is zero, or that is not, as `is_zero` says.
// Without one it returns the end of the last whole word.
size_t FindWord(std::span<const char> bytes, size_t at, bool is_zero) {
  for (; at + kWordBytes <= bytes.size(); at += kWordBytes) {
    uint64_t word = 0;
    std::memcpy(&word, bytes.data() + at, kWordBytes);
    if ((word == 0) == is_zero) break;
  }
  return at;
}

}  // namespace

Result<FileHeader> NewHeader(const KeyRing& ring, FileKind kind) {
  KEEL_ASSIGN_OR_RETURN(std::string salt, RandomBytes(kSaltBytes));
  return FileHeader{.kind = kind, .key_id = ring.keys.back().id, .salt = std::move(salt)};
}

std::string EncodeHeader(const FileHeader& header) {
  std::string copy(magic::kEncryptedFile);
  AppendFixed32(&copy, kHeaderFormat);
  AppendFixed32(&copy, static_cast<uint32_t>(header.kind));
  AppendFixed64(&copy, header.key_id);
  copy += header.salt;
  AppendFixed64(&copy, Checksum(copy));
  std::string page(kHeaderBytes, '\0');
  for (const size_t offset : kCopyOffsets) page.replace(offset, kCopyBytes, copy);
  return page;
}

Result<std::optional<FileHeader>> ReadHeader(const ReadableFile& file) {
  std::array<char, kHeaderBytes> page;
  KEEL_ASSIGN_OR_RETURN(const size_t count, file.ReadAt(0, page));
  std::optional<FileHeader> header;
  if (count < page.size()) return header;
  for (const size_t offset : kCopyOffsets) {
    if (!header.has_value()) header = DecodeCopy({page.data() + offset, kCopyBytes});
  }
  return header;
}

FileCipher::FileCipher(const DataKey& key, const FileHeader& header)
    : kind_(header.kind), key_(Hmac(key.secret, "keel file" + header.salt)) {}

void FileCipher::Encrypt(uint64_t offset, std::string_view bytes, char* out) const {
  if (bytes.empty()) return;
  std::array<unsigned char, kAesBlockBytes> counter = {};
  uint64_t block = offset / kAesBlockBytes;
  for (size_t i = counter.size(); block != 0; block >>= 8) {
    counter[--i] = static_cast<unsigned char>(block);
  }
  EVP_CIPHER_CTX* const context = ThreadContext();
  KEEL_CHECK(EVP_EncryptInit_ex(context, nullptr, nullptr,
                                reinterpret_cast<const unsigned char*>(key_.data()),
                                counter.data()) == 1)
      << "AES-256-CTR";
  std::array<char, kAesBlockBytes> skipped = {};
  ApplyKeyStream(context, {skipped.data(), offset % kAesBlockBytes}, skipped.data());
  ApplyKeyStream(context, bytes, out);
}

void FileCipher::Decrypt(uint64_t offset, std::span<char> bytes) const {
  const auto decrypt = [&](size_t begin, size_t end) {
    Encrypt(offset + begin, {bytes.data() + begin, end - begin}, bytes.data() + begin);
  };
  size_t done = 0;
  if (kind_ == FileKind::kPreallocated) {
    size_t at = FindWord(bytes, (kWordBytes - offset % kWordBytes) % kWordBytes, true);
    for (; at + kWordBytes <= bytes.size(); at = FindWord(bytes, done, true)) {
      decrypt(done, at);
      done = FindWord(bytes, at, false);
    }
  }
  decrypt(done, bytes.size());
}

}  // namespace keel::encryption
