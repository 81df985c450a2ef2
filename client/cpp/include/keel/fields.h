// Lists the fields of a struct, so that Keel stores it as JSON and the compiler checks its queries.
//
//   struct User {
//     std::string name;
//     std::optional<std::string> email;
//   };
//   KEEL_JSON(User, name, email)
//
// A field may be a string, a number, a bool, an enum, a Reference, another such struct, or a
// standard container, optional or tuple of these. keel/json.h adds the types of nlohmann's library.
// A reader ignores fields that it does not know and keeps the defaults of missing ones, so that old
// and new versions of a program work together. It refuses a value that its type would change.
//
// The JSON library stays inside libkeel, because it takes long to compile. The templates here only
// walk a type. Any thread may use them.
#pragma once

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

// This function and the next two classes throw for a value that does not fit. The functions above
// turn that into a Status.
void RequireJson(bool condition, const char* problem);

class JsonWriter {
 public:
  explicit JsonWriter(References* references) : references_(references) {}

  void Literal(std::string_view json);
  void String(std::string_view text);
  void Float(long double number);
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
                "Store a time as an integer or a string");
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
concept Integer = std::integral<T> && !std::same_as<T, bool>;
template <class T>
concept Text = std::same_as<T, std::string> || std::same_as<T, std::string_view> ||
               std::same_as<std::decay_t<const T>, const char*> || std::same_as<T, char*>;
// nlohmann::json, or one of its variants.
template <class T>
concept JsonDocument = requires(T json) { json.is_discarded(); };
template <class T>
concept NumberedEnum = std::is_enum_v<T> && !HasToJson<T>;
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
    out->Open('[');
    for (const auto& item : value) WriteJson<typename T::value_type>(item, out);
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
    static_assert(std::same_as<T, std::string>, "read text as a std::string, which owns it");
    return node.ToString();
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

// Write this after the struct, in its namespace. It takes up to 64 fields. A derived struct needs
// its own list, with the inherited fields.
#define KEEL_JSON(Type, ...)                                                                  \
  template <class Visit>                                                                      \
  [[maybe_unused]] void keel_fields(std::type_identity<Type>, [[maybe_unused]] Visit visit) { \
    using KeelType [[maybe_unused]] = Type;                                                   \
    __VA_OPT__(KEEL_SCAN_64_(KEEL_VISIT_(__VA_ARGS__)))                                       \
  }
// A macro cannot call itself, so each scan of its result handles one more field.
#define KEEL_VISIT_(name, ...)   \
  visit(#name, &KeelType::name); \
  __VA_OPT__(KEEL_VISIT_LATER_ KEEL_PARENTHESES_(__VA_ARGS__))
#define KEEL_VISIT_LATER_() KEEL_VISIT_
#define KEEL_PARENTHESES_ ()
#define KEEL_SCAN_64_(...) KEEL_SCAN_16_(KEEL_SCAN_16_(KEEL_SCAN_16_(KEEL_SCAN_16_(__VA_ARGS__))))
#define KEEL_SCAN_16_(...) KEEL_SCAN_4_(KEEL_SCAN_4_(KEEL_SCAN_4_(KEEL_SCAN_4_(__VA_ARGS__))))
#define KEEL_SCAN_4_(...) KEEL_SCAN_(KEEL_SCAN_(KEEL_SCAN_(KEEL_SCAN_(__VA_ARGS__))))
#define KEEL_SCAN_(...) __VA_ARGS__
