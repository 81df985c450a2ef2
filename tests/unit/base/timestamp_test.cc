#include "base/timestamp.h"

#include <gtest/gtest.h>

namespace keel {
namespace {

TEST(Moment, IsWrittenAsRfc3339) {
  EXPECT_EQ(FormatTimestamp(0), "1970-01-01T00:00:00.000Z");
  EXPECT_EQ(FormatTimestamp(1'795'262'400'123), "2026-11-21T12:00:00.123Z");
  EXPECT_EQ(ParseTimestamp("2026-11-21T12:00:00.123Z").value(), 1'795'262'400'123u);
  EXPECT_EQ(ParseTimestamp("2026-11-21T13:00:00.1+01:00").value(), 1'795'262'400'100u);
  EXPECT_EQ(ParseTimestamp("2026-11-21 06:30:00-05:30").value(), 1'795'262'400'000u);
  EXPECT_EQ(ParseTimestamp("1795262400123").value(), 1'795'262'400'123u);
  EXPECT_EQ(ParseTimestamp("2024-02-29T00:00:00Z").value(), 1'709'164'800'000u);
}

TEST(Moment, RefusesInvalidTimesAndTimesWithoutAZone) {
  for (const char* text : {"2026-11-21T12:00:00", "2026-02-30T12:00:00Z", "2026-11-21", "now", "",
                           "2026-11-21T25:00:00Z", "2026-11-21T12:00:00Z ", "-5"}) {
    EXPECT_FALSE(ParseTimestamp(text).ok()) << text;
  }
}

}  // namespace
}  // namespace keel
