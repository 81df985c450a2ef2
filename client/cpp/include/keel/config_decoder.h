// Turns the keys of a config into an object, for keel/live_config.h. Pure functions.
//
// Keys have no types, so the field decides whether a value is text or JSON. C++ cannot ask a type
// for its fields, so the decoder tries each value alone: first as text, and then as JSON.
#pragma once

#include <algorithm>
#include <concepts>
#include <exception>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/text.h"
#include "keel/json.h"
#include "keel/releases.h"

namespace keel::client::internal {

// Splits a name at its slashes as `keelctl get --tree` does: if a key has a value and also keys
// below it, their names keep that slash.
[[nodiscard]] std::vector<std::string> FieldPathOf(const std::string& name,
                                                   const ConfigValues& values);
// The error names the key, but not its value, which may be a secret.
[[nodiscard]] Status ValueDoesNotFit(const std::string& key);
[[nodiscard]] Status ValueHasKeysBelow(const std::string& key);

// Returns the field at `path`, and creates it if it is missing.
inline nlohmann::json& FieldAt(nlohmann::json* root, const std::vector<std::string>& path) {
  for (const std::string& name : path) {
    if (!root->is_object()) *root = nlohmann::json::object();
    root = &(*root)[name];
  }
  return *root;
}

// The JSON library silently turns 1.5 and true into 1, and 70000 into the 16 bits of 4464. So this
// compares a value with the one that comes back from its field.
[[nodiscard]] inline bool KeepsNumbers(const nlohmann::json& given, const nlohmann::json& stored) {
  if (given.is_null() && stored.is_structured()) return false;
  if (stored.is_number_float()) return given.is_number();
  if (stored.is_number()) return !given.is_primitive() || given.dump() == stored.dump();
  if (!given.is_structured() || given.type() != stored.type()) return true;
  if (given.is_object()) {
    for (auto field = given.begin(); field != given.end(); ++field) {
      if (stored.contains(field.key()) && !KeepsNumbers(*field, stored[field.key()])) return false;
    }
    return true;
  }
  // A set changes the order of its numbers.
  std::set<std::string> integers;
  for (const nlohmann::json& item : stored) {
    if (item.is_number_integer()) integers.insert(item.dump());
  }
  for (size_t i = 0; i < std::min(given.size(), stored.size()); ++i) {
    const bool is_kept = stored[i].is_number_integer() ? integers.contains(given[i].dump())
                                                       : KeepsNumbers(given[i], stored[i]);
    if (!is_kept) return false;
  }
  return true;
}

// Converting a large or negative float to an integer can be undefined behaviour. So the decoder
// first tries a copy with harmless floats, which an integer field does not keep either.
[[nodiscard]] inline nlohmann::json WithSmallFloats(nlohmann::json value) {
  if (value.is_number_float()) return 0.5;
  if (value.is_structured()) {
    for (nlohmann::json& item : value) item = WithSmallFloats(std::move(item));
  }
  return value;
}

// Returns the value that the field has after it was set to `value`, or nothing if it cannot be.
template <class T>
std::optional<nlohmann::json> TryField(nlohmann::json defaults,
                                       const std::vector<std::string>& path,
                                       const nlohmann::json& value) {
  try {
    FieldAt(&defaults, path) = value;
    nlohmann::json stored = defaults.get<T>();
    return std::optional<nlohmann::json>(std::in_place, std::move(FieldAt(&stored, path)));
  } catch (const std::exception&) {
    return std::nullopt;
  }
}

// May throw if the conversions of T do.
template <class T>
Result<T> DecodeConfig(const std::string& prefix, const ConfigValues& values) {
  if constexpr (std::same_as<T, ConfigValues>) {
    return values;
  } else {
    const nlohmann::json defaults = T();
    nlohmann::json document = defaults;
    for (const auto& [name, text] : values) {
      const std::vector<std::string> path = FieldPathOf(name, values);
      nlohmann::json value = text;
      const std::optional<nlohmann::json> as_text = TryField<T>(defaults, path, value);
      // A key without a field comes back as null.
      const auto below = values.lower_bound(name + "/");
      if (below != values.end() && below->first.starts_with(name + "/") &&
          !(as_text && as_text->is_null())) {
        return ValueHasKeysBelow(prefix + name);
      }
      // A string field takes only UTF-8. A program reads other bytes from ConfigInfo::raw.
      if (as_text && as_text->is_string() && !IsUtf8(text)) return ValueDoesNotFit(prefix + name);
      if (!as_text) {
        value = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
        if (value.is_discarded() || IsTooDeep(value)) return ValueDoesNotFit(prefix + name);
        if (const nlohmann::json harmless = WithSmallFloats(value); harmless != value) {
          const std::optional<nlohmann::json> tried = TryField<T>(defaults, path, harmless);
          if (tried && !KeepsNumbers(harmless, *tried)) return ValueDoesNotFit(prefix + name);
        }
        const std::optional<nlohmann::json> stored = TryField<T>(defaults, path, value);
        if (!stored || !KeepsNumbers(value, *stored)) return ValueDoesNotFit(prefix + name);
      }
      FieldAt(&document, path) = std::move(value);
    }
    return document.get<T>();
  }
}

}  // namespace keel::client::internal
