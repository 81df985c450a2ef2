#include "base/match_variant.h"

#include <gtest/gtest.h>

#include <variant>

namespace keel {
namespace {

struct Circle {};
struct Square {};
struct Triangle {};
using Shape = std::variant<Circle, Square, Triangle>;

constexpr auto kRound = [](const Circle&) { return 0; };
constexpr auto kAngular = [](const OneOfTypes<Square, Triangle> auto&) { return 1; };

// Returns whether MatchVariant would compile.
template <class... Cases>
bool AcceptsCases(Cases... /*cases*/) {
  return kNamesEveryAlternative<Overloaded<Cases...>, Shape>;
}

TEST(MatchVariant, CallsTheCaseOfTheAlternative) {
  EXPECT_EQ(MatchVariant<int>(Shape(Circle()), kRound, kAngular), 0);
  EXPECT_EQ(MatchVariant<int>(Shape(Triangle()), kRound, kAngular), 1);
}

TEST(MatchVariant, NeitherAMissingCaseNorADefaultCompiles) {
  EXPECT_TRUE(AcceptsCases(kRound, kAngular));
  EXPECT_FALSE(AcceptsCases(kRound, [](const Square&) { return 1; }));
  EXPECT_FALSE(AcceptsCases(kRound, [](const auto&) { return 1; }));
  EXPECT_FALSE(AcceptsCases(kRound, [](const Shape&) { return 1; }));
}

}  // namespace
}  // namespace keel
