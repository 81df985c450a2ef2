#include "net/output_queue.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace keel::net {

namespace {

// A block that follows a full one is twice as large, within these limits.
constexpr size_t kFirstBlockBytes = 2 * 1024;
constexpr size_t kBlockBytes = 28 * 1024;
// A block is freed only when all of it is written, but its written part no longer counts.
constexpr size_t kBlockBytesMax = 32 * 1024;

}  // namespace

std::string_view OutputQueue::ViewOf(const Piece& piece) {
  if (const auto* block = std::get_if<std::string>(&piece)) return *block;
  return std::get<Shared>(piece).part;
}

void OutputQueue::Append(std::string_view bytes) {
  for (; bytes.size() > kBlockBytesMax; bytes.remove_prefix(kBlockBytesMax)) {
    Append(bytes.substr(0, kBlockBytesMax));
  }
  if (bytes.empty()) return;
  size_bytes_ += bytes.size();
  auto* block = pieces_.empty() ? nullptr : std::get_if<std::string>(&pieces_.back());
  // A new block costs less than copying a full one.
  if (block == nullptr || block->capacity() - block->size() < bytes.size()) {
    const size_t size_bytes =
        block == nullptr ? kFirstBlockBytes : std::min(2 * block->capacity(), kBlockBytes);
    pieces_.PushBack(std::exchange(spare_, {}));
    block = &std::get<std::string>(pieces_.back());
    block->reserve(std::max(size_bytes, bytes.size()));
  }
  block->append(bytes);
}

void OutputQueue::AppendShared(const Payload& payload, std::string_view part) {
  if (part.size() < kShareBytesMin) return Append(part);
  size_bytes_ += part.size();
  pieces_.PushBack(Shared{payload, part});
}

void OutputQueue::Gather(size_t spans_max, std::vector<std::string_view>* spans) const {
  spans->clear();
  size_t offset = front_offset_;
  for (size_t i = 0; i < std::min(pieces_.size(), spans_max); ++i) {
    spans->push_back(ViewOf(pieces_[i]).substr(offset));
    offset = 0;
  }
}

void OutputQueue::Consume(size_t bytes) {
  KEEL_CHECK(bytes <= size_bytes_) << "Consume was called for more bytes than are queued";
  size_bytes_ -= bytes;
  while (bytes > 0) {
    Piece& front = pieces_.front();
    const size_t left = ViewOf(front).size() - front_offset_;
    if (bytes < left) {
      front_offset_ += bytes;
      return;
    }
    bytes -= left;
    front_offset_ = 0;
    if (auto* block = std::get_if<std::string>(&front); block != nullptr &&
                                                        spare_.capacity() < kFirstBlockBytes &&
                                                        block->capacity() <= kShareBytesMin) {
      // An idle connection keeps one small block and frees the rest.
      block->clear();
      spare_ = std::move(*block);
    }
    pieces_.PopFront();
  }
}

void OutputQueue::Clear() {
  pieces_ = {};
  front_offset_ = 0;
  size_bytes_ = 0;
}

}  // namespace keel::net
