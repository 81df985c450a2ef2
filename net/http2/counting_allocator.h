// C's allocation functions for a library that takes them as callbacks. They count the bytes in use,
// so that the library's memory for a connection can be limited.
//
// The last argument of each function is the CountingAllocator, which must outlive the memory. One
// thread at a time may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>

namespace keel::net {

class CountingAllocator {
 public:
  [[nodiscard]] size_t bytes() const { return bytes_; }

  static void* Malloc(size_t size_bytes, void* self) { return Realloc(nullptr, size_bytes, self); }

  static void* Calloc(size_t count, size_t each_bytes, void* self) {
    if (each_bytes != 0 && count > SIZE_MAX / each_bytes) return nullptr;
    void* const memory = Malloc(count * each_bytes, self);
    return memory == nullptr ? nullptr : std::memset(memory, 0, count * each_bytes);
  }

  static void* Realloc(void* memory, size_t size_bytes, void* self) {
    if (size_bytes > SIZE_MAX - sizeof(Prefix)) return nullptr;
    Prefix* const old = memory == nullptr ? nullptr : static_cast<Prefix*>(memory) - 1;
    const size_t old_bytes = old == nullptr ? 0 : old->size_bytes;
    auto* const block = static_cast<Prefix*>(std::realloc(old, sizeof(Prefix) + size_bytes));
    if (block == nullptr) return nullptr;
    block->size_bytes = sizeof(Prefix) + size_bytes;
    static_cast<CountingAllocator*>(self)->bytes_ += block->size_bytes - old_bytes;
    return block + 1;
  }

  static void Free(void* memory, void* self) {
    if (memory == nullptr) return;
    Prefix* const block = static_cast<Prefix*>(memory) - 1;
    static_cast<CountingAllocator*>(self)->bytes_ -= block->size_bytes;
    std::free(block);
  }

 private:
  struct alignas(std::max_align_t) Prefix {
    size_t size_bytes;
  };

  size_t bytes_ = 0;
};

}  // namespace keel::net
