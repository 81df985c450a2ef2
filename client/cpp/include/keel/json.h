// Stores values as JSON, with nlohmann's library (Debian's nlohmann-json3-dev).
//
//   struct User {
//     std::string name;
//     std::string email;
//   };
//   KEEL_JSON(User, name, email)
//
// This header gives a codec (keel/codec.h) to nlohmann::json and to every type that converts to it,
// such as maps and vectors. Strings and numbers keep their own codecs.
#pragma once

#include <exception>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>

#include "keel/codec.h"

// Lists the fields of a struct, in its namespace. A reader ignores fields that it does not know and
// keeps the defaults of missing ones, so that old and new versions of a program work together.
#define KEEL_JSON NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT

namespace keel::client {

namespace internal {

inline constexpr int kJsonDepthMax = 200;

template <class T>
concept JsonValue = !TextValue<T> && !NumberValue<T> && !ProtobufValue<T> &&
                    std::is_constructible_v<nlohmann::json, const T&>;

}  // namespace internal

template <internal::JsonValue T>
struct Codec<T> {
  static Result<std::string> Encode(const T& value) {
    try {
      return nlohmann::json(value).dump();
    } catch (const std::exception& error) {
      return InvalidArgument(std::string("the value cannot be written as JSON: ") + error.what());
    }
  }
  static Result<T> Decode(std::string_view bytes) {
    // The conversion is recursive, so a deeper value from another client could overflow the stack.
    const auto check_depth = [](int depth, auto /*event*/, auto& /*parsed*/) {
      if (depth > internal::kJsonDepthMax) throw std::length_error("it is nested too deeply");
      return true;
    };
    try {
      return nlohmann::json::parse(bytes, check_depth).template get<T>();
    } catch (const std::exception& error) {
      return FailedPrecondition(std::string("the value is not the expected JSON: ") + error.what());
    }
  }
};

}  // namespace keel::client
