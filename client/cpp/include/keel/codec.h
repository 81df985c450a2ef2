// Codecs turn C++ values into the bytes that Keel stores, and back.
//
// Strings and bytes are stored as they are, numbers as decimal text, which Add can change, and
// Protobuf messages in their binary format. Everything else is JSON (keel/fields.h). For another
// format, specialise Codec:
//
//   template <>
//   struct keel::Codec<Point> {
//     static keel::Result<std::string> Encode(const Point& point);
//     static keel::Result<Point> Decode(std::string_view bytes);
//   };
//
// A codec reports bad input as an error; an exception from Decode() becomes one. Any thread may
// call it.
#pragma once

#include <charconv>
#include <concepts>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "base/numbers.h"
#include "base/result.h"
#include "keel/fields.h"

namespace keel {

template <class T>
struct Codec {
  // Only a JSON document keeps the quotes of a string, because "1" and 1 differ in it.
  static constexpr bool kKeepsQuotes = internal::JsonDocument<T>;

  static Result<std::string> Encode(const T& value) {
    const internal::JsonSource source = internal::SourceOf(value);
    return kKeepsQuotes ? internal::EncodeDocument(source) : internal::EncodeUnquoted(source);
  }
  static Result<T> Decode(std::string_view bytes) {
    std::optional<T> value;
    const internal::JsonTarget target = internal::TargetIn(&value);
    KEEL_RETURN_IF_ERROR(kKeepsQuotes ? internal::DecodeJson(bytes, target)
                                      : internal::DecodeUnquoted(bytes, target));
    return std::move(*value);
  }
};

namespace internal {

template <class T>
concept NumberValue = std::is_arithmetic_v<T> && !std::same_as<T, bool>;
template <class T>
concept ProtobufValue = requires(T message, std::string bytes) {
  message.SerializePartialToString(&bytes);
  message.ParsePartialFromString(bytes);
};

// Returns a codec's error with the key in front.
[[nodiscard]] Status NameKeyIn(const Status& error, std::string_view key);

template <class T>
Result<T> DecodeValue(std::string_view key, std::string_view bytes) {
  try {
    Result<T> value = Codec<T>::Decode(bytes);
    if (!value.ok()) return NameKeyIn(value.status(), key);
    return value;
  } catch (const std::exception& error) {
    // This may be the I/O thread, where stored data must not end the process.
    return NameKeyIn(FailedPrecondition(error.what()), key);
  } catch (...) {
    return NameKeyIn(FailedPrecondition("its codec has thrown an exception"), key);
  }
}
template <class T>
Result<Optional<T>> DecodeIfFound(const std::optional<KeyValue>& found) {
  if (!found.has_value()) return std::nullopt;
  KEEL_ASSIGN_OR_RETURN(T value, DecodeValue<T>(found->key, found->value));
  return Optional<T>(std::in_place, std::move(value));
}

}  // namespace internal

template <internal::Text T>
struct Codec<T> {
  static Result<std::string> Encode(std::string_view text) { return std::string(text); }
  static Result<T> Decode(std::string_view bytes) {
    return internal::MakeText<T>(std::string(bytes));
  }
};

template <internal::JsonBytes T>
struct Codec<T> {
  static Result<std::string> Encode(const T& bytes) {
    return std::string(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  }
  static Result<T> Decode(std::string_view bytes) { return internal::CopyBytes<T>(bytes); }
};

template <internal::NumberValue T>
struct Codec<T> {
  static Result<std::string> Encode(T number) {
    if constexpr (std::floating_point<T>) {
      if (!__builtin_isfinite(number))
        return InvalidArgument("cannot store NaN or infinity: use a string");
    }
    char text[64];
    return std::string(text, std::to_chars(text, text + sizeof(text), number).ptr);
  }
  static Result<T> Decode(std::string_view bytes) {
    if (const std::optional<T> number = ParseNumber<T>(bytes)) return *number;
    return FailedPrecondition("the value is not a decimal number that fits into its C++ type");
  }
};

template <internal::ProtobufValue T>
struct Codec<T> {
  static Result<std::string> Encode(const T& message) {
    // Protobuf's other functions may stop the process if a required field is missing.
    std::string bytes;
    if (message.IsInitialized() && message.SerializePartialToString(&bytes)) return bytes;
    return InvalidArgument("the Protobuf message lacks a required field, or is too large");
  }
  static Result<T> Decode(std::string_view bytes) {
    T message;
    if (message.ParsePartialFromString(std::string(bytes)) && message.IsInitialized()) {
      return message;
    }
    return FailedPrecondition("the value is not a Protobuf message of the type " +
                              std::string(message.GetTypeName()));
  }
};

}  // namespace keel
