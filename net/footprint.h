// Lists the memory that a connection needs for a request, so that it can be prefetched.
//
// With hundreds of busy connections, the state of each has left the processor's cache when its turn
// comes. It consists of a dozen objects that point to each other, so the processor would wait for
// them one by one. With a list, it loads them together, while it serves the previous connection.
//
// The addresses are only hints, which are never read and may be out of date. A footprint belongs to
// the executor of its connection.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>

#include "base/prefetch.h"

namespace keel::net {

template <class T>
void PrefetchObject(const T* object) {
  if (object != nullptr) PrefetchBytes(object, sizeof(T));
}

class Footprint {
 public:
  // With fewer connections, their state stays in the cache.
  static constexpr size_t kConnectionsMin = 48;

  void Clear() { count_ = 0; }
  void Add(const void* begin, size_t size_bytes) {
    if (begin == nullptr || count_ == parts_.size()) return;
    parts_[count_++] = {begin, std::min(size_bytes, kPartBytesMax)};
  }
  template <class T>
  void Add(const T* object) {
    Add(object, sizeof(T));
  }

  void Prefetch() const {
    for (const Part& part : std::span(parts_).first(count_)) PrefetchBytes(part.begin, part.bytes);
  }

 private:
  static constexpr size_t kPartBytesMax = 2048;

  struct Part {
    const void* begin = nullptr;
    size_t bytes = 0;
  };

  size_t count_ = 0;
  std::array<Part, 23> parts_;
};

// Calls `serve(i)` for each i below `count`. Before that, it prefetches the footprint of i + 2,
// and the memory that the footprint of i + 1 lists. `footprint_of(i)` may return null.
void ServeWithPrefetching(size_t count, const auto& footprint_of, const auto& serve) {
  for (size_t i = 0; i < count; ++i) {
    if (i + 2 < count) PrefetchObject(footprint_of(i + 2));
    const Footprint* const next = i + 1 < count ? footprint_of(i + 1) : nullptr;
    if (next != nullptr) next->Prefetch();
    serve(i);
  }
}

}  // namespace keel::net
