#include "keel/types.h"

#include "api/errors/list.h"

namespace keel {

namespace {

// In etcd's API, a range with this end has no upper bound.
// A program may make a range before main(), so this is a constant.
constexpr std::string_view kNoEnd("\0", 1);

// Every program that has a client links this file. This runs before the program's own statics.
[[gnu::constructor(101)]] void ThrowForMissingValues() {
  SetMissingValueHandler([](const Status& failure) { throw Error(failure); });
}

}  // namespace

KeyRange KeyRange::Prefix(std::string_view prefix) {
  if (prefix.empty()) return All();
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (end.empty()) return From(prefix);
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {std::string(prefix), std::move(end)};
}

KeyRange KeyRange::From(std::string_view key) {
  // No key is empty; the smallest one is a single zero byte.
  return {std::string(key.empty() ? kNoEnd : key), std::string(kNoEnd)};
}

KeyRange KeyRange::All() { return From(""); }

bool KeyRange::Contains(std::string_view key) const {
  return IsOne() ? key == begin : key >= begin && (end == kNoEnd || key < end);
}

bool IsOutcomeUnknown(const Status& status) {
  return ErrorKindOf(status) == ErrorKind::kOutcomeUnknown;
}

bool IsTooLarge(const Status& status) {
  return HasReason(status, ApiError::kTooManyOps) || HasReason(status, ApiError::kTooManySteps) ||
         HasReason(status, ApiError::kRequestTooLarge) ||
         HasReason(status, ApiError::kMessageTooLarge);
}

bool IsOutOfBounds(const Status& status) { return HasReason(status, ApiError::kOutOfBounds); }

bool IsOutOfBounds(const Status& status, std::string_view key) {
  if (!IsOutOfBounds(status)) return false;
  // The error has only the beginning of a long key.
  const ErrorDetails& details = *status.details();
  return details.is_key_cut ? key.starts_with(details.key) : key == details.key;
}

void internal::ThrowNoValue() {
  throw Error(WithKind(NotFound("the key, row or task does not exist: check has_value() first"),
                       ErrorKind::kNotFound));
}

void OrThrow(const Status& status) {
  if (!status.ok()) throw Error(status);
}

}  // namespace keel
