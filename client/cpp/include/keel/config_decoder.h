// Turns the keys of a config into an object, for keel/live_config.h. Pure functions.
//
// Keys have no types, so the field decides: it takes a value as text if it can, and else as JSON.
#pragma once

#include <concepts>
#include <string>
#include <type_traits>
#include <vector>

#include "keel/fields.h"
#include "keel/releases.h"

namespace keel::internal {

// One key of a config. Its errors name the key, but not its value, which may be a secret.
class ConfigKey {
 public:
  ConfigKey(const std::string& prefix, const std::string& name, const ConfigValues& values);

  // The name, split at its slashes as `keelctl get --tree` does: if a key has a value and also keys
  // below it, their names keep that slash.
  [[nodiscard]] const std::vector<std::string>& path() const { return path_; }
  [[nodiscard]] Status ReadInto(JsonTarget field, bool may_be_null) const;
  [[nodiscard]] Status DoesNotFit() const;

 private:
  std::string key_;
  const std::string& text_;
  std::vector<std::string> path_;
  bool has_keys_below_ = false;
};

// Follows the key's path from `depth` on, and sets the field at its end.
template <class T>
Status SetConfigField(T* field, const ConfigKey& key, size_t depth) {
  if (depth == key.path().size()) return key.ReadInto(TargetOf(field), kIsOptional<T>);
  const std::string& name = key.path()[depth];
  if constexpr (ListsFields<T>) {
    Status status;
    keel_fields(std::type_identity<T>(), [&](const char* listed, auto member) {
      if (name == listed) status = SetConfigField(&(field->*member), key, depth + 1);
    });
    return status;
  } else if constexpr (kIsOptional<T>) {
    return SetConfigField(field->has_value() ? &**field : &field->emplace(), key, depth);
  } else if constexpr (JsonDocument<T>) {
    if (!field->is_object()) *field = T::object();
    return SetConfigField(&(*field)[name], key, depth + 1);
  } else if constexpr (JsonMap<T>) {
    typename T::key_type entry{};
    if (!DecodeUnquoted(name, TargetOf(&entry)).ok()) return key.DoesNotFit();
    return SetConfigField(&(*field)[entry], key, depth + 1);
  } else {
    return key.DoesNotFit();
  }
}

template <class T>
Result<T> DecodeConfig(const std::string& prefix, const ConfigValues& values) {
  static_assert(ListsFields<T> || JsonMap<T> || JsonDocument<T>,
                "list the fields of the config's type with KEEL_JSON");
  if constexpr (std::same_as<T, ConfigValues>) {
    return values;
  } else {
    T config = T();
    for (const auto& [name, text] : values) {
      KEEL_RETURN_IF_ERROR(SetConfigField(&config, ConfigKey(prefix, name, values), 0));
    }
    return config;
  }
}

}  // namespace keel::internal
