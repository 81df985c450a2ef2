// Reads and writes the small JSON objects of releases, reports and services.
//
// Plain values, which any thread may use. Nothing here throws, whatever the input is.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/releases/records.h"

namespace keel::releases {

// A field that is missing or null is empty. One of another type is empty too, and clears the flag
// that all objects of a document share.
class JsonObject {
 public:
  JsonObject(const nlohmann::json& json, bool* is_valid) : json_(json), is_valid_(is_valid) {
    if (!json.is_object()) *is_valid = false;
  }

  [[nodiscard]] bool Has(const char* name) const { return Find(name) != nullptr; }

  [[nodiscard]] std::string Text(const char* name) const {
    const nlohmann::json* field = Find(name, &nlohmann::json::is_string);
    return field != nullptr ? field->get<std::string>() : "";
  }
  [[nodiscard]] bool Bool(const char* name) const {
    const nlohmann::json* field = Find(name, &nlohmann::json::is_boolean);
    return field != nullptr && field->get<bool>();
  }
  [[nodiscard]] int64_t Number(const char* name) const {
    const nlohmann::json* field = Find(name, &nlohmann::json::is_number_integer);
    if (field == nullptr) return 0;
    if (field->is_number_unsigned() && field->get<uint64_t>() > INT64_MAX) return INT64_MAX;
    return field->get<int64_t>();
  }
  [[nodiscard]] Labels Texts(const char* name) const {
    Labels texts;
    const nlohmann::json* field = Find(name, &nlohmann::json::is_object);
    if (field == nullptr) return texts;
    for (const auto& item : field->items()) {
      if (item.value().is_string()) {
        texts[item.key()] = item.value().get<std::string>();
      } else {
        *is_valid_ = false;
      }
    }
    return texts;
  }
  [[nodiscard]] std::vector<std::string> TextList(const char* name) const {
    std::vector<std::string> texts;
    const nlohmann::json* field = Find(name, &nlohmann::json::is_array);
    if (field == nullptr) return texts;
    for (const nlohmann::json& item : *field) {
      if (item.is_string()) {
        texts.push_back(item.get<std::string>());
      } else {
        *is_valid_ = false;
      }
    }
    return texts;
  }
  // The field must exist.
  [[nodiscard]] JsonObject Object(const char* name) const { return {*Find(name), is_valid_}; }
  [[nodiscard]] std::vector<JsonObject> Objects(const char* name) const {
    std::vector<JsonObject> objects;
    if (const nlohmann::json* field = Find(name, &nlohmann::json::is_array)) {
      for (const nlohmann::json& item : *field) objects.emplace_back(item, is_valid_);
    }
    return objects;
  }

 private:
  [[nodiscard]] const nlohmann::json* Find(const char* name) const {
    const auto found = json_.find(name);
    return found == json_.end() || found->is_null() ? nullptr : &*found;
  }
  [[nodiscard]] const nlohmann::json* Find(const char* name,
                                           bool (nlohmann::json::*has_type)() const) const {
    const nlohmann::json* field = Find(name);
    if (field == nullptr || (field->*has_type)()) return field;
    *is_valid_ = false;
    return nullptr;
  }

  const nlohmann::json& json_;
  bool* is_valid_;
};

// Returns the result of `read`, unless `text` is no object or `read` has found a wrong type.
template <class Read>
auto ReadJsonObject(std::string_view text, const Read& read) {
  const auto json = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  bool is_valid = true;
  std::optional value = read(JsonObject(json, &is_valid));
  if (!is_valid) value.reset();
  return value;
}

[[nodiscard]] inline std::string WriteJson(const nlohmann::json& json) {
  return json.dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace);
}

}  // namespace keel::releases
