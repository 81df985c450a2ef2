// Basic types of the client's operations: keys, ranges of keys, revisions and response headers.
//
// Plain values without Protobuf; any thread may use them.
#pragma once

#include <compare>
#include <concepts>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "api/errors/errors.h"
#include "base/ids.h"
#include "base/result.h"

namespace keel {

using LeaseId = StrongId<struct LeaseIdTag>;

// The member that answered, and the store's revision at that time. For a write it is the revision
// that the write created.
struct Header {
  uint64_t cluster_id = 0;
  NodeId member;
  Revision revision;
  Term term;
  // The cluster from which this one has taken over in a switchover; 0: none.
  uint64_t predecessor_id = 0;
};

struct KeyValue {
  std::string key = {};
  std::string value = {};
  // The revisions at which the key was created and last changed.
  Revision create_revision = {};
  Revision mod_revision = {};
  // Number of puts since the key was created.
  uint64_t version = 0;
  // The lease whose end deletes the key; none: the key has no lease.
  LeaseId lease = {};
  // The deadline of a key with a TTL, in milliseconds since 1970 on the cluster's clock; 0: none.
  uint64_t expires_at_ms = 0;

  friend bool operator==(const KeyValue&, const KeyValue&) = default;
};

// One key, or all keys from `begin` up to but not including `end`, in the order of their bytes.
struct KeyRange {
  KeyRange() = default;
  KeyRange(std::string first, std::string limit) : begin(std::move(first)), end(std::move(limit)) {}

  std::string begin;
  // Empty: only the key `begin`. A single zero byte: no upper end.
  std::string end;

  [[nodiscard]] static KeyRange One(std::string key) { return {std::move(key), ""}; }
  [[nodiscard]] static KeyRange Prefix(std::string_view prefix);
  // All keys that are greater than or equal to `key`.
  [[nodiscard]] static KeyRange From(std::string_view key);
  [[nodiscard]] static KeyRange All();

  [[nodiscard]] bool IsOne() const { return end.empty(); }
  [[nodiscard]] bool Contains(std::string_view key) const;
  friend auto operator<=>(const KeyRange&, const KeyRange&) = default;
};

// ErrorKindOf() returns the kind of a Status, and DetailsOf() also its key and its index.

// True if the write may have taken effect and the client cannot find out. Any other error of a
// write means that it did not take effect, except CANCELLED, which the caller has requested.
[[nodiscard]] bool IsOutcomeUnknown(const Status& status);
// Returns whether a server refused a transaction as too large. It may accept smaller parts.
[[nodiscard]] bool IsTooLarge(const Status& status);
// Returns whether nothing was written because an Add would have passed its `min` or `max`. The
// second form also asks whether that Add was the one to `key`.
[[nodiscard]] bool IsOutOfBounds(const Status& status);
[[nodiscard]] bool IsOutOfBounds(const Status& status, std::string_view key);

// For programs that use exceptions, OrThrow() returns the value of a result, or throws its error.
class Error : public std::runtime_error {
 public:
  explicit Error(Status status) : runtime_error(status.ToString()), status_(std::move(status)) {}

  [[nodiscard]] const Status& status() const { return status_; }
  [[nodiscard]] ErrorKind kind() const { return ErrorKindOf(status_); }
  [[nodiscard]] ErrorDetails details() const { return DetailsOf(status_); }

 private:
  Status status_;
};
void OrThrow(const Status& status);
template <class T>
T OrThrow(Result<T> result) {
  OrThrow(result.status());
  return std::move(*result);
}

namespace internal {
[[noreturn]] void ThrowNoValue();
}  // namespace internal

// A value that may be missing, such as a row. Unlike its base class, it throws an Error of the kind
// kNotFound if a program takes a missing value, and a temporary one returns no reference to itself.
template <class T>
class Optional : public std::optional<T> {
  using Base = std::optional<T>;

 public:
  using Base::Base;
  // NOLINTNEXTLINE(google-explicit-constructor): the two types mean the same.
  Optional(Base plain) : Base(std::move(plain)) {}

  // For a bool, a reader could take this for the value.
  explicit operator bool() const
    requires(!std::same_as<T, bool>)
  {
    return this->has_value();
  }
  [[nodiscard]] T& value() & { return const_cast<T&>(std::as_const(*this).value()); }
  [[nodiscard]] const T& value() const& {
    if (!this->has_value()) internal::ThrowNoValue();
    return Base::operator*();
  }
  [[nodiscard]] T value() && { return std::move(value()); }
  [[nodiscard]] T& operator*() & { return value(); }
  [[nodiscard]] const T& operator*() const& { return value(); }
  [[nodiscard]] T operator*() && { return std::move(value()); }
  T* operator->() & { return &value(); }
  const T* operator->() const& { return &value(); }
  // As for a Result, applications cannot write `for (auto& each : OrThrow(Get())->lines)`.
  T* operator->() && {
#ifdef KEEL_IN_APPLICATION
    static_assert(sizeof(T) == 0, "-> of a temporary optional can dangle: write .value().member");
#endif
    return &value();
  }
};

// The standard's operators would take an Optional for the value of the other side.
#define KEEL_COMPARE_(op, Left, Right)                                                         \
  template <class T, class U>                                                                  \
  bool operator op(const Left<T>& a, const Right<U>& b) {                                      \
    return static_cast<const std::optional<T>&>(a) op static_cast<const std::optional<U>&>(b); \
  }
KEEL_COMPARE_(==, Optional, Optional)
KEEL_COMPARE_(==, Optional, std::optional)
KEEL_COMPARE_(==, std::optional, Optional)
KEEL_COMPARE_(!=, Optional, Optional)
KEEL_COMPARE_(!=, Optional, std::optional)
KEEL_COMPARE_(!=, std::optional, Optional)
#undef KEEL_COMPARE_

}  // namespace keel
