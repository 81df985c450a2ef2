// Converts values to JSON and back, as the macros of keel/schema.h describe their types.
//
// A field may be a string, a number, a bool, an enum, a time, a date, a duration, a vector of
// bytes, a Reference, another such struct, or a standard container, optional or tuple of these.
// docs/reference/values.md has their forms. keel/json.h adds the types of nlohmann's library.
// A reader ignores fields that it does not know and keeps the defaults of missing ones, so that old
// and new versions of a program work together. It refuses a value that its type would change.
//
// The JSON library stays inside libkeel, because it takes long to compile. The templates here only
// walk a type. Any thread may use them.
#pragma once

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/result.h"
#include "keel/reference.h"
#include "keel/schema.h"  // IWYU pragma: export
#include "keel/types.h"

namespace keel::internal {

// Values are converted recursively, so a deeper one could overflow the stack.
inline constexpr size_t kJsonDepthMax = 200;

class JsonNode;
class JsonWriter;

// These two refer to a value of any type, with the function that converts it.
struct JsonSource {
  const void* value;
  void (*write)(const void* value, JsonWriter* out);
};
struct JsonTarget {
  void* value;
  void (*read)(const JsonNode& node, void* value);
};

// `references` gets the pending ones in top-level fields, which get a placeholder. If it is null,
// they are errors.
[[nodiscard]] Result<std::string> EncodeJson(JsonSource source, References* references = nullptr);
// `references` replaces top-level fields.
[[nodiscard]] Status DecodeJson(std::string_view text, JsonTarget target,
                                const References* references = nullptr);
// Refuses null, which no key may have as its whole value.
[[nodiscard]] Result<std::string> EncodeDocument(JsonSource source);
// These two leave out the quotes of a string, as the whole value of a key does.
[[nodiscard]] Result<std::string> EncodeUnquoted(JsonSource source);
[[nodiscard]] Status DecodeUnquoted(std::string_view text, JsonTarget target);
// Takes the text as a string, even if it looks like other JSON.
[[nodiscard]] Status DecodeAsString(std::string_view text, JsonTarget target);

// These two functions and the next two classes throw for a value that does not fit. The functions
// above turn that into a Status.
[[noreturn]] void RefuseJson(const char* problem);
void RequireJson(bool condition, const char* problem);

class JsonWriter {
 public:
  explicit JsonWriter(References* references) : references_(references) {}

  void Literal(std::string_view json);
  void String(std::string_view text);
  void Float(long double number);
  void Bytes(std::string_view bytes);
  void Duration(std::chrono::duration<long double, std::nano> duration);
  void Time(std::chrono::duration<long double, std::micro> since_1970);
  void Date(std::chrono::year_month_day date);
  void Date(std::chrono::sys_days day);
  void RowNumber(const Reference& reference);
  void Open(char bracket);
  void Close(char bracket);
  // Begins a member of an object.
  void Name(std::string_view name);
  void Name(JsonSource key);
  [[nodiscard]] std::string Take() { return std::move(text_); }

 private:
  References* const references_;
  std::string text_;
  size_t depth_ = 0;
  std::string field_;  // of the top-level object
};

// One value of parsed JSON.
class JsonNode {
 public:
  JsonNode(const void* json, const References* fields) : json_(json), fields_(fields) {}

  [[nodiscard]] bool is_null() const;
  [[nodiscard]] bool ToBool() const;
  [[nodiscard]] int64_t ToSigned(int64_t min, int64_t max) const;
  [[nodiscard]] uint64_t ToUnsigned(uint64_t max) const;
  [[nodiscard]] double ToFloat(long double max) const;
  [[nodiscard]] std::string ToString() const;
  [[nodiscard]] std::string ToBytes() const;
  [[nodiscard]] std::chrono::nanoseconds ToDuration() const;
  [[nodiscard]] std::chrono::microseconds ToTimeSince1970() const;
  [[nodiscard]] std::chrono::year_month_day ToDate() const;
  [[nodiscard]] Reference ToReference() const;
  [[nodiscard]] std::string Print() const;
  // Go writes an empty slice or map as null, so these take null as empty.
  [[nodiscard]] std::vector<JsonNode> Items(std::optional<size_t> count = std::nullopt) const;
  [[nodiscard]] std::vector<std::pair<std::string_view, JsonNode>> Members() const;
  // Does nothing if the object lacks the field.
  void ReadField(const char* name, JsonTarget target) const;

 private:
  // Throws if the value is a pending reference.
  [[nodiscard]] const void* Known() const;

  const void* json_;
  const References* fields_;
  const Reference* pending_ = nullptr;
};

// Converts the types that this header does not know; keel/json.h specialises it.
template <class T>
struct ForeignJson {
  static_assert(sizeof(T) == 0,
                "Keel cannot store this type: list its fields with KEEL_JSON after the struct and "
                "in its namespace, or include <keel/json.h> if nlohmann's library converts it. "
                "A time must be one of the system_clock");
  static void Write(const T& value, JsonWriter* out);
  static T Read(const JsonNode& node);
};

struct AnyArgument {
  template <class T>
  operator T&() const;  // NOLINT(google-explicit-constructor)
};
template <class T>
concept ListsFields = requires { keel_fields(std::type_identity<T>(), 0); };
template <class T>
concept HasToJson = requires(AnyArgument& json, const T& value) { to_json(json, value); };

template <class T>
inline constexpr bool kIsOptional = false;
template <class T>
inline constexpr bool kIsOptional<std::optional<T>> = true;
template <class T>
inline constexpr bool kIsOptional<Optional<T>> = true;
template <class T>
concept Integer = std::integral<T> && !std::same_as<T, bool>;
// nlohmann::json, or one of its variants.
template <class T>
concept JsonDocument = requires(T json) { json.is_discarded(); };
// A string, also one with another allocator or a derived one, or a view of one.
template <class T>
concept Text = !JsonDocument<T> && !ListsFields<T> && !std::is_null_pointer_v<T> &&
               std::is_convertible_v<const T&, std::string_view>;
template <class T>
T MakeText(std::string text) {
  static_assert(
      requires(T owner) { owner.assign(text.data(), text.size()); },
      "read text as a std::string, which owns it");
  if constexpr (std::same_as<T, std::string>) {
    return text;
  } else {
    T owner{};
    if constexpr (requires { owner.assign(text.data(), text.size()); })
      owner.assign(text.data(), text.size());
    return owner;
  }
}
template <class T>
concept NumberedEnum = std::is_void_v<decltype(keel_enum(std::type_identity<T>()))>;
template <class T>
concept NamedEnum = requires { keel_enum(std::type_identity<T>())[0]; };
template <class T>
concept JsonBytes =
    std::same_as<T, std::vector<std::byte>> || std::same_as<T, std::vector<unsigned char>>;
template <class T>
concept JsonDuration = std::same_as<T, std::chrono::duration<typename T::rep, typename T::period>>;
template <class T>
concept JsonDate =
    std::same_as<T, std::chrono::year_month_day> || std::same_as<T, std::chrono::sys_days>;
template <class T>
concept JsonTime = std::same_as<T, std::chrono::sys_time<typename T::duration>> && !JsonDate<T>;
template <class T>
concept JsonKey = std::same_as<T, std::string> || Integer<T> || std::is_enum_v<T>;
template <class T>
concept JsonMap = JsonKey<typename T::key_type> && !HasToJson<T> &&
                  requires(T map, typename T::key_type key) { map.try_emplace(key); };
template <class T>
concept JsonList = !JsonDocument<T> && !HasToJson<T> && !requires { typename T::mapped_type; } &&
                   requires(T list, typename T::value_type item) { list.insert(list.end(), item); };
template <class T>
concept JsonTuple = requires { std::tuple_size<T>::value; } && !HasToJson<T>;
template <class T>
concept JsonArray = JsonTuple<T> && requires { typename T::value_type; };

template <class T>
void WriteJson(const T& value, JsonWriter* out);
template <class T>
T ReadJson(const JsonNode& node);

template <class T>
JsonSource SourceOf(const T& value) {
  return {&value,
          [](const void* from, JsonWriter* out) { WriteJson(*static_cast<const T*>(from), out); }};
}
template <class T>
JsonTarget TargetOf(T* value) {
  return {value, [](const JsonNode& node, void* to) { *static_cast<T*>(to) = ReadJson<T>(node); }};
}
// The type needs no default constructor.
template <class T>
JsonTarget TargetIn(std::optional<T>* value) {
  return {value, [](const JsonNode& node, void* to) {
            static_cast<std::optional<T>*>(to)->emplace(ReadJson<T>(node));
          }};
}

// An enum without a declaration goes here.
template <class T>
  requires std::is_enum_v<T>
struct ForeignJson<T> {
  static_assert(sizeof(T) == 0,
                "say how this enum is stored, after it and in its namespace: "
                "KEEL_ENUM(State, {kNew, \"new\"}, ...) or KEEL_ENUM_AS_NUMBER(State)");
  static void Write(T value, JsonWriter* out);
  static T Read(const JsonNode& node);
};

template <class T>
std::string_view NameOfEnum(T value) {
  for (const EnumName<T>& each : keel_enum(std::type_identity<T>())) {
    if (each.value == value) return each.name;
  }
  RefuseJson("KEEL_ENUM gives this value of the enum no name");
}
template <class T>
T EnumOfName(std::string_view name) {
  for (const EnumName<T>& each : keel_enum(std::type_identity<T>())) {
    if (each.name == name) return each.value;
  }
  RefuseJson("an enum has no such name");
}

template <class T>
T CopyBytes(std::string_view bytes) {
  const auto* const first = reinterpret_cast<const typename T::value_type*>(bytes.data());
  return T(first, first + bytes.size());
}

// Rounds down if it may. A long double holds every 64-bit count exactly.
template <class To, class From>
To ConvertDuration(From from, bool may_round) {
  using Count = typename To::rep;
  long double count = std::chrono::duration<long double, typename To::period>(from).count();
  if constexpr (std::integral<Count>) {
    RequireJson(may_round || count == __builtin_floorl(count),
                "a duration counts nanoseconds, and this one is too fine for its type");
    count = __builtin_floorl(count);
    RequireJson(count >= To::min().count() && count <= To::max().count(),
                "a time or a duration is outside the range of its type");
  }
  return To(static_cast<Count>(count));
}

template <class T>
void WriteJson(const T& value, JsonWriter* out) {
  if constexpr (ListsFields<T>) {
    out->Open('{');
    keel_fields(std::type_identity<T>(), [&](const char* name, auto member) {
      out->Name(name);
      WriteJson(value.*member, out);
    });
    out->Close('}');
  } else if constexpr (Text<T>) {
    out->String(value);
  } else if constexpr (std::same_as<T, bool>) {
    out->Literal(value ? "true" : "false");
  } else if constexpr (Integer<T>) {
    out->Literal(std::to_string(+value));
  } else if constexpr (std::floating_point<T>) {
    out->Float(value);
  } else if constexpr (NumberedEnum<T>) {
    WriteJson(static_cast<std::underlying_type_t<T>>(value), out);
  } else if constexpr (NamedEnum<T>) {
    out->String(NameOfEnum(value));
  } else if constexpr (JsonBytes<T>) {
    out->Bytes({reinterpret_cast<const char*>(value.data()), value.size()});
  } else if constexpr (JsonDuration<T>) {
    out->Duration(value);
  } else if constexpr (JsonTime<T>) {
    out->Time(value.time_since_epoch());
  } else if constexpr (JsonDate<T>) {
    out->Date(value);
  } else if constexpr (std::same_as<T, Reference>) {
    out->RowNumber(value);
  } else if constexpr (std::same_as<T, std::nullopt_t> || std::is_null_pointer_v<T>) {
    out->Literal("null");
  } else if constexpr (kIsOptional<T>) {
    value.has_value() ? WriteJson(*value, out) : out->Literal("null");
  } else if constexpr (JsonMap<T>) {
    out->Open('{');
    for (const auto& [key, item] : value) {
      out->Name(SourceOf(key));
      WriteJson(item, out);
    }
    out->Close('}');
  } else if constexpr (JsonList<T> || JsonArray<T>) {
    using Item = typename T::value_type;
    static_assert(!std::same_as<Item, char> && !std::same_as<Item, char8_t>,
                  "these characters would become a list of numbers: store text as a std::string, "
                  "and bytes as a std::vector<std::byte>");
    out->Open('[');
    for (const auto& item : value) WriteJson<Item>(item, out);
    out->Close(']');
  } else if constexpr (JsonTuple<T>) {
    out->Open('[');
    std::apply([&](const auto&... items) { (WriteJson(items, out), ...); }, value);
    out->Close(']');
  } else {
    ForeignJson<T>::Write(value, out);
  }
}

template <class T>
T ReadContainer(const JsonNode& node) {
  T all{};
  if constexpr (JsonMap<T>) {
    for (const auto& [name, item] : node.Members()) {
      typename T::key_type key{};
      RequireJson(DecodeUnquoted(name, TargetOf(&key)).ok(), "a key does not fit into its type");
      all.emplace(std::move(key), ReadJson<typename T::mapped_type>(item));
    }
  } else if constexpr (JsonList<T>) {
    for (const JsonNode& item : node.Items()) {
      all.insert(all.end(), ReadJson<typename T::value_type>(item));
    }
  } else {
    const std::vector<JsonNode> items = node.Items(std::tuple_size_v<T>);
    size_t at = 0;
    const auto read = [&]<class Item>(Item& item) { item = ReadJson<Item>(items[at++]); };
    if constexpr (JsonArray<T>) {
      for (auto& item : all) read(item);
    } else {
      std::apply([&](auto&... each) { (read(each), ...); }, all);
    }
  }
  return all;
}

template <class T>
T ReadJson(const JsonNode& node) {
  using Limits = std::numeric_limits<T>;
  if constexpr (ListsFields<T>) {
    T value = T();
    keel_fields(std::type_identity<T>(), [&](const char* name, auto member) {
      node.ReadField(name, TargetOf(&(value.*member)));
    });
    return value;
  } else if constexpr (Text<T>) {
    return MakeText<T>(node.ToString());
  } else if constexpr (std::same_as<T, bool>) {
    return node.ToBool();
  } else if constexpr (std::signed_integral<T>) {
    return static_cast<T>(node.ToSigned(Limits::min(), Limits::max()));
  } else if constexpr (std::unsigned_integral<T>) {
    return static_cast<T>(node.ToUnsigned(Limits::max()));
  } else if constexpr (std::floating_point<T>) {
    return static_cast<T>(node.ToFloat(Limits::max()));
  } else if constexpr (NumberedEnum<T>) {
    return static_cast<T>(ReadJson<std::underlying_type_t<T>>(node));
  } else if constexpr (NamedEnum<T>) {
    return EnumOfName<T>(node.ToString());
  } else if constexpr (JsonBytes<T>) {
    return CopyBytes<T>(node.ToBytes());
  } else if constexpr (JsonDuration<T>) {
    return ConvertDuration<T>(node.ToDuration(), /*may_round=*/false);
  } else if constexpr (JsonTime<T>) {
    return T(ConvertDuration<typename T::duration>(node.ToTimeSince1970(), /*may_round=*/true));
  } else if constexpr (JsonDate<T>) {
    return node.ToDate();
  } else if constexpr (std::same_as<T, Reference>) {
    return node.ToReference();
  } else if constexpr (kIsOptional<T>) {
    if (node.is_null()) return std::nullopt;
    return T(std::in_place, ReadJson<typename T::value_type>(node));
  } else if constexpr (JsonMap<T> || JsonList<T> || JsonTuple<T>) {
    return ReadContainer<T>(node);
  } else {
    return ForeignJson<T>::Read(node);
  }
}

}  // namespace keel::internal
