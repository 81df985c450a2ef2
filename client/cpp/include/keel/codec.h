// Codecs turn C++ values into the bytes that Keel stores, and back.
//
// Strings are stored as they are, numbers as decimal text, which Add can change, and Protobuf
// messages in their binary format. <keel/json.h> adds JSON. For any other type, specialise Codec:
//
//   template <>
//   struct keel::client::Codec<Point> {
//     static keel::Result<std::string> Encode(const Point& point);
//     static keel::Result<Point> Decode(std::string_view bytes);
//   };
//
// A codec reports bad input as an error, and throws nothing. Any thread may call it.
#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <concepts>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "base/numbers.h"
#include "base/result.h"

namespace keel::client {

template <class T>
struct Codec {
  static_assert(sizeof(T) == 0,
                "this type has no codec: include <keel/json.h> and define its JSON form, or "
                "specialise keel::client::Codec");
};

namespace internal {

template <class T>
concept TextValue = std::same_as<T, std::string> || std::same_as<T, std::string_view> ||
                    std::same_as<T, const char*>;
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
  Result<T> value = Codec<T>::Decode(bytes);
  if (!value.ok()) return NameKeyIn(value.status(), key);
  return value;
}

}  // namespace internal

template <internal::TextValue T>
struct Codec<T> {
  static Result<std::string> Encode(std::string_view text) { return std::string(text); }
  static Result<T> Decode(std::string_view bytes) {
    static_assert(std::same_as<T, std::string>, "read text as a std::string, which owns it");
    return std::string(bytes);
  }
};

template <internal::NumberValue T>
struct Codec<T> {
  static Result<std::string> Encode(T number) {
    if constexpr (std::floating_point<T>) {
      if (!std::isfinite(number))
        return InvalidArgument("cannot store NaN or infinity: use a string");
    }
    std::array<char, 64> text{};
    char* const end = std::to_chars(text.data(), text.data() + text.size(), number).ptr;
    return std::string(text.data(), end);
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

}  // namespace keel::client
