// Counts the allocations of each thread of a program that loads this library with LD_PRELOAD. The
// program's own allocator still does the work.
//
// COUNT_ALLOCATIONS_FILE names a file with a 64-bit counter for every possible thread id, which
// profile_bench.py reads while the program runs.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <new>

namespace {

uint64_t* counters = nullptr;
[[gnu::tls_model("initial-exec")]] thread_local uint64_t* counter = nullptr;

[[gnu::constructor]] void MapCounters() {
  const char* const path = std::getenv("COUNT_ALLOCATIONS_FILE");
  const int file = path == nullptr ? -1 : ::open(path, O_RDWR | O_CLOEXEC);
  if (file < 0) return;
  const auto size = static_cast<size_t>(::lseek(file, 0, SEEK_END));
  void* const address = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (address != MAP_FAILED) counters = static_cast<uint64_t*>(address);
  ::close(file);
}

// Counts a call, and passes it on to the function that kOurs hides.
template <auto kOurs, typename... Sizes>
void* Forward(const char* name, Sizes... sizes) {
  static const auto next = reinterpret_cast<void* (*)(Sizes...)>(::dlsym(RTLD_NEXT, name));
  if (counter == nullptr && counters != nullptr) counter = &counters[::gettid()];
  if (counter != nullptr) ++*counter;
  return next(sizes...);
}

void* OrAbort(void* memory) {
  if (memory == nullptr) std::abort();
  return memory;
}

}  // namespace

// NOLINTBEGIN: the names and parameters are those of the standard library, which also frees.
extern "C" {
void* malloc(size_t size) noexcept { return Forward<malloc>("malloc", size); }
void* calloc(size_t count, size_t size) noexcept { return Forward<calloc>("calloc", count, size); }
void* realloc(void* old, size_t size) noexcept { return Forward<realloc>("realloc", old, size); }
void* aligned_alloc(size_t alignment, size_t size) noexcept {
  return Forward<aligned_alloc>("aligned_alloc", alignment, size);
}
}

// jemalloc has its own operator new, which does not call malloc.
void* operator new(size_t size) { return OrAbort(malloc(size)); }
void* operator new[](size_t size) { return OrAbort(malloc(size)); }
void* operator new(size_t size, const std::nothrow_t&) noexcept { return malloc(size); }
void* operator new(size_t size, std::align_val_t alignment) {
  return OrAbort(aligned_alloc(static_cast<size_t>(alignment), size));
}
// NOLINTEND
