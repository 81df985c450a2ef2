// A function that can be called at most once, and that may own objects that cannot be copied, such
// as buffers, promises and files.
//
// The call destroys the function with everything that it owns. One thread at a time may use a
// OnceCallback. A function of up to three pointers is stored in place, and a larger one on the
// heap.
//
// A function that takes a OnceCallback for its result must call it, except when the process shuts
// down. A Task that never runs is only destroyed.
#pragma once

#include <concepts>
#include <cstddef>
#include <new>
#include <type_traits>
#include <utility>

#include "base/check.h"

namespace keel {

template <class... Args>
class OnceCallback {
 public:
  OnceCallback() = default;

  // The conversion is implicit, so that a lambda can be passed directly.
  template <class Callable>
    requires(!std::same_as<std::remove_cvref_t<Callable>, OnceCallback> &&
             std::invocable<Callable&, Args...>)
  // NOLINTNEXTLINE(google-explicit-constructor, bugprone-forwarding-reference-overload)
  OnceCallback(Callable&& callable) {
    using Function = std::decay_t<Callable>;
    if constexpr (kFits<Function>) {
      new (storage_) Function(std::forward<Callable>(callable));
      operations_ = &InPlace<Function>::kOperations;
    } else {
      new (storage_) Function*(new Function(std::forward<Callable>(callable)));
      operations_ = &OnHeap<Function>::kOperations;
    }
  }
  OnceCallback(OnceCallback&& other) noexcept { TakeFrom(&other); }
  OnceCallback& operator=(OnceCallback&& other) noexcept {
    // The old function is destroyed last, because it may own `other`.
    const OnceCallback old(std::move(*this));
    TakeFrom(&other);
    return *this;
  }
  ~OnceCallback() {
    // NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): each constructor sets it.
    if (operations_ != nullptr) operations_->move(storage_, nullptr);
  }

  [[nodiscard]] explicit operator bool() const { return operations_ != nullptr; }

  void operator()(Args... args) {
    KEEL_CHECK(operations_ != nullptr) << "an empty callback was called, or one was called twice";
    std::exchange(operations_, nullptr)->run(storage_, std::move(args)...);
  }

 private:
  static constexpr size_t kStorageBytes = 3 * sizeof(void*);
  template <class Function>
  static constexpr bool kFits =
      // NOLINTNEXTLINE(misc-redundant-expression): only for some functions are both tests the same.
      sizeof(Function) <= kStorageBytes && alignof(Function) <= alignof(void*) &&
      std::is_nothrow_move_constructible_v<Function>;

  // Each operation ends the life of the function in `storage`, so the caller must not destroy it.
  struct Operations {
    // Takes the function out before it calls it, because it may destroy or replace the callback.
    void (*run)(void* storage, Args&&... args);
    // Destroys the function if `to` is null.
    void (*move)(void* storage, void* to);
  };

  template <class Function>
  struct InPlace {
    static void Run(void* storage, Args&&... args) {
      Function function(std::move(*static_cast<Function*>(storage)));
      static_cast<Function*>(storage)->~Function();
      function(std::move(args)...);
    }
    static void Move(void* storage, void* to) {
      if (to != nullptr) new (to) Function(std::move(*static_cast<Function*>(storage)));
      static_cast<Function*>(storage)->~Function();
    }
    static constexpr Operations kOperations{Run, Move};
  };

  template <class Function>
  struct OnHeap {
    static void Run(void* storage, Args&&... args) {
      Function* const function = *static_cast<Function**>(storage);
      (*function)(std::move(args)...);
      delete function;
    }
    static void Move(void* storage, void* to) {
      if (to == nullptr) return delete *static_cast<Function**>(storage);
      new (to) Function*(*static_cast<Function**>(storage));
    }
    static constexpr Operations kOperations{Run, Move};
  };

  void TakeFrom(OnceCallback* other) {
    operations_ = std::exchange(other->operations_, nullptr);
    if (operations_ != nullptr) operations_->move(other->storage_, storage_);
  }

  const Operations* operations_ = nullptr;
  alignas(void*) std::byte storage_[kStorageBytes] = {};
};

}  // namespace keel
