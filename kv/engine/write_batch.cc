#include "kv/engine/write_batch.h"

#include <memory>

#include "base/check.h"

namespace keel::kv {

namespace {

// This is enough for the records between two syncs of the engine.
constexpr size_t kKeptBytesMax = size_t{2} << 20;

}  // namespace

void WriteBatch::Put(std::string_view key, std::string_view value) {
  updates_.Put(ToSlice(key), ToSlice(value));
  ++count_;
}

void WriteBatch::Delete(std::string_view key) {
  updates_.Delete(ToSlice(key));
  ++count_;
}

void WriteBatch::Append(const WriteBatch& other) {
  updates_.Append(other.updates_);
  count_ += other.count_;
}

void WriteBatch::Clear() {
  count_ = 0;
  if (size_bytes() <= kKeptBytesMax) {
    updates_.Clear();
    return;
  }
  // Clear and assignment would keep the memory.
  std::destroy_at(&updates_);
  std::construct_at(&updates_);
}

void WriteBatch::Visit(leveldb::WriteBatch::Handler* handler) const {
  KEEL_CHECK(updates_.Iterate(handler).ok()) << "a write batch in memory is malformed";
}

}  // namespace keel::kv
