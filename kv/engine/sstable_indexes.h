// Measures the memory that the indexes of LevelDB's SSTables need.
//
// LevelDB keeps the whole index of each open SSTable in memory, and limits only the number of open
// SSTables. An index has a key of each block, so long keys make it many times larger than usual. No
// option of LevelDB bounds that, so the member refuses long keys by this measure
// (server/api/limits/memory_shares.h). It covers closed SSTables too, because a read may open them.
// It leaves out replaced SSTables, which an idle LevelDB may keep until its next compaction.
//
// Keys that compress well first lie in small SSTables, which a compaction may merge at any time.
// So a small SSTable counts as a part of a full one, and the measure depends only on the data.
//
// The engine owns it. Any thread may use it.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kv/engine/level_log.h"

namespace keel::kv {

// A compaction fills SSTables up to this size, unless the disk is small.
inline constexpr uint64_t kFullSSTableBytes = uint64_t{4} << 20;
// The index and the Bloom filter of a full SSTable of short keys with small values have this size.
inline constexpr uint64_t kUsualOpenSSTableBytes = uint64_t{320} << 10;

class SSTableIndexes {
 public:
  explicit SSTableIndexes(size_t open_sstables_max) : open_sstables_max_(open_sstables_max) {}

  // LevelDB has read this block as the index of an SSTable. Returns its size, for OnClosed().
  uint64_t OnOpened(const std::string& path, std::string_view block);
  void OnClosed(uint64_t index_bytes) { open_bytes_ -= index_bytes; }
  void OnRemoved(const std::string& path) { Note(path, 0); }
  // Measures an SSTable of an earlier start. It ignores damage, which the first real read reports.
  void Measure(FileSystem* files, const std::string& path, uint64_t size_bytes);
  // Computes the results below. LevelDB opens a new SSTable before it adds it to the MANIFEST.
  void OnManifestChanged(const Manifest& manifest);

  // Returns the memory of the indexes of the open SSTables.
  [[nodiscard]] uint64_t open_bytes() const { return open_bytes_; }
  // Returns how much more than usual they would need if the SSTables with the largest were open.
  [[nodiscard]] uint64_t excess_bytes() const { return excess_bytes_; }
  // Returns what that can become while the keys are deleted and compacted.
  [[nodiscard]] uint64_t peak_bytes() const { return peak_bytes_; }

 private:
  void Note(const std::string& path, uint64_t index_bytes);

  const size_t open_sstables_max_;
  Mutex mutex_;
  std::map<uint64_t, uint64_t> index_sizes_ KEEL_GUARDED_BY(mutex_);  // by number
  std::atomic<uint64_t> open_bytes_ = 0;
  std::atomic<uint64_t> excess_bytes_ = 0;
  std::atomic<uint64_t> peak_bytes_ = 0;
};

}  // namespace keel::kv
