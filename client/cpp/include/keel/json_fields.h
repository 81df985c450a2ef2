// Converts between C++ values and JSON, for keel/json.h. Pure functions.
//
// nlohmann's own conversions turn 1.5 into 1, 70000 into the 16 bits of 4464, and an unknown name
// into an enum's first value. These refuse instead. They run inside that library, so they throw as
// it does, and the codec turns the exception into a Status.
#pragma once

#include <array>
#include <cmath>
#include <concepts>
#include <deque>
#include <limits>
#include <list>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <type_traits>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

namespace keel::client::internal {

template <class T, template <class...> class Template>
inline constexpr bool kIsA = false;
template <template <class...> class Template, class... Arguments>
inline constexpr bool kIsA<Template<Arguments...>, Template> = true;

template <class T>
concept JsonList = kIsA<T, std::vector> || kIsA<T, std::deque> || kIsA<T, std::list> ||
                   kIsA<T, std::set> || kIsA<T, std::unordered_set>;
template <class T>
concept JsonArray = std::same_as<T, std::array<typename T::value_type, std::tuple_size<T>::value>>;
template <class T>
concept JsonKey = std::same_as<T, std::string> || std::integral<T> || std::is_enum_v<T>;
template <class T>
concept JsonMap =
    JsonKey<typename T::key_type> && (kIsA<T, std::map> || kIsA<T, std::unordered_map>);

inline void RequireJson(bool condition, const char* problem) {
  if (!condition) throw std::invalid_argument(problem);
}

template <class T>
nlohmann::json WriteJson(const T& value) {
  if constexpr (kIsA<T, std::optional>) {
    return value ? WriteJson(*value) : nlohmann::json();
  } else if constexpr (kIsA<T, std::pair> || kIsA<T, std::tuple>) {
    return std::apply([](const auto&... all) { return nlohmann::json::array({WriteJson(all)...}); },
                      value);
  } else if constexpr (JsonList<T> || JsonArray<T>) {
    nlohmann::json list = nlohmann::json::array();
    for (const auto& item : value) list.push_back(WriteJson(item));
    return list;
  } else if constexpr (JsonMap<T>) {
    nlohmann::json object = nlohmann::json::object();
    for (const auto& [key, item] : value) {
      const nlohmann::json name = WriteJson(key);
      object[name.is_string() ? name.get<std::string>() : name.dump()] = WriteJson(item);
    }
    return object;
  } else {
    nlohmann::json json = value;
    if constexpr (std::is_enum_v<T> || std::same_as<T, long double>) {
      RequireJson(json.get<T>() == value, "an enum has no name, or a number has too many digits");
    }
    return json;
  }
}

template <class T>
T ReadJson(const nlohmann::json& json);

template <class T>
T ReadKey(const std::string& name) {
  if constexpr (!std::same_as<T, std::string>) {
    const nlohmann::json json = nlohmann::json::parse(name, nullptr, /*allow_exceptions=*/false);
    if (json.is_primitive() && !nlohmann::json(T()).is_string()) return ReadJson<T>(json);
  }
  return ReadJson<T>(name);
}

template <class T, size_t... kAt>
T ReadTuple(const nlohmann::json& json, std::index_sequence<kAt...> /*positions*/) {
  return {ReadJson<std::tuple_element_t<kAt, T>>(json.at(kAt))...};
}

template <class T>
T ReadJson(const nlohmann::json& json) {
  if constexpr (kIsA<T, std::optional>) {
    return json.is_null() ? T() : T(std::in_place, ReadJson<typename T::value_type>(json));
  } else if constexpr (JsonList<T>) {
    // Go writes an empty slice or map as null.
    RequireJson(json.is_array() || json.is_null(), "want a list");
    T list;
    for (const auto& item : json) list.insert(list.end(), ReadJson<typename T::value_type>(item));
    return list;
  } else if constexpr (JsonMap<T>) {
    RequireJson(json.is_object() || json.is_null(), "want an object");
    T map;
    for (auto item = json.begin(); item != json.end(); ++item) {
      map.emplace(ReadKey<typename T::key_type>(item.key()),
                  ReadJson<typename T::mapped_type>(*item));
    }
    return map;
  } else if constexpr (kIsA<T, std::pair> || kIsA<T, std::tuple>) {
    RequireJson(json.size() == std::tuple_size_v<T>, "a list has the wrong length");
    return ReadTuple<T>(json, std::make_index_sequence<std::tuple_size_v<T>>());
  } else if constexpr (JsonArray<T>) {
    T items{};
    RequireJson(json.size() == items.size(), "a list has the wrong length");
    for (size_t i = 0; i < items.size(); ++i) items[i] = ReadJson<typename T::value_type>(json[i]);
    return items;
  } else if constexpr (std::floating_point<T>) {
    const auto number = json.get<double>();
    // The default of a config's field may be infinite; parsed JSON never is.
    RequireJson(!std::isfinite(number) || std::abs(number) <= std::numeric_limits<T>::max(),
                "a number does not fit into its type");
    return static_cast<T>(number);
  } else if constexpr (std::integral<T> || std::is_enum_v<T>) {
    RequireJson(!json.is_number_float(), "want an integer of at most 64 bits");
    const T value = json.get<T>();
    const nlohmann::json kept = value;
    // The library finds -1 equal to the largest unsigned number.
    RequireJson(kept == json && (kept < 0.0) == (json < 0.0),
                "a number does not fit into its type, or an enum has no such name");
    return value;
  } else {
    return json.get<T>();
  }
}

template <class T>
T ReadField(const nlohmann::json& object, const char* name) {
  try {
    return ReadJson<T>(object.at(name));
  } catch (const std::exception& error) {
    throw std::invalid_argument(std::string(name) + ": " + error.what());
  }
}

}  // namespace keel::client::internal
