#include "base/numbers.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace keel {
namespace {

TEST(ParseNumber, ParsesTheWholeText) {
  EXPECT_EQ(ParseNumber<uint64_t>("0"), 0u);
  EXPECT_EQ(ParseNumber<uint64_t>("007"), 7u);
  EXPECT_EQ(ParseNumber<uint64_t>("18446744073709551615"), UINT64_MAX);
  EXPECT_EQ(ParseNumber<int64_t>("-12"), -12);
  EXPECT_EQ(ParseNumber<double>("2.5"), 2.5);
}

TEST(ParseNumber, RefusesInvalidAndTooLargeNumbers) {
  for (const char* text : {"", " 1", "1 ", "+1", "-1", "1x", "x", "18446744073709551616"}) {
    EXPECT_EQ(ParseNumber<uint64_t>(text), std::nullopt) << '"' << text << '"';
  }
  EXPECT_EQ(ParseNumber<uint16_t>("65536"), std::nullopt);
}

TEST(ParseDurationNs, ParsesDurationsAsGoWritesThem) {
  EXPECT_EQ(ParseDurationNs("0"), 0u);
  EXPECT_EQ(ParseDurationNs("0s"), 0u);
  EXPECT_EQ(ParseDurationNs("15ns"), 15u);
  EXPECT_EQ(ParseDurationNs("20us"), 20'000u);
  EXPECT_EQ(ParseDurationNs("1.5\u00b5s"), 1'500u) << "the micro sign";
  EXPECT_EQ(ParseDurationNs("1.5\u03bcs"), 1'500u) << "the Greek letter";
  EXPECT_EQ(ParseDurationNs("250ms"), 250'000'000u);
  EXPECT_EQ(ParseDurationNs("1h30m"), 5'400'000'000'000u);
  EXPECT_EQ(ParseDurationNs("0.5h"), 1'800'000'000'000u);
}

TEST(ParseDurationNs, RefusesInvalidAndTooLongDurations) {
  for (const char* text :
       {"", "1", "s", ".s", "1x", "1.2.3s", "-1s", "5s5", "1e3s", "infs", "1 s", "99999999999h"}) {
    EXPECT_EQ(ParseDurationNs(text), std::nullopt) << '"' << text << '"';
  }
}

TEST(HexNumber, FormatsIdsWithoutLeadingZeros) {
  EXPECT_EQ(HexNumber(0), "0");
  EXPECT_EQ(HexNumber(0x7e4d), "7e4d");
  EXPECT_EQ(HexNumber(UINT64_MAX), "ffffffffffffffff");
}

}  // namespace
}  // namespace keel
