#include "kv/engine/sstable_indexes.h"

#include <leveldb/options.h>

#include <algorithm>
#include <functional>
#include <span>
#include <vector>

#include "base/coding.h"
#include "base/numbers.h"

namespace keel::kv {

namespace {

// An SSTable ends with its index and a footer. Each block ends with its compression and a checksum.
constexpr size_t kSSTableFooterBytes = 48;
constexpr size_t kBlockTrailerBytes = 5;

// Snappy begins with the full size.
uint64_t UncompressedBytes(std::string_view head, char compression, uint64_t stored_bytes) {
  if (compression == leveldb::kSnappyCompression) ByteReader(head).ReadVarint64(&stored_bytes);
  return stored_bytes;
}

// By how much the index of an SSTable is larger than usual.
struct Excess {
  uint64_t bytes = 0;
  uint64_t sstable_bytes = 0;  // at most that of a full SSTable

  [[nodiscard]] double Density() const {
    return static_cast<double>(bytes) / static_cast<double>(sstable_bytes);
  }
};

// Returns the sum for the SSTables at the front that have this size together.
uint64_t SumFirst(std::span<const Excess> excesses, uint64_t room_bytes) {
  uint64_t sum_bytes = 0;
  for (const Excess& each : excesses) {
    if (each.sstable_bytes > room_bytes)
      return sum_bytes + each.bytes * room_bytes / each.sstable_bytes;
    room_bytes -= each.sstable_bytes;
    sum_bytes += each.bytes;
  }
  return sum_bytes;
}

}  // namespace

uint64_t SSTableIndexes::OnOpened(const std::string& path, std::string_view block) {
  if (block.size() < kBlockTrailerBytes) return 0;
  const size_t stored_bytes = block.size() - kBlockTrailerBytes;
  const uint64_t index_bytes = UncompressedBytes(block, block[stored_bytes], stored_bytes);
  open_bytes_ += index_bytes;
  Note(path, index_bytes);
  return index_bytes;
}

void SSTableIndexes::Measure(FileSystem* files, const std::string& path, uint64_t size_bytes) {
  std::string tail(kBlockTrailerBytes + kSSTableFooterBytes, '\0');
  std::string head(kBlockTrailerBytes, '\0');
  const auto file = files->OpenReadable(path, AccessPattern::kMixed);
  if (!file.ok() || size_bytes < tail.size()) return;
  const uint64_t tail_offset = size_bytes - tail.size();
  if (!(*file)->ReadAt(tail_offset, std::span(tail)).ok()) return;
  // The footer has the offset and the size of two blocks. The second one is the index.
  ByteReader footer(std::string_view(tail).substr(kBlockTrailerBytes));
  uint64_t offset = 0;
  uint64_t stored_bytes = 0;
  for (int block = 0; block < 2; ++block) {
    if (!footer.ReadVarint64(&offset) || !footer.ReadVarint64(&stored_bytes)) return;
  }
  if (offset > tail_offset || stored_bytes != tail_offset - offset) return;
  if (!(*file)->ReadAt(offset, std::span(head)).ok()) return;
  Note(path, UncompressedBytes(head, tail.front(), stored_bytes));
}

void SSTableIndexes::Note(const std::string& path, uint64_t index_bytes) {
  const std::string_view name = std::string_view(path).substr(path.rfind('/') + 1);
  // LevelDB gives all its files different numbers.
  const uint64_t number = ParseNumber<uint64_t>(name.substr(0, name.find('.'))).value_or(0);
  const MutexLock lock(&mutex_);
  if (index_bytes == 0) {
    index_sizes_.erase(number);
  } else {
    index_sizes_[number] = index_bytes;
  }
}

void SSTableIndexes::OnManifestChanged(const Manifest& manifest) {
  const MutexLock lock(&mutex_);
  std::vector<Excess> excesses;
  for (const auto& [number, index_bytes] : index_sizes_) {
    const auto sstable = manifest.sstables.find(number);
    if (sstable == manifest.sstables.end()) continue;
    const uint64_t size_bytes =
        std::clamp<uint64_t>(sstable->second.size_bytes, 1, kFullSSTableBytes);
    const uint64_t usual_bytes = kUsualOpenSSTableBytes * size_bytes / kFullSSTableBytes;
    if (index_bytes > usual_bytes) excesses.push_back({index_bytes - usual_bytes, size_bytes});
  }
  std::ranges::sort(excesses, std::greater(), &Excess::Density);
  const uint64_t room_bytes = open_sstables_max_ * kFullSSTableBytes;
  excess_bytes_ = SumFirst(excesses, room_bytes);
  // A deletion writes each key again, and a compaction both versions. No more SSTables are open.
  constexpr uint64_t kCopies = 4;
  peak_bytes_ = kCopies * SumFirst(excesses, room_bytes / kCopies);
}

}  // namespace keel::kv
