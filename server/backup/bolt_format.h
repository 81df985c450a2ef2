// The file format of bbolt, the B+ tree in which etcd keeps its data. Numbers are little-endian.
//
//   page      number (8), kind (2), elements (2), further pages that belong to it (4)
//   leaf      elements {flags (4), distance to its key (4), key bytes (4), value bytes (4)}
//   branch    elements {distance to its key (4), key bytes (4), page of the child (8)}
//   meta      magic, version, page size, flags (4 each), root bucket (16), page of the free list,
//             number of pages, transaction, FNV-1a of these fields (8 each)
//   bucket    root page (8), sequence (8); if the root is 0, a leaf page follows in the value
//
// Pages 0 and 1 are meta pages, and the valid one with the later transaction counts. The keys of
// the root bucket are the names of the other buckets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/coding.h"

namespace keel::backup::bolt {

inline constexpr uint32_t kMagic = 0xed0cdaed;
inline constexpr uint32_t kVersion = 2;
inline constexpr size_t kPageBytes = 4096;
inline constexpr size_t kPageHeaderBytes = 16;
inline constexpr size_t kElementBytes = 16;
inline constexpr size_t kBucketBytes = 16;
inline constexpr size_t kMetaCheckedBytes = 56;

inline constexpr uint32_t kBranch = 1;
inline constexpr uint32_t kLeaf = 2;
inline constexpr uint32_t kMeta = 4;
inline constexpr uint32_t kIsBucket = 1;  // a flag of a leaf's element

[[nodiscard]] inline uint64_t MetaChecksum(std::string_view meta) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : meta.substr(0, kMetaCheckedBytes)) {
    hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  }
  return hash;
}

}  // namespace keel::backup::bolt

namespace keel::backup {

// Returns whether a file or stream that begins with these bytes is a bbolt file.
[[nodiscard]] inline bool IsBoltFile(std::string_view begin) {
  return begin.size() >= bolt::kPageHeaderBytes + 4 &&
         DecodeFixed32(begin.data() + bolt::kPageHeaderBytes) == bolt::kMagic;
}

}  // namespace keel::backup
