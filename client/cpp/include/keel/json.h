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

#include <algorithm>
#include <cmath>
#include <concepts>
#include <exception>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/codec.h"
#include "keel/json_fields.h"

// Lists the fields of a struct, in its namespace. A reader ignores fields that it does not know and
// keeps the defaults of missing ones, so that old and new versions of a program work together.
// A derived struct needs its own list, because that of its base would drop its fields.
#define KEEL_JSON(Type, ...)                                                                     \
  template <std::derived_from<Type> Derived>                                                     \
  void to_json(nlohmann::json&, const Derived&) = delete;                                        \
  [[maybe_unused]] inline void to_json(nlohmann::json& keel_json, const Type& keel_value) {      \
    NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KEEL_INTERNAL_WRITE_FIELD, __VA_ARGS__))            \
  }                                                                                              \
  [[maybe_unused]] inline void from_json(const nlohmann::json& keel_json, Type& keel_value) {    \
    ::keel::client::internal::RequireJson(keel_json.is_object(), "want an object");              \
    NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KEEL_INTERNAL_READ_FIELD, __VA_ARGS__))             \
  }                                                                                              \
  [[maybe_unused]] inline bool keel_has_field(std::type_identity<Type>,                          \
                                              std::string_view keel_name) {                      \
    return NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KEEL_INTERNAL_IS_FIELD, __VA_ARGS__)) false; \
  }
#define KEEL_INTERNAL_IS_FIELD(name) keel_name == #name ||
#define KEEL_INTERNAL_WRITE_FIELD(name) \
  keel_json[#name] = ::keel::client::internal::WriteJson(keel_value.name);
#define KEEL_INTERNAL_READ_FIELD(name)                                                    \
  if (keel_json.contains(#name)) {                                                        \
    keel_value.name =                                                                     \
        ::keel::client::internal::ReadField<decltype(keel_value.name)>(keel_json, #name); \
  }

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

// The library would print NaN as null, and binary data as an object.
[[nodiscard]] inline bool IsPrintable(const nlohmann::json& json) {
  if (json.is_structured()) return std::all_of(json.begin(), json.end(), IsPrintable);
  if (json.is_number_float()) return std::isfinite(json.get<double>());
  return !json.is_binary() && !json.is_discarded();
}

template <class T>
concept JsonValue = !TextValue<T> && !NumberValue<T> && !ProtobufValue<T> &&
                    std::is_constructible_v<nlohmann::json, const T&>;

}  // namespace internal

template <internal::JsonValue T>
struct Codec<T> {
  static Result<std::string> Encode(const T& value) {
    try {
      if constexpr (std::same_as<T, nlohmann::json>) {
        return Print(value);
      } else {
        return Print(internal::WriteJson(value));
      }
    } catch (const std::exception& error) {
      return InvalidArgument(std::string("the value cannot be written as JSON: ") + error.what());
    }
  }
  static Result<T> Decode(std::string_view bytes) {
    Result<T> value = Read(bytes, /*is_text=*/false);
    if (value.ok() || kIsDocument) return value;
    Result<T> from_text = Read(bytes, /*is_text=*/true);
    return from_text.ok() ? std::move(from_text) : std::move(value);
  }

 private:
  // Only a JSON document keeps the quotes of a string, because "1" and 1 differ in it.
  static constexpr bool kIsDocument =
      std::same_as<T, nlohmann::json> || std::same_as<T, nlohmann::ordered_json>;

  static Result<std::string> Print(const nlohmann::json& json) {
    if (json.is_null()) return InvalidArgument("the value is null: delete the key instead");
    if (internal::IsTooDeep(json)) return InvalidArgument("the JSON value is nested too deeply");
    if (!internal::IsPrintable(json)) {
      return InvalidArgument("JSON cannot hold NaN, infinity or binary data: store it as a string");
    }
    if (!json.is_string() || kIsDocument) return json.dump();
    return json.get<std::string>();
  }
  static Result<T> Read(std::string_view bytes, bool is_text) {
    try {
      const nlohmann::json json = is_text ? nlohmann::json(bytes) : nlohmann::json::parse(bytes);
      if (internal::IsTooDeep(json))
        return FailedPrecondition("the JSON value is nested too deeply");
      internal::RequireJson(is_text || kIsDocument || !json.is_string(), "want no quotes");
      return internal::ReadJson<T>(json);
    } catch (const std::exception& error) {
      return FailedPrecondition(std::string("the value is not the expected JSON: ") + error.what());
    }
  }
};

}  // namespace keel::client
