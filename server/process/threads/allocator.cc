#include "server/process/threads/allocator.h"

#include <fcntl.h>
#include <unistd.h>

#include <sstream>

// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] int mallctl(const char* name, void* old_value, size_t* old_bytes,
                                     void* new_value, size_t new_bytes);

namespace keel::server {

size_t ProcessMemoryBytes() {
  // The file stays open, because the process may run out of descriptors.
  static const int kFile = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  char text[128] = {};
  if (::pread(kFile, text, sizeof(text) - 1, 0) <= 0) return 0;
  size_t mapped_pages = 0;
  size_t resident_pages = 0;
  size_t file_pages = 0;
  std::istringstream(text) >> mapped_pages >> resident_pages >> file_pages;
  return (resident_pages - file_pages) * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

void ReleaseFreePages() {
  // The number stands for all arenas.
  if (mallctl != nullptr) (void)mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

void UseOwnArena() {
  unsigned arena = 0;
  size_t size_bytes = sizeof(arena);
  if (mallctl == nullptr || mallctl("arenas.create", &arena, &size_bytes, nullptr, 0) != 0) return;
  (void)mallctl("thread.arena", nullptr, nullptr, &arena, size_bytes);
}

}  // namespace keel::server
