// Measures the memory of the process, and controls jemalloc. With another allocator, such as that
// of a sanitizer, the controls do nothing. Any thread may call these functions.
#pragma once

#include <cstddef>

namespace keel::server {

// Returns the resident memory without the pages of files, which the kernel can take back.
[[nodiscard]] size_t ProcessMemoryBytes();
void ReleaseFreePages();
// The other threads share one arena (main.cc), and then never wait for this one to unlock it.
void UseOwnArena();

}  // namespace keel::server
