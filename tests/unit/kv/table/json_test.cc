#include "kv/table/json.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/table/table.h"

namespace keel::kv {
namespace {

// Members of different Keel versions apply the same log, so none of these may ever change.
TEST(JsonTest, WhatItAcceptsIsFrozen) {
  const auto nested = [](size_t lists) {
    return std::string(lists, '[') + std::string(lists, ']');
  };
  const auto accepts = [](const std::string& value) {
    return JsonFields::Parse("{\"a\":" + value + "}").ok();
  };
  for (const std::string& value :
       std::vector<std::string>{"0", "-0", "1e400", "-1.5E-3", "123456789012345678901234567890",
                                "true", " null\t\r\n", R"("\"\\\/\b\f\n\r\t\u0000\uD83D\ude00")",
                                "\"\x7f\xc2\x80\xef\xbf\xbf\xf4\x8f\xbf\xbf\"", R"({"b":1,"b":2})",
                                "[ ]", "[1, [2], {}]", nested(63)}) {
    EXPECT_TRUE(accepts(value)) << value;
  }
  for (const std::string& value : std::vector<std::string>{"",
                                                           "01",
                                                           "+1",
                                                           "1.",
                                                           ".5",
                                                           "1e",
                                                           "-",
                                                           "0x1",
                                                           "NaN",
                                                           "Infinity",
                                                           "True",
                                                           "nul",
                                                           "'a'",
                                                           "1,",
                                                           "[1,]",
                                                           "[1 2]",
                                                           "{1:2}",
                                                           "/**/1",
                                                           "\f1",
                                                           R"("\x41")",
                                                           R"("\u12")",
                                                           R"("\u+123")",
                                                           R"("\ud83d")",
                                                           R"("\ude00")",
                                                           R"("\ud83d\u0041")",
                                                           "\"\n\"",
                                                           "\"\xc0\x80\"",
                                                           "\"\xc2\"",
                                                           "\"\xe0\x80\x80\"",
                                                           "\"\xed\xa0\x80\"",
                                                           "\"\xf4\x90\x80\x80\"",
                                                           "\"\xff\"",
                                                           "\"a",
                                                           R"(1,"\u0061":2)",
                                                           nested(64),
                                                           std::string("\"\0\"", 3),
                                                           std::string(1 << 20, '[')}) {
    EXPECT_FALSE(accepts(value)) << value.substr(0, 100);
  }
  for (const char* text :
       {"", "[]", "1", "{}{}", "{} x", "\xef\xbb\xbf{}", "{\"a\"}", "{\"a\":\"\\"})
    EXPECT_FALSE(JsonFields::Parse(text).ok()) << text;
  std::string many = "{\"0\":0";
  for (int i = 1; i < 1'000; ++i) many += ",\"" + std::to_string(i) + "\":0";
  EXPECT_TRUE(JsonFields::Parse(many + "}").ok());
  EXPECT_FALSE(JsonFields::Parse(many + ",\"x\":0}").ok());
}

TEST(JsonTest, AChangeKeepsTheOrderAndTheTextOfOtherFields) {
  auto fields =
      JsonFields::Parse(R"( {"z": 1.50, "\u00e4\n": [1, 2], "gone": 1, "a": 1} )").value();
  fields.Set("a", "2");
  fields.Set("b\"", QuoteJson("\xff\x01"));
  fields.Remove("gone");
  EXPECT_EQ(fields.ToJson(), R"({"z":1.50,"ä\u000a":[1, 2],"a":2,"b\"":"?\u0001"})");
  EXPECT_EQ(JsonString(R"("\ud83d\ude00\u20ac")"), "😀€");
}

TEST(JsonTest, EntriesSortLikeTheirValues) {
  std::string previous;
  for (const char* value : {"null", "false", "true", "-9223372036854775808", "-1", "0", "9", "10",
                            "9223372036854775807", R"("")", R"("\u0000")", R"("\u0001")",
                            R"("\u0002")", R"("a")", R"("a\u0000")", R"("ä")"}) {
    std::string bytes;
    ASSERT_TRUE(AppendSortable(value, &bytes)) << value;
    EXPECT_LT(previous + "\xff", previous.empty() ? "\xff\xff" : bytes) << value;
    EXPECT_EQ((TableIndex{.shape = {{"f"}}, .id = "1"}.RowIdIn(EntriesPrefix("1") + bytes + "id")),
              "id");
    previous = bytes;
  }
  for (const char* value : {"1.0", "1e3", "9223372036854775808", "[]", "{}"})
    EXPECT_FALSE(AppendSortable(value, &previous)) << value;
}

}  // namespace
}  // namespace keel::kv
