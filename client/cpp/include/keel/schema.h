// Says how a struct or an enum is stored, so that the compiler checks its rows and queries.
//
//   enum class Role { kCustomer, kClerk };
//   KEEL_ENUM(Role, {kCustomer, "customer"}, {kClerk, "clerk"})
//
//   struct User {
//     std::string name;
//     Role role = Role::kCustomer;
//     std::chrono::system_clock::time_point joined;
//   };
//   KEEL_JSON(User, name, role, joined)
//
// Write each macro after its type, in the same namespace. keel/fields.h has the types of fields.
#pragma once

#include <cstddef>
#include <string_view>
#include <type_traits>
#include <utility>

namespace keel::internal {

// KEEL_NOT_STORED multiplies the pointer to a member by this, which leaves nothing to visit.
struct NotStored {
  template <class Member>
  friend NotStored operator*(Member /*member*/, NotStored nothing) {
    return nothing;
  }
};
template <class Visit, class Member>
void VisitField(Visit& visit, const char* name, Member member) {
  if constexpr (!std::is_same_v<Member, NotStored>) visit(name, member);
}

// Counts the items of a list, or returns 0 if two of them begin with the same word.
consteval size_t CountNames(const char* list) {
  std::string_view names[128];
  size_t count = 0;
  while (*list != 0) {
    while (*list == ',' || *list == ' ') ++list;
    const char* const first = list;
    while (*list != 0 && *list != ',' && *list != ' ' && *list != '*') ++list;
    names[count] = {first, static_cast<size_t>(list - first)};
    for (size_t i = 0; i < count; ++i) {
      if (names[i] == names[count]) return 0;
    }
    count += list != first ? 1 : 0;
    while (*list != 0 && *list != ',') ++list;
  }
  return count;
}

// This initialises any one member of a T. It is no base class, so that each inherited member takes
// an initialiser of its own.
template <class T, size_t kPosition>
struct AnyMember {
  template <class Member>
    requires(!std::is_base_of_v<Member, T>)
  operator Member() const {  // NOLINT(google-explicit-constructor)
    __builtin_unreachable();
  }
};

// An aggregate takes one initialiser for each member, and no further one.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-braces"
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
template <class T, size_t... kAll>
consteval bool TakesExactly(std::index_sequence<kAll...> /*positions*/) {
  return requires { T{AnyMember<T, kAll>()...}; } && !requires {
    T{AnyMember<T, kAll>()..., AnyMember<T, 0>()};
  } && !requires { T{AnyMember<T, kAll>()..., {}}; };
}
#pragma GCC diagnostic pop
template <class T, size_t kCount>
inline constexpr bool kHasMembers =
    std::is_aggregate_v<T> && TakesExactly<T>(std::make_index_sequence<kCount>());

template <class T>
struct EnumName {
  T value;
  std::string_view name;
};
template <class T, size_t kCount>
consteval bool AreNamesDistinct(const EnumName<T> (&names)[kCount]) {
  for (size_t i = 0; i < kCount; ++i) {
    for (size_t earlier = 0; earlier < i; ++earlier) {
      if (names[earlier].name == names[i].name) return false;
    }
  }
  return true;
}

}  // namespace keel::internal

// Lists the members of an aggregate, up to 64. A derived struct needs its own list, with the
// inherited members. It does not compile unless the list has each member once.
#define KEEL_JSON(Type, ...)                                                                    \
  KEEL_JSON_UNCHECKED(Type, __VA_ARGS__)                                                        \
  static_assert(::keel::internal::kHasMembers<Type, KEEL_COUNT_(__VA_ARGS__)>,                  \
                "KEEL_JSON must list each member once, if need be as KEEL_NOT_STORED(member). " \
                "If the type is no plain struct, write KEEL_JSON_UNCHECKED");

// In such a list, this names a member that is not stored. A reader leaves its default.
#define KEEL_NOT_STORED(member) member* ::keel::internal::NotStored()

// Like KEEL_JSON, for a type whose members the compiler cannot count, such as one with a
// constructor or a private member. A member that is not in the list is not stored.
#define KEEL_JSON_UNCHECKED(Type, ...)                                                        \
  template <class Visit>                                                                      \
  [[maybe_unused]] void keel_fields(std::type_identity<Type>, [[maybe_unused]] Visit visit) { \
    using KeelType [[maybe_unused]] = Type;                                                   \
    __VA_OPT__(KEEL_SCAN_64_(KEEL_VISIT_(__VA_ARGS__)))                                       \
  }

// Stores an enum by these names. A value without a name cannot be written. If a value has several
// names, a writer uses the first one, and a reader takes each.
#define KEEL_ENUM(Type, ...)                                                                   \
  [[maybe_unused]] inline const auto& keel_enum(std::type_identity<Type>) {                    \
    using enum Type;                                                                           \
    static constexpr ::keel::internal::EnumName<Type> kKeelNames[] = {__VA_ARGS__};            \
    static_assert(::keel::internal::AreNamesDistinct(kKeelNames), "KEEL_ENUM repeats a name"); \
    return kKeelNames;                                                                         \
  }

// Stores an enum as its number, so that a query can sort by it. A reader takes any number.
#define KEEL_ENUM_AS_NUMBER(Type) \
  [[maybe_unused]] inline void keel_enum(std::type_identity<Type>) {}

// A macro cannot call itself, so each scan of its result handles one more field.
#define KEEL_VISIT_(name, ...)                                 \
  ::keel::internal::VisitField(visit, #name, &KeelType::name); \
  __VA_OPT__(KEEL_VISIT_LATER_ KEEL_PARENTHESES_(__VA_ARGS__))
#define KEEL_VISIT_LATER_() KEEL_VISIT_
#define KEEL_PARENTHESES_ ()
#define KEEL_SCAN_64_(...) KEEL_SCAN_16_(KEEL_SCAN_16_(KEEL_SCAN_16_(KEEL_SCAN_16_(__VA_ARGS__))))
#define KEEL_SCAN_16_(...) KEEL_SCAN_4_(KEEL_SCAN_4_(KEEL_SCAN_4_(KEEL_SCAN_4_(__VA_ARGS__))))
#define KEEL_SCAN_4_(...) KEEL_SCAN_(KEEL_SCAN_(KEEL_SCAN_(KEEL_SCAN_(__VA_ARGS__))))
#define KEEL_SCAN_(...) __VA_ARGS__
#define KEEL_COUNT_(...) ::keel::internal::CountNames(#__VA_ARGS__)
