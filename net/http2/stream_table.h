// Maps the open streams of one HTTP/2 connection to their state.
//
// Each new stream has a higher id than the earlier ones, usually by two. So the table is a sorted
// array in which a lookup can compute the position from the id. If it is not there, a binary search
// finds it, so a peer cannot choose ids that make lookups slow. The values never move. A session
// owns the table, on its executor.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.h"
#include "net/rpc/rpc.h"

namespace keel::net {

template <class Value>
class StreamTable {
 public:
  // Adds a default value. `stream` must be higher than all streams that were added before.
  Value* Add(StreamId stream) {
    KEEL_CHECK(slots_.empty() || slots_.back().stream < stream)
        << "stream " << stream.value() << " was opened after a higher one";
    slots_.push_back({stream, std::make_unique<Value>()});
    ++size_;
    return slots_.back().value.get();
  }

  // Returns null if the table does not have the stream.
  [[nodiscard]] Value* Find(StreamId stream) const {
    const size_t position = PositionOf(stream);
    return position == slots_.size() ? nullptr : slots_[position].value.get();
  }

  // Removes the stream and returns its value, or null if the table does not have the stream.
  std::unique_ptr<Value> Remove(StreamId stream) {
    const size_t position = PositionOf(stream);
    if (position == slots_.size() || slots_[position].value == nullptr) return nullptr;
    std::unique_ptr<Value> value = std::move(slots_[position].value);
    --size_;
    if (slots_.size() > 2 * size_) DropEmptySlots();
    return value;
  }

  // Returns the streams in ascending order.
  [[nodiscard]] std::vector<StreamId> Streams() const {
    std::vector<StreamId> streams;
    for (const Slot& slot : slots_) {
      if (slot.value != nullptr) streams.push_back(slot.stream);
    }
    return streams;
  }

  [[nodiscard]] size_t size() const { return size_; }
  [[nodiscard]] bool empty() const { return size_ == 0; }

 private:
  struct Slot {
    StreamId stream;
    std::unique_ptr<Value> value;  // null once the stream is removed
  };
  // An idle connection keeps the memory for at most this many slots.
  static constexpr size_t kKeptSlotsMax = 256;

  // Returns slots_.size() if no slot has the stream.
  [[nodiscard]] size_t PositionOf(StreamId stream) const {
    const size_t end = slots_.size();
    if (end == 0 || slots_.back().stream < stream) return end;
    const uint64_t newer = (slots_.back().stream.value() - stream.value()) / 2;
    if (newer < end && slots_[end - 1 - newer].stream == stream) return end - 1 - newer;
    const auto found = std::partition_point(slots_.begin(), slots_.end(),
                                            [&](const Slot& slot) { return slot.stream < stream; });
    return found->stream == stream ? static_cast<size_t>(found - slots_.begin()) : end;
  }

  void DropEmptySlots() {
    std::erase_if(slots_, [](const Slot& slot) { return slot.value == nullptr; });
    if (size_ == 0 && slots_.capacity() > kKeptSlotsMax) slots_ = std::vector<Slot>();
  }

  std::vector<Slot> slots_;
  size_t size_ = 0;
};

}  // namespace keel::net
