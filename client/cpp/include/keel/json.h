// Joins Keel with nlohmann's JSON library (Debian's nlohmann-json3-dev).
//
// With this header, Keel stores nlohmann::json, as in an untyped Table<nlohmann::json>, and every
// type that converts to it, except for an enum, which always needs KEEL_ENUM. A struct with
// KEEL_JSON, and such an enum, converts to nlohmann::json and back. Only text passes between the
// two libraries, so the program may have any version of nlohmann's.
#pragma once

#include <cmath>
#include <concepts>
#include <nlohmann/json.hpp>
#include <optional>
#include <type_traits>
#include <utility>

#include "keel/codec.h"
#include "keel/types.h"

namespace keel::internal {

// The library would print NaN as null and binary data as an object, and it prints recursively.
template <class Json>
void RequirePrintable(const Json& json, size_t depth) {
  RequireJson(depth <= kJsonDepthMax + 1, "it is nested too deeply");
  RequireJson(!json.is_binary() && !json.is_discarded() &&
                  (!json.is_number_float() || std::isfinite(json.template get<double>())),
              "JSON cannot hold NaN, infinity or binary data: store it as a string");
  if (!json.is_structured()) return;
  for (const Json& child : json) RequirePrintable(child, depth + 1);
}

template <class T>
  requires(std::is_constructible_v<nlohmann::json, const T&> && !std::is_enum_v<T>)
struct ForeignJson<T> {
  static void Write(const T& value, JsonWriter* out) {
    if constexpr (JsonDocument<T>) {
      RequirePrintable(value, 1);
      out->Literal(value.dump());
    } else {
      const nlohmann::json json = value;
      ForeignJson<nlohmann::json>::Write(json, out);
    }
  }
  static T Read(const JsonNode& node) {
    if constexpr (JsonDocument<T>) {
      return T::parse(node.Print());
    } else {
      return nlohmann::json::parse(node.Print()).get<T>();
    }
  }
};

}  // namespace keel::internal

// @cond
// As all conversions of that library do, these throw for a value that does not fit.
template <class T>
  requires((keel::internal::ListsFields<T> && !keel::internal::HasToJson<T>) ||
           keel::internal::NamedEnum<T>)
struct nlohmann::adl_serializer<T> {
  template <class Json>
  static void to_json(Json& json, const T& value) {
    json = Json::parse(keel::OrThrow(keel::internal::EncodeJson(keel::internal::SourceOf(value))));
  }
  template <class Json>
  static void from_json(const Json& json, T& value) {
    keel::OrThrow(keel::internal::DecodeJson(json.dump(), keel::internal::TargetOf(&value)));
  }
};
// If an Optional converted to JSON, a std::optional<nlohmann::json> would take a missing row for
// null.
template <class T>
struct nlohmann::adl_serializer<keel::Optional<T>> {};
// @endcond
