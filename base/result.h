// A value, or the Status that says why there is none.
//
// A function returns either: `return value;` or `return NotFound("...");`. Reading the value of a
// failure throws keel::Error in a program that uses libkeel, and stops keeld. Building a Result
// from an OK Status is a bug. A moved-from Result keeps its kind, as std::optional does: a value
// stays a (moved-from) value, and a failure stays a failure. Threads must not share a Result.
#pragma once

#include <memory>
#include <type_traits>
#include <utility>
#include <variant>

#include "base/check.h"
#include "base/status.h"

namespace keel {

template <class T>
class [[nodiscard]] Result {
  static_assert(!std::is_reference_v<T>, "a Result owns its value: hold a pointer instead");
  static_assert(!std::is_same_v<std::remove_cv_t<T>, Status>, "a Status is a Result of nothing");

  template <class U>
  static constexpr bool kBuildsValue =
      std::is_convertible_v<U&&, T> && !std::is_same_v<std::remove_cvref_t<U>, Result> &&
      !std::is_same_v<std::remove_cvref_t<U>, Status>;

 public:
  using value_type = T;

  // NOLINTBEGIN(google-explicit-constructor): `return` must work for a value and for a Status.
  // Takes anything that T can be built from, including move-only types.
  template <class U = T, class = std::enable_if_t<kBuildsValue<U>>>
  Result(U&& value) {
    std::construct_at(std::addressof(value_), std::forward<U>(value));
  }

  Result(Status failure) : failure_(std::move(failure)) {
    if (ok()) FailWithoutFailure();
  }
  // NOLINTEND(google-explicit-constructor)

  // Asio's co_spawn and use_future pass such a Result beside an exception.
  explicit Result() : Result(Unknown("an exception was thrown instead of a result")) {}
  ~Result() {
    if (ok()) value_.~T();
  }

  Result(const Result& other)
    requires std::is_copy_constructible_v<T>
      : failure_(other.failure_) {
    if (ok()) std::construct_at(std::addressof(value_), other.value_);
  }
  // NOLINTNEXTLINE(performance-noexcept-move-constructor): that depends on T.
  Result(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T>)
      : failure_(other.status()) {
    if (ok()) std::construct_at(std::addressof(value_), std::move(other.value_));
  }

  // The argument is a copy, so it may come from this Result itself, or from a part of its value.
  Result& operator=(Result other) noexcept(std::is_nothrow_move_constructible_v<T> &&
                                           std::is_nothrow_move_assignable_v<T>) {
    if (ok() && other.ok()) {
      value_ = std::move(other.value_);
    } else if (ok()) {
      value_.~T();
    } else if (other.ok()) {
      std::construct_at(std::addressof(value_), std::move(other.value_));
    }
    failure_ = other.status();
    return *this;
  }

  [[nodiscard]] bool ok() const { return failure_.ok(); }

  // Returns OK when there is a value.
  [[nodiscard]] Status status() const { return ok() ? Status() : failure_; }

  [[nodiscard]] T& value() & {
    CheckHasValue();
    return value_;
  }
  [[nodiscard]] const T& value() const& {
    CheckHasValue();
    return value_;
  }
  // This moves the value out, so that `for (auto& each : *Call())` does not outlive it.
  [[nodiscard]] T value() && {
    CheckHasValue();
    return std::move(value_);
  }

  [[nodiscard]] T& operator*() & { return value(); }
  [[nodiscard]] const T& operator*() const& { return value(); }
  [[nodiscard]] T operator*() && { return std::move(*this).value(); }
  T* operator->() & { return &value(); }
  const T* operator->() const& { return &value(); }
  // `for (auto& each : Call()->rows)` would outlive the Result. The SDK's installed headers define
  // the macro, so applications cannot write that.
  T* operator->() && {
#ifdef KEEL_IN_APPLICATION
    static_assert(sizeof(T) == 0, "-> of a temporary result can dangle: write .value().member");
#endif
    return &value();
  }

  template <class U>
  [[nodiscard]] T value_or(U&& fallback) const& {
    return ok() ? value_ : static_cast<T>(std::forward<U>(fallback));
  }
  template <class U>
  [[nodiscard]] T value_or(U&& fallback) && {
    return ok() ? std::move(value_) : static_cast<T>(std::forward<U>(fallback));
  }

 private:
  void CheckHasValue() const {
    if (!ok()) FailWithoutValue(failure_);
  }

  // The value exists exactly while the Status is OK. A std::variant would say the same, but nearly
  // every file has dozens of these types, and their variants are slow to compile.
  Status failure_;
  union {
    T value_;
  };
};

}  // namespace keel

// KEEL_ASSIGN_OR_RETURN(auto file, files.Open(path)) returns the failure from the calling function,
// or assigns the value to the first argument, which may be a declaration.
#define KEEL_ASSIGN_OR_RETURN(target, expression) \
  KEEL_ASSIGN_OR_RETURN_AS_(KEEL_JOIN_(keel_result_, __LINE__), target, expression)
#define KEEL_ASSIGN_OR_RETURN_AS_(result, target, expression) \
  auto result = (expression);                                 \
  if (!result.ok()) return result.status();                   \
  target = std::move(result.value())
#define KEEL_JOIN_(a, b) KEEL_JOIN_NOW_(a, b)
#define KEEL_JOIN_NOW_(a, b) a##b
