// The indexes, queries and updates of keel/table.h. They name the members of the row type, so the
// compiler checks each field and the type of its value.
//
//   IndexOn(&Order::user, &Order::cents)
//   Where(&Order::user, "ann").AtLeast(&Order::cents, 100).Descending().Limit(20)
//   Expect(&Order::status, "new").Set(&Order::status, "paid").Add(&Order::payments, 1)
//
// For an untyped table, such as Table<nlohmann::json>, they take names: Where("user", "ann"). If
// the first field is an inherited member, name the row type: Where<Order>(&Order::id, 7).
//
// These are plain values, and each method returns a changed copy. Any thread may use them. The
// operation reports what the compiler cannot see, such as a member that is not stored.
#pragma once

#include <concepts>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/fields.h"
#include "keel/requests.h"
#include "keel/table_requests.h"

namespace keel {

// The row type of the queries and updates that name their fields by text.
struct Untyped {};

namespace internal {

template <class Field>
struct FieldTraits {
  using Row = Untyped;
  using Member = void;
};
template <class Class, class Type>
struct FieldTraits<Type Class::*> {
  using Row = Class;
  using Member = Type;
};
template <class Field>
using MemberOf = typename FieldTraits<Field>::Member;
// `Named` is the row type if the caller has given it, or else void.
template <class Named, class Field>
using RowOf = std::conditional_t<std::is_void_v<Named>, typename FieldTraits<Field>::Row, Named>;

template <class T>
struct Unwrapped : std::type_identity<T> {};
template <class T>
struct Unwrapped<std::optional<T>> : std::type_identity<T> {};
template <class T>
struct Unwrapped<Optional<T>> : std::type_identity<T> {};
template <class Field>
using FieldType = typename Unwrapped<MemberOf<Field>>::type;

// Returns an empty name for a member that is not stored.
template <class T, class Field>
std::string NameOf(const Field& field) {
  using Class = typename FieldTraits<Field>::Row;
  std::string found;
  if constexpr (!std::is_base_of_v<Class, T>) {
    static_assert(sizeof(T) == 0,
                  "name each field by a member of the same row type, as in &Order::user");
  } else if constexpr (std::same_as<T, Untyped>) {
    found = field;
  } else if constexpr (!ListsFields<T>) {
    static_assert(sizeof(T) == 0,
                  "list the fields of the row type with KEEL_JSON; for an inherited "
                  "member, name that type, as in Where<Order>(&Order::id, 7)");
  } else {
    keel_fields(std::type_identity<T>(), [&]<class Listed>(const char* name, Listed listed) {
      using Pointer = MemberOf<Field> T::*;
      if constexpr (std::is_convertible_v<Listed, Pointer>) {
        if (Pointer(listed) == Pointer(field)) found = name;
      }
    });
  }
  return found;
}

template <class T, class Field>
std::string NameOfIndexed(const Field& field) {
  using Type = FieldType<Field>;
  static_assert(
      !std::floating_point<Type> && !ListsFields<Type> && !JsonMap<Type> && !JsonTuple<Type> &&
          (Text<Type> || JsonBytes<Type> || !JsonList<Type>),
      "only a string, an integer, a bool, an enum, a time or bytes can be indexed or compared");
  return NameOf<T>(field);
}

template <class T, class Field>
std::string NameOfOrdered(const Field& field) {
  static_assert(
      !NamedEnum<FieldType<Field>> && !JsonBytes<FieldType<Field>>,
      "this field is stored as a name or in base64, so it would be sorted alphabetically");
  return NameOfIndexed<T>(field);
}

// No value may change on its way into the field, as 1.5 would in an integer, or a text in a bool.
template <class Type, class Value>
consteval bool Fits(bool may_be_null, bool is_condition) {
  if constexpr (std::is_void_v<Type>) {
    return true;
  } else if constexpr (std::same_as<Value, std::nullopt_t> || std::is_null_pointer_v<Value>) {
    return may_be_null;
  } else if constexpr (kIsOptional<Value>) {
    return may_be_null && Fits<Type, typename Value::value_type>(false, is_condition);
  } else if constexpr (Integer<Type> || std::same_as<Type, Reference>) {
    return Integer<Value> || (std::same_as<Value, Reference> && sizeof(Type) >= sizeof(int64_t));
  } else if constexpr (std::floating_point<Type>) {
    return Integer<Value> || std::floating_point<Value>;
  } else if constexpr (JsonTime<Type> || JsonDate<Type>) {
    // An index compares instants, so a condition may have any precision.
    return (JsonTime<Value> || JsonDate<Value>) &&
           (is_condition || std::is_convertible_v<Value, Type>);
  } else if constexpr (JsonDuration<Type>) {
    return JsonDuration<Value> && (is_condition || std::is_convertible_v<Value, Type>);
  } else {
    return Text<Type> ? Text<Value> : std::same_as<Type, Value>;
  }
}

template <class Type, class Value>
void ActAs(const Value& value, JsonWriter* out) {
  if constexpr (kIsOptional<Value>) {
    value.has_value() ? ActAs<Type>(*value, out) : out->Literal("null");
  } else if constexpr (std::floating_point<Type> && std::is_arithmetic_v<Value>) {
    WriteJson(static_cast<Type>(value), out);
  } else if constexpr (JsonTime<Type> && std::same_as<Value, std::chrono::sys_days>) {
    out->Time(value.time_since_epoch());
  } else if constexpr (std::same_as<Type, Reference> && Integer<Value>) {
    ActAs<int64_t>(value, out);
  } else {
    if constexpr (Integer<Type> && Integer<Value>) {
      RequireJson(std::cmp_equal(+static_cast<Type>(value), +value),
                  "a number does not fit into its type");
    }
    WriteJson(value, out);
  }
}

template <class T>
consteval bool MayHoldStruct() {
  if constexpr (requires { typename T::value_type; } && !JsonDocument<T>) {
    return MayHoldStruct<typename T::value_type>();
  }
  return std::is_aggregate_v<T> || JsonTuple<T>;
}

// `Given` is deduced from a forwarding reference; see CheckTemporary().
template <class Given>
inline constexpr bool kIsUnsafeTemporary =
    kDestroysTemporariesTwice && !std::is_trivially_destructible_v<Given> &&
    MayHoldStruct<std::remove_cvref_t<Given>>();

// Checks a value against its field. In a condition, null stands for a missing field.
template <class Field, bool kIsCondition, class Value>
JsonSource SourceFor(const Value& value) {
  static_assert(
      Fits<FieldType<Field>, Value>(kIsCondition || kIsOptional<MemberOf<Field>>, kIsCondition),
      "the value does not have the type of its field");
  return {&value, [](const void* from, JsonWriter* out) {
            ActAs<FieldType<Field>>(*static_cast<const Value*>(from), out);
          }};
}

[[nodiscard]] Status CheckFieldNames(const std::vector<std::string>& names);

// The members of a JSON object.
struct FieldValues {
  Status Set(const std::string& name, JsonSource value);
  // Returns an empty text if there are no values.
  [[nodiscard]] std::string Print() const;

  std::map<std::string, std::string> values;
  References references;
};

// These two keep their first error for the operation.
struct QueryParts {
  // These are not inline, because the maps make them slow to compile.
  QueryParts();
  QueryParts(const QueryParts& other);
  QueryParts& operator=(const QueryParts& other);
  ~QueryParts();

  void Where(const std::string& name, JsonSource value);
  void OrderBy(const std::string& name);
  void Bound(std::string QueryRequest::* bound, const std::string& name, JsonSource value);

  QueryRequest request;
  FieldValues equal;
  bool skips_unfit = false;
  Status status;
};
struct UpdateParts {
  void Set(FieldValues UpdateParts::* list, const std::string& name, JsonSource value);

  UpdateRequest request;
  FieldValues expected;
  FieldValues set;
  Status status;
};

// Ties a description to its row type.
template <class T, class Parts>
class Typed {
 public:
  Typed() = default;
  explicit Typed(Parts parts) : parts_(std::move(parts)) {}
  template <class Other>
  Typed(const Typed<Other, Parts>& /*other*/) {  // NOLINT(google-explicit-constructor)
    static_assert(
        sizeof(Other) == 0,
        "name the fields by members of the table's own row type, as in &Order::user; only "
        "a table whose type has no KEEL_JSON takes names as text");
  }
  [[nodiscard]] const Parts& parts() const { return parts_; }

 protected:
  Parts parts_;
};

}  // namespace internal

// ---- indexes ----

template <class T>
using RowIndex = internal::Typed<T, TableIndex>;

// An index has one to three fields.
template <class T = void, class Field, class... More>
[[nodiscard]] auto IndexOn(Field first, More... more) {
  static_assert(sizeof...(more) < 3, "an index has at most three fields");
  using Row = internal::RowOf<T, Field>;
  return RowIndex<Row>(
      {{internal::NameOfIndexed<Row>(first), internal::NameOfIndexed<Row>(more)...}, false});
}
template <class T = void, class Field, class... More>
[[nodiscard]] auto UniqueIndexOn(Field first, More... more) {
  return RowIndex<internal::RowOf<T, Field>>({IndexOn<T>(first, more...).parts().fields, true});
}

// ---- queries ----

// A read of only these fields leaves the defaults in the others, and their change is no conflict.
template <class T>
using Selection = internal::Typed<T, std::vector<std::string>>;
template <class T = void, class Field, class... More>
[[nodiscard]] auto Select(Field first, More... more) {
  using Row = internal::RowOf<T, Field>;
  return Selection<Row>(std::vector{internal::NameOf<Row>(first), internal::NameOf<Row>(more)...});
}

// An empty query lists all rows by their ids.
template <class T>
class Query : public internal::Typed<T, internal::QueryParts> {
 public:
  using internal::Typed<T, internal::QueryParts>::Typed;

  // These fields must be the first ones of an index. std::nullopt finds the rows that lack a field.
  template <class Field, class Value>
  [[nodiscard]] Query Where(Field field, const Value& value) const {
    Query query = *this;
    query.parts_.Where(internal::NameOfIndexed<T>(field), internal::SourceFor<Field, true>(value));
    return query;
  }
  // Sorts by the next field of that index. Each of the four bounds does so too.
  template <class Field>
  [[nodiscard]] Query OrderBy(Field field) const {
    Query query = *this;
    query.parts_.OrderBy(internal::NameOfOrdered<T>(field));
    return query;
  }
  template <class Field, class Value>
  [[nodiscard]] Query AtLeast(Field field, const Value& value) const {
    return Bound(&QueryRequest::at_least, field, value);
  }
  template <class Field, class Value>
  [[nodiscard]] Query Above(Field field, const Value& value) const {
    return Bound(&QueryRequest::above, field, value);
  }
  template <class Field, class Value>
  [[nodiscard]] Query AtMost(Field field, const Value& value) const {
    return Bound(&QueryRequest::at_most, field, value);
  }
  template <class Field, class Value>
  [[nodiscard]] Query Below(Field field, const Value& value) const {
    return Bound(&QueryRequest::below, field, value);
  }
  [[nodiscard]] Query Descending(bool is_descending = true) const {
    return With(&QueryRequest::descending, is_descending);
  }
  // 0 means no limit.
  [[nodiscard]] Query Limit(uint64_t rows) const { return With(&QueryRequest::limit, rows); }
  // Takes the cursor of the previous page. An empty one means the first page.
  [[nodiscard]] Query After(std::string cursor) const {
    return With(&QueryRequest::cursor, std::move(cursor));
  }
  // Puts the rows that do not fit the row type into RowPage::unfit, instead of failing.
  [[nodiscard]] Query SkipUnfit() const {
    Query query = *this;
    query.parts_.skips_unfit = true;
    return query;
  }
  // Adds to the fields that the rows have; see Selection.
  template <class... Fields>
  [[nodiscard]] Query Select(Fields... fields) const {
    Query query = *this;
    (query.parts_.request.fields.push_back(internal::NameOf<T>(fields)), ...);
    return query;
  }

 private:
  template <class Value>
  [[nodiscard]] Query With(Value QueryRequest::* option, Value value) const {
    Query query = *this;
    query.parts_.request.*option = std::move(value);
    return query;
  }
  template <class Field, class Value>
  [[nodiscard]] Query Bound(std::string QueryRequest::* bound, Field field,
                            const Value& value) const {
    Query query = *this;
    query.parts_.Bound(bound, internal::NameOfOrdered<T>(field),
                       internal::SourceFor<Field, true>(value));
    return query;
  }
};

template <class T = void, class Field, class Value>
[[nodiscard]] auto Where(Field field, const Value& value) {
  return Query<internal::RowOf<T, Field>>().Where(field, value);
}
template <class T = void, class Field>
[[nodiscard]] auto OrderBy(Field field) {
  return Query<internal::RowOf<T, Field>>().OrderBy(field);
}

// ---- updates ----

// The row keeps all other fields, and its TTL. Programs leave out the second parameter, which only
// tells an operation with a token that g++ 12 might destroy a value of Set() twice.
template <class T, bool kHasTemporary = false>
class RowUpdate : public internal::Typed<T, internal::UpdateParts> {
 public:
  using internal::Typed<T, internal::UpdateParts>::Typed;
  template <bool kOther>
  RowUpdate(const RowUpdate<T, kOther>& other)  // NOLINT(google-explicit-constructor)
      : internal::Typed<T, internal::UpdateParts>(other.parts()) {}

  // Otherwise the update fails as kNotAsExpected. std::nullopt stands for a missing field.
  template <class Field, class Value>
  [[nodiscard]] RowUpdate Expect(Field field, const Value& value) const {
    RowUpdate update = *this;
    update.parts_.Set(&internal::UpdateParts::expected, internal::NameOfIndexed<T>(field),
                      internal::SourceFor<Field, true>(value));
    return update;
  }
  template <class Field, class Value = internal::FieldType<Field>>
  [[nodiscard]] RowUpdate<T, kHasTemporary || internal::kIsUnsafeTemporary<Value>> Set(
      Field field, Value&& value) const {
    RowUpdate update = *this;
    update.parts_.Set(&internal::UpdateParts::set, internal::NameOf<T>(field),
                      internal::SourceFor<Field, false>(value));
    return update;
  }
  template <class Field>
  [[nodiscard]] RowUpdate Remove(Field field) const {
    RowUpdate update = *this;
    update.parts_.request.remove.push_back(internal::NameOf<T>(field));
    return update;
  }
  // A missing field counts as the default of its member. The transaction fails unless the sum is
  // within the bounds, and fits into the member.
  template <class Field, class Amount>
  [[nodiscard]] RowUpdate Add(Field field, Amount delta, Bounds bounds = {}) const {
    using Type = internal::FieldType<Field>;
    static_assert(internal::Integer<Amount> && (std::is_void_v<Type> || internal::Integer<Type>),
                  "Add() needs an integer field, and an integer to add");
    FieldAdd add{internal::NameOf<T>(field), Delta(delta).value, bounds.min, bounds.max};
    if constexpr (internal::Integer<Type>) {
      using Limits = std::numeric_limits<Type>;
      // NOLINTNEXTLINE(bugprone-signed-char-misuse): an int8_t is a number here.
      add.initial = static_cast<int64_t>(std::optional<Type>(T().*field).value_or(0));
      if (std::cmp_less(add.min.value_or(INT64_MIN), +Limits::min())) add.min = Limits::min();
      if (std::cmp_greater(add.max.value_or(INT64_MAX), +Limits::max())) add.max = Limits::max();
    }
    RowUpdate update = *this;
    if (!std::in_range<int64_t>(+delta))
      update.parts_.status = InvalidArgument("the number to add is too large");
    update.parts_.request.add.push_back(std::move(add));
    return update;
  }
};

template <class T = void, class Field, class Value>
[[nodiscard]] auto Expect(Field field, const Value& value) {
  return RowUpdate<internal::RowOf<T, Field>>().Expect(field, value);
}
template <class T = void, class Field, class Value = internal::FieldType<Field>>
[[nodiscard]] auto Set(Field field, Value&& value) {
  return RowUpdate<internal::RowOf<T, Field>>().Set(field, std::forward<Value>(value));
}
template <class T = void, class Field>
[[nodiscard]] auto Remove(Field field) {
  return RowUpdate<internal::RowOf<T, Field>>().Remove(field);
}
template <class T = void, class Field, class Amount>
[[nodiscard]] auto Add(Field field, Amount delta, Bounds bounds = {}) {
  return RowUpdate<internal::RowOf<T, Field>>().Add(field, delta, bounds);
}

}  // namespace keel
