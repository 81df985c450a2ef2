// Sets up the encryption of a data directory at a start: checks the master key, rotates it, and
// encrypts a directory that is still plain.
//
// A crash at any moment is safe: the next start with the same keys continues. `disk` is the file
// system without encryption. All calls block; one thread at a time may make them.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"
#include "server/storage/encryption/key_ring.h"

namespace keel::encryption {

// Returns the paths of the log and the store.
[[nodiscard]] std::vector<std::string> EncryptedDirectories(const std::string& data_directory);
[[nodiscard]] std::string KeyRingPath(const std::string& data_directory);

// Returns whether a directory has encrypted files. It looks only at the first one with content.
[[nodiscard]] Result<bool> HasEncryptedFiles(FileSystem* disk, const std::string& directory);

struct DirectoryOptions {
  std::string data_directory;
  std::string key;           // the master key; empty: none was given
  std::string previous_key;  // the master key that `key` replaces; may be empty
};

// Checks that the keys can open the directory, which need not exist, and changes nothing. Returns
// UNAUTHENTICATED if the key is missing or wrong.
[[nodiscard]] Status CheckKeys(FileSystem* disk, const DirectoryOptions& options);

struct Progress {
  uint64_t done_bytes = 0;
  uint64_t total_bytes = 0;
};
// Called before each plain file is encrypted. An error stops the work.
using OnProgress = std::function<Status(const Progress&)>;

struct PreparedDirectory {
  KeyRing ring;
  bool has_rotated = false;
};

// Makes the directory fully encrypted under `options.key`, which must not be empty. The caller
// holds the directory's lock and has not opened the log or the store.
[[nodiscard]] Result<PreparedDirectory> PrepareDirectory(FileSystem* disk,
                                                         const DirectoryOptions& options,
                                                         const OnProgress& on_progress);

}  // namespace keel::encryption
