// The ids and rows of keel/table.h, and the check of field names and values against a row's type.
//
// Plain values; any thread may use them.
#pragma once

#include <concepts>
#include <cstdint>
#include <exception>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/json.h"
#include "keel/transaction.h"

namespace keel::client {

// The id of a row: a number, a text, or the Reference of an insert of the same transaction. A text
// such as "42" is that number. The id of a key with an unpadded number, "users/42", is "=42".
class RowId {
 public:
  // NOLINTBEGIN(google-explicit-constructor): callers pass texts, numbers and references directly.
  RowId(std::string_view text) : key_part_(internal::IdToKeyPart(text)) {}
  RowId(const std::string& text) : RowId(std::string_view(text)) {}
  RowId(const char* text) : RowId(std::string_view(text)) {}
  template <std::integral Integer>
  RowId(Integer number) : key_part_(KeyPart(number).text()) {}
  RowId(Reference insert) : reference_(std::move(insert)) {}
  // NOLINTEND(google-explicit-constructor)

  // Set if the id stands for an insert. The next two are then valid only after the commit.
  [[nodiscard]] const std::optional<Reference>& reference() const { return reference_; }
  [[nodiscard]] std::string text() const { return internal::KeyPartToId(key_part()); }
  // Returns 0 if the id is no number.
  [[nodiscard]] int64_t number() const {
    const int64_t parsed = internal::KeyPartToNumber(key_part());
    return KeyPart(parsed).text() == key_part() ? parsed : 0;
  }

 private:
  template <class T>
  friend class Table;

  [[nodiscard]] std::string key_part() const {
    return reference_ ? KeyPart(reference_->number()).text() : key_part_;
  }

  std::string key_part_;
  std::optional<Reference> reference_;
};

template <class T>
struct TableRow {
  RowId id;
  // An error that names the row if it does not fit into T. An update can repair such a row.
  Result<T> value;
  // The fields that refer to inserts of the running transaction. `value` has 0 there.
  References references;

  [[nodiscard]] int64_t number() const { return id.number(); }
};

template <class T>
struct RowPage {
  std::vector<TableRow<T>> rows;
  std::string cursor;  // letters and digits; empty on the last page
};

// Top-level fields with their values: {{"status", "paid"}, {"cents", 3200}}.
using Fields = std::map<std::string, nlohmann::json>;

namespace internal {

// Only KEEL_JSON tells the fields of a type, so the checks accept everything for other types.
template <class T>
concept ListsFields = requires { keel_has_field(std::type_identity<T>(), ""); };

template <class T>
Status CheckFieldName(const std::string& name) {
  if constexpr (ListsFields<T>) {
    if (!keel_has_field(std::type_identity<T>(), name)) {
      return InvalidArgument("the C++ type has no field '" + name + "' in its KEEL_JSON");
    }
  }
  return {};
}

// A value fits if a row with it can be read.
template <class T>
Status CheckField(const std::string& name, const nlohmann::json& value) {
  KEEL_RETURN_IF_ERROR(CheckFieldName<T>(name));
  if constexpr (ListsFields<T>) {
    try {
      RequireJson(!IsTooDeep(value), "it is nested too deeply");
      ReadJson<T>(nlohmann::json::object({{name, value}}));
    } catch (const std::exception& error) {
      return InvalidArgument(std::string("a value does not fit its field: ") + error.what());
    }
  }
  return {};
}

// Returns the integer that a row without this field is read as.
template <class T>
std::optional<int64_t> FindDefault(const std::string& name) {
  if constexpr (ListsFields<T>) {
    static const nlohmann::json defaults =
        nlohmann::json::parse(Codec<T>::Encode(T()).value_or("{}"), nullptr, false);
    if (defaults.contains(name) && defaults[name].is_number_integer())
      return defaults[name].template get<int64_t>();
  }
  return std::nullopt;
}

// In a condition, null stands for a missing field.
template <class T>
Status CheckConditions(const Fields& fields) {
  for (const auto& [name, value] : fields) {
    KEEL_RETURN_IF_ERROR(value.is_null() ? CheckFieldName<T>(name) : CheckField<T>(name, value));
  }
  return {};
}

template <class T>
Status CheckReferences(const References& references) {
  for (const auto& [name, reference] : references) KEEL_RETURN_IF_ERROR(CheckField<T>(name, 1));
  return {};
}

template <class T>
Result<T> DecodeRow(const std::string& table, const RowId& id, std::string_view bytes) {
  Result<T> value = Codec<T>::Decode(bytes);
  if (value.ok()) return value;
  const std::string row = id.reference() ? "a new row" : "the row '" + id.text() + "'";
  return value.status().WithContext(row + " of the table '" + table + "'");
}

}  // namespace internal

// The row that an update of a transaction has left. Copies share it.
template <class T>
class UpdatedRow {
 public:
  // Returns an error unless the transaction has committed.
  [[nodiscard]] Result<T> value() const {
    if (!update_.state_->value.has_value()) {
      return FailedPrecondition("the updated row is not known before the commit: use Get() there");
    }
    return internal::DecodeRow<T>(table_, id_, update_.state_->row);
  }

 private:
  friend class Table<T>;

  UpdatedRow(std::string table, RowId id, Number update)
      : table_(std::move(table)), id_(std::move(id)), update_(std::move(update)) {}

  std::string table_;
  RowId id_;
  Number update_;
};

}  // namespace keel::client
