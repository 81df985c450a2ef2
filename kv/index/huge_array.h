// An array of zeros for a cache. It takes memory only where it is used.
//
// A cache is read at random, so with small pages nearly each access would also miss the processor's
// page table cache. The array asks for huge pages; the kernel may ignore that.
#pragma once

#include <sys/mman.h>

#include <cstddef>
#include <memory>

#include "base/check.h"

namespace keel::kv {

struct Unmap {
  size_t size_bytes;
  void operator()(void* memory) const { ::munmap(memory, size_bytes); }
};

template <class Element>
using HugeArray = std::unique_ptr<Element[], Unmap>;

template <class Element>
[[nodiscard]] HugeArray<Element> MakeHugeArray(size_t count) {
  const size_t size_bytes = count * sizeof(Element);
  void* const zeros =
      ::mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  KEEL_CHECK(zeros != MAP_FAILED) << "cannot allocate a cache: out of memory";
  (void)::madvise(zeros, size_bytes, MADV_HUGEPAGE);
  return {static_cast<Element*>(zeros), Unmap{size_bytes}};
}

}  // namespace keel::kv
