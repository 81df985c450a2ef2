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
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/codec.h"

// Lists the fields of a struct, in its namespace. A reader ignores fields that it does not know and
// keeps the defaults of missing ones, so that old and new versions of a program work together.
#define KEEL_JSON NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT

namespace keel::client {

namespace internal {

// The library copies, converts and prints values recursively, so a deeper one could overflow the
// stack. It parses and destroys them without recursion.
inline constexpr size_t kJsonDepthMax = 200;

[[nodiscard]] inline bool IsTooDeep(const nlohmann::json& root) {
  std::vector<std::pair<const nlohmann::json*, size_t>> open{{&root, 1}};
  while (!open.empty()) {
    const auto [value, depth] = open.back();
    open.pop_back();
    if (depth > kJsonDepthMax) return true;
    if (!value->is_structured()) continue;
    for (const nlohmann::json& child : *value) {
      if (child.is_structured()) open.emplace_back(&child, depth + 1);
    }
  }
  return false;
}

template <class T>
concept JsonValue = !TextValue<T> && !NumberValue<T> && !ProtobufValue<T> &&
                    std::is_constructible_v<nlohmann::json, const T&>;

}  // namespace internal

template <internal::JsonValue T>
struct Codec<T> {
  static Result<std::string> Encode(const T& value) {
    try {
      const nlohmann::json& json = value;
      if (internal::IsTooDeep(json)) return InvalidArgument("the JSON value is nested too deeply");
      return json.dump();
    } catch (const std::exception& error) {
      return InvalidArgument(std::string("the value cannot be written as JSON: ") + error.what());
    }
  }
  static Result<T> Decode(std::string_view bytes) {
    try {
      const nlohmann::json json = nlohmann::json::parse(bytes);
      if (internal::IsTooDeep(json))
        return FailedPrecondition("the JSON value is nested too deeply");
      return json.get<T>();
    } catch (const std::exception& error) {
      return FailedPrecondition(std::string("the value is not the expected JSON: ") + error.what());
    }
  }
};

}  // namespace keel::client
