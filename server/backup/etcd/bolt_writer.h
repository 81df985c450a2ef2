// Writes a bbolt file as a stream, from records that arrive in order.
//
// The first page must name the root and the size of the file. So the writer gets the size of each
// bucket in advance, computes how many pages they need at most, and puts the root into the last
// one. Leaves of 64 KiB keep that estimate within 7% of the data. The file has no free list, like
// etcd's own; bbolt finds the unused pages when it opens the file. The writer keeps one leaf in
// memory, and one key for each earlier leaf. One thread at a time uses it.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace keel::backup {

class BoltWriter {
 public:
  // The numbers may be too large, but not too small.
  struct BucketSize {
    uint64_t records = 0;
    uint64_t bytes = 0;
    uint64_t key_bytes_max = 0;
    void Add(uint64_t key_bytes, uint64_t value_bytes);
  };
  explicit BoltWriter(const std::vector<BucketSize>& buckets);

  // Adds a record to the current bucket. Keys ascend.
  void Add(std::string_view key, std::string_view value);
  // Names the current bucket, and begins the next one. All names together must fit into a page.
  void EndBucket(std::string_view name);
  // Must be called after the last bucket, again and again until rest_bytes() is 0.
  void WriteEnd();

  // Returns the bytes that were written since the last call.
  [[nodiscard]] std::string Take() { return std::exchange(out_, {}); }
  // Returns the number of bytes that are not written yet.
  [[nodiscard]] uint64_t rest_bytes() const;

 private:
  struct Child {
    std::string first_key;
    uint64_t page = 0;
  };
  struct Element {
    uint32_t offset = 0;  // in data_
    uint32_t key_bytes = 0;
    uint64_t value_bytes_or_page = 0;
  };

  void AddElement(std::string_view key, std::string_view value, uint64_t value_bytes_or_page);
  // Writes the elements as one page.
  [[nodiscard]] Child WritePage(uint32_t kind, uint32_t leaf_flags = 0);

  uint64_t pages_ = 0;
  uint64_t next_page_ = 0;
  std::vector<Element> elements_;
  std::string data_;
  std::vector<Child> leaves_;
  std::map<std::string, uint64_t> roots_;
  std::string out_;
};

}  // namespace keel::backup
