// SHA-256, the derivation and wrapping of keys, and AES-256-GCM, by OpenSSL.
//
// A key file has 32 bytes, or the same as 64 hexadecimal digits and a newline. Each backup file is
// encrypted with its own key, the HMAC-SHA256 of a random salt under the key file's key. So one key
// file can protect any number of backups, and a nonce must be unique only within a file: the
// block's number serves as nonce. One thread at a time uses these classes.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "base/result.h"

struct evp_cipher_ctx_st;
struct evp_md_ctx_st;

namespace keel {

inline constexpr size_t kSumBytes = 32;
inline constexpr size_t kKeyBytes = 32;
inline constexpr size_t kSaltBytes = 16;
// The bytes that encryption adds to a block.
inline constexpr size_t kTagBytes = 16;

class Sha256 {
 public:
  Sha256();
  void Add(std::string_view bytes);
  // Returns the SHA-256 of the bytes added so far; the caller may add more afterwards.
  [[nodiscard]] std::string Finish() const;

 private:
  struct Free {
    void operator()(evp_md_ctx_st* context) const;
  };
  std::unique_ptr<evp_md_ctx_st, Free> context_;
};

[[nodiscard]] std::string Sha256Of(std::string_view bytes);

// One byte more than the longest form of a key. A reader reads this much, to detect longer input.
inline constexpr size_t kKeyTextBytesMax = 2 * kKeyBytes + 2;

// Returns the key that `text` contains in one of the two forms of a key file.
[[nodiscard]] std::optional<std::string> ParseKey(std::string_view text);
// Returns INVALID_ARGUMENT if the file does not contain a key.
[[nodiscard]] Result<std::string> ReadKeyFile(FileSystem* files, const std::string& path);
[[nodiscard]] Result<std::string> RandomBytes(size_t size);
// Returns the HMAC-SHA256 of `text`.
[[nodiscard]] std::string Hmac(std::string_view key, std::string_view text);
// Derives a key with HKDF-SHA256 (RFC 5869), without a salt. Each `info` gives an independent one.
[[nodiscard]] std::string Hkdf(std::string_view key, std::string_view info);
// Encrypts keys by AES key wrap with padding (RFC 5649), which needs no nonce. Requires some bytes.
[[nodiscard]] std::string WrapKeys(std::string_view key, std::string_view bytes);
// Returns nothing for another key, and for bytes that were changed.
[[nodiscard]] std::optional<std::string> UnwrapKeys(std::string_view key, std::string_view wrapped);

class Cipher {
 public:
  struct Options {
    std::string key;  // kKeyBytes bytes
    std::string salt;
  };
  explicit Cipher(const Options& options);

  // Depends on the key file. With it a reader can distinguish a wrong key from damage.
  [[nodiscard]] uint32_t key_check() const { return key_check_; }

  struct Block {
    uint64_t number = 0;
    std::string_view bytes;
  };
  // Returns the encrypted block, followed by its authentication tag.
  [[nodiscard]] std::string Seal(const Block& block);
  // Decrypts a block. Returns DATA_LOSS if Seal did not produce it with this key, salt and number.
  [[nodiscard]] Result<std::string> Open(const Block& block);

  // Returns a mask for a number that is stored outside of the encrypted blocks: the file contains
  // number ^ mask. Each `place` has its own mask.
  [[nodiscard]] uint64_t MaskFor(std::string_view place) const;

 private:
  struct Free {
    void operator()(evp_cipher_ctx_st* context) const;
  };
  std::string key_;
  uint32_t key_check_ = 0;
  std::unique_ptr<evp_cipher_ctx_st, Free> context_;
};

}  // namespace keel
