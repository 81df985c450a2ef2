// The data keys of a member, and the file in which the master key encrypts them.
//
// docs/design/encryption_format.md describes the file. A KeyRing is a plain value; the functions
// block.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::encryption {

struct DataKey {
  uint64_t id = 0;  // random, so that the keys of two members cannot be confused
  std::string secret;
};

struct KeyRing {
  std::vector<DataKey> keys;  // oldest first; new files use the last one
  // False until the first encryption has replaced every plain file.
  bool is_complete = false;

  // Returns null if the ring has no such key.
  [[nodiscard]] const DataKey* Find(uint64_t id) const;
  [[nodiscard]] Status AddRandomKey();
};

struct KeyRingFile {
  std::string path;
  std::string master_key;
};

// Returns UNAUTHENTICATED if another master key has encrypted the file, and DATA_LOSS if it is
// damaged.
[[nodiscard]] Result<KeyRing> ReadKeyRing(FileSystem* files, const KeyRingFile& file);
// Replaces the file atomically and durably.
[[nodiscard]] Status WriteKeyRing(FileSystem* files, const KeyRingFile& file, const KeyRing& ring);

}  // namespace keel::encryption
