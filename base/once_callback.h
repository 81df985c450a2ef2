// A function that can be called at most once, and that may own objects that cannot be copied, such
// as buffers, promises and files.
//
// The call destroys the function with everything that it owns. One thread at a time may use a
// OnceCallback. It has the size of a pointer, and its only cost is one allocation.
//
// A function that takes a OnceCallback for its result must call it, except when the process shuts
// down. A Task that never runs is only destroyed.
#pragma once

#include <concepts>
#include <memory>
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
      OnceCallback(Callable&& callable)
      : call_(new Holder<std::decay_t<Callable>>(std::forward<Callable>(callable))) {}

  [[nodiscard]] explicit operator bool() const { return call_ != nullptr; }

  void operator()(Args... args) {
    KEEL_CHECK(call_ != nullptr) << "an empty callback was called, or one was called twice";
    const std::unique_ptr<Call> call = std::move(call_);
    call->Run(std::move(args)...);
  }

 private:
  struct Call {
    Call() = default;
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    virtual ~Call() = default;
    virtual void Run(Args... args) = 0;
  };

  template <class Callable>
  struct Holder final : Call {
    explicit Holder(Callable from) : callable(std::move(from)) {}
    void Run(Args... args) override { callable(std::move(args)...); }
    Callable callable;
  };

  std::unique_ptr<Call> call_;
};

// A piece of work that one role posts to another.
using Task = OnceCallback<>;

}  // namespace keel
