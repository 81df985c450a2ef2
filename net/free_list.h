// Reuses the memory of the small objects that every call creates.
//
// Each event loop has a list of free blocks for each size. Unlike a list in each connection, it
// returns the block that is most likely in the processor's cache, and costs an idle connection
// nothing. Any thread may allocate and free blocks; outside a loop it uses the allocator. With
// AddressSanitizer the lists stay empty, so they hide no bug.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>
#include <vector>

#if defined(__SANITIZE_ADDRESS__)
#define KEEL_HAS_ADDRESS_SANITIZER 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define KEEL_HAS_ADDRESS_SANITIZER 1
#endif
#endif

namespace keel::net {

// The most blocks in one list. Further blocks go back to the allocator.
#ifdef KEEL_HAS_ADDRESS_SANITIZER
inline constexpr size_t kFreeBlocksMax = 0;
#else
inline constexpr size_t kFreeBlocksMax = 512;
#endif

class FreeLists {
 public:
  FreeLists() = default;
  FreeLists(const FreeLists&) = delete;
  FreeLists& operator=(const FreeLists&) = delete;
  ~FreeLists() {
    for (List& list : lists_) {
      while (list.first != nullptr) ::operator delete(list.Pop());
    }
  }

  // Makes the calling thread use `lists`, which may be null. Returns those that it used before.
  static FreeLists* Use(FreeLists* lists) { return std::exchange(current_, lists); }

  template <size_t kBytes>
  [[nodiscard]] static void* Allocate() {
    List* const list = Find<kBytes>();
    if (list != nullptr && list->first != nullptr) return list->Pop();
    return ::operator new(StepsOf(kBytes) * kStepBytes);
  }

  template <size_t kBytes>
  static void Free(void* memory) {
    List* const list = Find<kBytes>();
    if (list == nullptr || list->size == kFreeBlocksMax) return ::operator delete(memory);
    ++list->size;
    list->first = new (memory) Block{list->first};
  }

 private:
  static constexpr size_t kStepBytes = 16;  // sizes are rounded up to a multiple of this
  static constexpr size_t kStepsMax = 128;

  struct Block {
    Block* next;
  };
  struct List {
    [[nodiscard]] Block* Pop() {
      --size;
      return std::exchange(first, first->next);
    }

    Block* first = nullptr;
    size_t size = 0;
  };

  static constexpr size_t StepsOf(size_t bytes) { return (bytes + kStepBytes - 1) / kStepBytes; }

  template <size_t kBytes>
  [[nodiscard]] static List* Find() {
    return current_ == nullptr ? nullptr : &std::get<StepsOf(kBytes) - 1>(current_->lists_);
  }

  static inline thread_local FreeLists* current_ = nullptr;
  std::array<List, kStepsMax> lists_;
};

// An allocator that takes single objects from the free list of their size.
template <class T>
struct FreeListAllocator {
  using value_type = T;

  FreeListAllocator() = default;
  template <class Other>
  explicit FreeListAllocator(const FreeListAllocator<Other>& /*other*/) {}

  [[nodiscard]] T* allocate(size_t count) {
    static_assert(alignof(T) <= __STDCPP_DEFAULT_NEW_ALIGNMENT__);
    if (count != 1) return std::allocator<T>().allocate(count);
    return static_cast<T*>(FreeLists::Allocate<sizeof(T)>());
  }
  void deallocate(T* memory, size_t count) {
    if (count != 1) return std::allocator<T>().deallocate(memory, count);
    FreeLists::Free<sizeof(T)>(memory);
  }

  friend bool operator==(const FreeListAllocator&, const FreeListAllocator&) = default;
};

// For a vector that mostly holds one element.
template <class T>
using FreeListVector = std::vector<T, FreeListAllocator<T>>;

// A base class that makes `new T` and `delete` use a free list. T must be final.
template <class T>
struct UsesFreeList {
  [[nodiscard]] static void* operator new(size_t /*size_bytes*/) {
    static_assert(std::is_final_v<T>);
    return FreeListAllocator<T>().allocate(1);
  }
  static void operator delete(void* memory) { FreeLists::Free<sizeof(T)>(memory); }
};

}  // namespace keel::net
