// Puts and deletes that an engine applies atomically.
//
// One thread at a time owns a batch, which copies its keys and values. Operations take effect in
// order, so the last one for a key wins. The batch uses LevelDB's own format, so that LevelDB can
// take it without another copy.
#pragma once

#include <leveldb/write_batch.h>

#include <cstddef>
#include <string_view>

namespace keel::kv {

[[nodiscard]] inline leveldb::Slice ToSlice(std::string_view bytes) {
  return {bytes.data(), bytes.size()};
}

class WriteBatch {
 public:
  void Put(std::string_view key, std::string_view value);
  void Delete(std::string_view key);
  void Append(const WriteBatch& other);
  // Removes all operations. Keeps the memory unless it is large.
  void Clear();

  [[nodiscard]] bool empty() const { return count_ == 0; }
  [[nodiscard]] size_t count() const { return count_; }
  [[nodiscard]] size_t size_bytes() const { return updates_.ApproximateSize(); }

  // Calls put(key, value) and remove(key) in the order of the operations. The views are valid until
  // the batch changes.
  template <class OnPut, class OnDelete>
  void ForEach(const OnPut& put, const OnDelete& remove) const {
    Caller<OnPut, OnDelete> caller(put, remove);
    Visit(&caller);
  }

  // Returns the batch for LevelDB, which writes a sequence number into it but changes no operation.
  [[nodiscard]] leveldb::WriteBatch* updates() const { return &updates_; }

 private:
  template <class OnPut, class OnDelete>
  class Caller final : public leveldb::WriteBatch::Handler {
   public:
    Caller(const OnPut& put, const OnDelete& remove) : put_(put), remove_(remove) {}
    void Put(const leveldb::Slice& key, const leveldb::Slice& value) override {
      put_(std::string_view(key.data(), key.size()), std::string_view(value.data(), value.size()));
    }
    void Delete(const leveldb::Slice& key) override {
      remove_(std::string_view(key.data(), key.size()));
    }

   private:
    const OnPut& put_;
    const OnDelete& remove_;
  };

  void Visit(leveldb::WriteBatch::Handler* handler) const;

  mutable leveldb::WriteBatch updates_;
  size_t count_ = 0;
};

}  // namespace keel::kv
