// Open files that encrypt and decrypt their content and hide the header. EncryptedFiles creates
// them.
//
// Each owns the stored file, whose header is already durable. Threads are as in base/file_system.h.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/file_system.h"
#include "server/storage/encryption/file_cipher.h"

namespace keel::encryption {

// Returns the size of the content of a file that has `stored_bytes` on disk.
[[nodiscard]] inline uint64_t ContentBytes(uint64_t stored_bytes) {
  return stored_bytes > kHeaderBytes ? stored_bytes - kHeaderBytes : 0;
}

// Without a cipher, the file is empty.
[[nodiscard]] std::unique_ptr<ReadableFile> WrapReadable(std::unique_ptr<ReadableFile> stored,
                                                         std::optional<FileCipher> cipher);
[[nodiscard]] std::unique_ptr<AppendableFile> WrapAppendable(std::unique_ptr<AppendableFile> stored,
                                                             FileCipher cipher);
// `path` is for error messages.
[[nodiscard]] std::unique_ptr<WritableFile> WrapWritable(std::unique_ptr<WritableFile> stored,
                                                         FileCipher cipher, std::string path);

}  // namespace keel::encryption
