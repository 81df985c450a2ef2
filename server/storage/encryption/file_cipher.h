// The header of an encrypted file, and AES-256-CTR with the file's own key.
//
// docs/design/encryption_format.md describes both. A FileCipher is immutable, so many threads may
// use it at once. Offsets count from the end of the header.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "base/result.h"
#include "server/storage/encryption/key_ring.h"

namespace keel::encryption {

// The header fills a page, so that the pages of the content are pages of the file too.
inline constexpr uint64_t kHeaderBytes = kFilePageBytes;
// The unit in which kPreallocated files are written.
inline constexpr uint64_t kWordBytes = 8;

enum class FileKind : uint8_t {
  kAppended = 1,      // every byte is encrypted
  kPreallocated = 2,  // an aligned word that is stored as zeros is read as zeros
};

struct FileHeader {
  FileKind kind = FileKind::kAppended;
  uint64_t key_id = 0;
  std::string salt;
};

// Returns a header with a random salt and the newest key of the ring.
[[nodiscard]] Result<FileHeader> NewHeader(const KeyRing& ring, FileKind kind);
[[nodiscard]] std::string EncodeHeader(const FileHeader& header);
// Returns the first valid copy of the header, or nothing if the file has none.
[[nodiscard]] Result<std::optional<FileHeader>> ReadHeader(const ReadableFile& file);

class FileCipher {
 public:
  FileCipher(const DataKey& key, const FileHeader& header);

  [[nodiscard]] FileKind kind() const { return kind_; }

  // Encrypts `bytes`, which belong at `offset`, into `out`. Both may be the same memory.
  void Encrypt(uint64_t offset, std::string_view bytes, char* out) const;
  // Decrypts in place. In a kPreallocated file it leaves words of zeros as they are, if they lie
  // completely in `bytes`.
  void Decrypt(uint64_t offset, std::span<char> bytes) const;

 private:
  FileKind kind_;
  std::string key_;
};

// Returns whether all bytes are zero.
[[nodiscard]] inline bool IsZero(std::string_view bytes) {
  return bytes.find_first_not_of('\0') == std::string_view::npos;
}

}  // namespace keel::encryption
