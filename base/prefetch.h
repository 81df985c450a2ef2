// Asks the processor to load memory into its cache before it is used. The addresses are only hints,
// so they may be invalid.
#pragma once

#include <cstddef>
#include <cstdint>

namespace keel {

inline void PrefetchBytes(const void* begin, size_t size_bytes) {
  constexpr uintptr_t kLineBytes = 64;
  const auto first = reinterpret_cast<uintptr_t>(begin);
  for (uintptr_t line = first & ~(kLineBytes - 1); line < first + size_bytes; line += kLineBytes) {
    __builtin_prefetch(reinterpret_cast<const void*>(line));  // NOLINT(performance-no-int-to-ptr)
  }
}

}  // namespace keel
