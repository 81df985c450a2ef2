#include "base/bytes.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <string_view>

namespace keel {
namespace {

TEST(ToPrintable, LeavesPlainTextAlone) {
  EXPECT_EQ(ToPrintable("", 10), "");
  EXPECT_EQ(ToPrintable("key one~", 10), "key one~");
}

TEST(ToPrintable, EscapesControlCharacters) {
  EXPECT_EQ(ToPrintable(std::string_view("a\n\r\t\0\x1b\x7f\xff", 8), 10),
            "a\\n\\r\\t\\x00\\x1b\\x7f\\xff");
}

TEST(ToPrintable, DifferentInputsGiveDifferentTexts) {
  EXPECT_EQ(ToPrintable("\\n", 10), "\\\\n");
  std::set<std::string> seen;
  for (int byte = 0; byte < 256; ++byte) {
    seen.insert(ToPrintable(std::string(1, static_cast<char>(byte)), 1));
  }
  EXPECT_EQ(seen.size(), 256u);
}

TEST(ToPrintable, CountsOmittedBytes) {
  EXPECT_EQ(ToPrintable("abcdef", 6), "abcdef");
  EXPECT_EQ(ToPrintable("abcdef", 5), "abcde...(1 more)");
  EXPECT_EQ(ToPrintable("abcdef", 0), "...(6 more)");
  EXPECT_EQ(ToPrintable("", 0), "");
}

TEST(Hex, WritesTwoDigitsForEachByte) {
  EXPECT_EQ(Hex(""), "");
  EXPECT_EQ(Hex(std::string_view("\0\x0f\xa0\xff", 4)), "000fa0ff");
}

TEST(QuoteValue, EscapesQuotesAndLineBreaks) {
  EXPECT_EQ(QuoteValue("plain"), "\"plain\"");
  EXPECT_EQ(QuoteValue("the token \"a\""), R"("the token \"a\"")");
  EXPECT_EQ(QuoteValue("a\\b"), R"("a\\b")");
  EXPECT_EQ(QuoteValue("one\ntwo\r"), R"("one\ntwo ")");
}

}  // namespace
}  // namespace keel
