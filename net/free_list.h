// Reuses the memory of the small objects that every call creates.
//
// Each thread has a list of free blocks for each size. Unlike a list in each connection, it returns
// the block that is most likely in the processor's cache, and costs an idle connection nothing. Any
// thread may free a block. With AddressSanitizer the lists stay empty, so they hide no bug.
#pragma once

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

template <size_t kBytes>
class FreeList {
 public:
  [[nodiscard]] static void* Allocate() {
    if (first_ == nullptr) return AllocateNew();
    ++room_;
    return std::exchange(first_, first_->next);
  }

  static void Free(void* memory) {
    if (room_ == 0) return ::operator delete(memory);
    --room_;
    first_ = new (memory) Block{first_};
  }

 private:
  struct Block {
    Block* next;
  };
  static_assert(kBytes >= sizeof(Block));

  // A list has room only from its thread's first allocation until the thread ends.
  struct Owner {
    Owner() { room_ = kFreeBlocksMax; }
    ~Owner() {
      room_ = 0;
      while (first_ != nullptr) ::operator delete(std::exchange(first_, first_->next));
    }
  };

  [[nodiscard]] static void* AllocateNew() {
    thread_local const Owner owner;
    return ::operator new(kBytes);
  }

  static inline thread_local Block* first_ = nullptr;
  static inline thread_local size_t room_ = 0;
};

// An allocator that takes single objects from the FreeList of their size.
template <class T>
struct FreeListAllocator {
  using value_type = T;

  FreeListAllocator() = default;
  template <class Other>
  explicit FreeListAllocator(const FreeListAllocator<Other>& /*other*/) {}

  [[nodiscard]] T* allocate(size_t count) {
    static_assert(alignof(T) <= __STDCPP_DEFAULT_NEW_ALIGNMENT__);
    if (count != 1) return std::allocator<T>().allocate(count);
    return static_cast<T*>(FreeList<sizeof(T)>::Allocate());
  }
  void deallocate(T* memory, size_t count) {
    if (count != 1) return std::allocator<T>().deallocate(memory, count);
    FreeList<sizeof(T)>::Free(memory);
  }

  friend bool operator==(const FreeListAllocator&, const FreeListAllocator&) = default;
};

// For a vector that mostly holds one element.
template <class T>
using FreeListVector = std::vector<T, FreeListAllocator<T>>;

// A base class that makes `new T` and `delete` use a FreeList. T must be final.
template <class T>
struct UsesFreeList {
  [[nodiscard]] static void* operator new(size_t /*size_bytes*/) {
    static_assert(std::is_final_v<T>);
    return FreeListAllocator<T>().allocate(1);
  }
  static void operator delete(void* memory) { FreeList<sizeof(T)>::Free(memory); }
};

// Keeps used objects of this thread as they are, so that their strings keep their memory too.
template <class T>
class UsedObjects {
 public:
  [[nodiscard]] static std::unique_ptr<T> TakeOrMake() {
    if (objects_.empty()) return std::make_unique<T>();
    std::unique_ptr<T> object = std::move(objects_.back());
    objects_.pop_back();
    return object;
  }
  static void Keep(std::unique_ptr<T> object) {
    if (objects_.size() + 1 <= kFreeBlocksMax) objects_.push_back(std::move(object));
  }

 private:
  static inline thread_local std::vector<std::unique_ptr<T>> objects_;
};

}  // namespace keel::net
