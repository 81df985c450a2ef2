#include "base/text.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "base/prng.h"

namespace keel {
namespace {

using Texts = std::vector<std::string>;

TEST(Text, SplitKeepsEmptyPartsAndSplitListDropsThem) {
  EXPECT_EQ(Split("a,,b,", ','), (Texts{"a", "", "b", ""}));
  EXPECT_EQ(Split("", ','), Texts{""});
  EXPECT_EQ(SplitList(",a,,b,"), (Texts{"a", "b"}));
  EXPECT_EQ(SplitList(""), Texts{});
}

TEST(Text, JoinSeparatesEmptyPartsToo) {
  EXPECT_EQ(Join({"", "a", ""}, ", "), ", a, ");
  EXPECT_EQ(Join(Texts{}, ","), "");
  EXPECT_EQ(Join(std::set<std::string_view>{"b", "a"}, "+"), "a+b");
}

TEST(Text, SpacesLettersAndDigitsAreThoseOfAscii) {
  EXPECT_EQ(Trim(" \t\r\na b\n"), "a b");
  EXPECT_EQ(Trim("  "), "");
  EXPECT_EQ(LowerCase("@AZ[Ä"), "@az[Ä");
  EXPECT_EQ(UpperCase("`az{ä"), "`AZ{ä");
  EXPECT_EQ(HexDigitValue('9'), 9);
  EXPECT_EQ(HexDigitValue('a'), 10);
  EXPECT_EQ(HexDigitValue('F'), 15);
  EXPECT_EQ(HexDigitValue('g'), -1);
}

TEST(Utf8, DecodesWhatItEncodes) {
  for (const uint32_t value : {0x0U, 0x7FU, 0x80U, 0x7FFU, 0x800U, 0xFFFFU, 0x10000U, 0x10FFFFU}) {
    std::string text;
    AppendUtf8(&text, value);
    const CodePoint point = DecodeUtf8(text);
    EXPECT_TRUE(point.valid) << value;
    EXPECT_EQ(point.value, value);
    EXPECT_EQ(point.bytes, text.size());
  }
}

TEST(Utf8, RefusesCutOverlongAndReservedSequences) {
  for (const std::string_view bad : {"\x80", "\xc3", "\xc3(", "\xc0\x80", "\xe0\x80\x80",
                                     "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xff"}) {
    EXPECT_FALSE(IsUtf8(bad)) << bad;
    EXPECT_EQ(DecodeUtf8(bad).bytes, 1U) << bad;
  }
}

TEST(JsonString, EachLevelEscapesMore) {
  const auto json = [](JsonEscapes escapes) {
    std::string out;
    AppendJsonString(&out, "\"\\\n\x01é\xff<\u2028", escapes);
    return out;
  };
  const std::string required = R"("\"\\\n\u0001é)";
  EXPECT_EQ(json(JsonEscapes::kRequired), required + "\xff<\u2028\"");
  EXPECT_EQ(json(JsonEscapes::kInvalidUtf8), required + "\\ufffd<\u2028\"");
  EXPECT_EQ(json(JsonEscapes::kLikeGo), required + R"(\ufffd\u003c\u2028")");
}

TEST(Base64, PadsOnRequest) {
  EXPECT_EQ(EncodeBase64("a"), "YQ");
  EXPECT_EQ(EncodePaddedBase64(""), "");
  EXPECT_EQ(EncodePaddedBase64("f"), "Zg==");
  EXPECT_EQ(EncodePaddedBase64("fo"), "Zm8=");
  EXPECT_EQ(EncodePaddedBase64("foo"), "Zm9v");
  EXPECT_EQ(EncodePaddedBase64("\xff\xff\xff"), "////");
}

TEST(Base64, DecodesWithAndWithoutPadding) {
  EXPECT_EQ(DecodeBase64("YQ"), "a");
  EXPECT_EQ(DecodeBase64("YQ=="), "a");
  EXPECT_EQ(DecodeBase64("YWI="), "ab");
  EXPECT_EQ(DecodeBase64(""), "");
  for (const std::string_view bad : {"Y", "Y=Q=", "YQ=", "Y Q", "YQ===", "\xff\xff"}) {
    EXPECT_EQ(DecodeBase64(bad), std::nullopt) << bad;
  }
}

TEST(Base64, TheFormForUrlsHasOneSpelling) {
  EXPECT_EQ(EncodeUrlBase64("\xfb\xff"), "-_8");
  for (const std::string_view bad : {"+/8", "-_8=", "-_9"}) {
    EXPECT_EQ(DecodeUrlBase64(bad), std::nullopt) << bad;
  }
}

TEST(Base64, DecodesWhatItEncodes) {
  Prng prng(7);
  for (size_t size = 0; size < 200; ++size) {
    std::string bytes(size, '\0');
    for (char& byte : bytes) byte = static_cast<char>(prng.Next());
    ASSERT_EQ(DecodeBase64(EncodeBase64(bytes)), bytes);
    ASSERT_EQ(DecodeBase64(EncodePaddedBase64(bytes)), bytes);
    ASSERT_EQ(DecodeUrlBase64(EncodeUrlBase64(bytes)), bytes);
  }
}

}  // namespace
}  // namespace keel
