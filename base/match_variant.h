// Visits a variant so that a new alternative does not compile until every such place handles it.
//
// A chain of std::get_if, or a visitor with an `auto` parameter, would give it a default in
// silence.
#pragma once

#include <type_traits>
#include <utility>
#include <variant>

namespace keel {

template <class... Cases>
struct Overloaded : Cases... {
  using Cases::operator()...;
};
template <class... Cases>
Overloaded(Cases...) -> Overloaded<Cases...>;

// Lets one case take several alternatives: `[](const OneOfTypes<A, B> auto&) { ... }`.
template <class T, class... Types>
concept OneOfTypes = (std::is_same_v<T, Types> || ...);

struct UnlistedAlternative {};

// Is true if the visitor takes each alternative, and has no case that would take a new one too.
template <class Visitor, class Variant>
inline constexpr bool kNamesEveryAlternative = false;
template <class Visitor, class... Types>
inline constexpr bool kNamesEveryAlternative<Visitor, std::variant<Types...>> =
    (std::is_invocable_v<Visitor, const Types&> && ...) &&
    !std::is_invocable_v<Visitor, const UnlistedAlternative&> &&
    !std::is_invocable_v<Visitor, const std::variant<Types...>&>;

template <class Returned, class Variant, class... Cases>
[[nodiscard]] Returned MatchVariant(const Variant& variant, Cases... cases) {
  static_assert(kNamesEveryAlternative<Overloaded<Cases...>, Variant>,
                "each alternative needs a case that names it, and no case may take any type");
  return std::visit<Returned>(Overloaded{std::move(cases)...}, variant);
}

}  // namespace keel
