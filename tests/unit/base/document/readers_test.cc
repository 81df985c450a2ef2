// Tests of the readers of JSON and YAML: aliases, hostile input, and the errors that users read.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/document/value.h"
#include "base/document/yaml.h"

namespace keel::document {
namespace {

using testing::HasSubstr;

std::string JsonError(const std::string& text) {
  return std::string(ParseJson(text).status().message());
}
std::string YamlError(const std::string& text) {
  return std::string(ParseYaml(text, {}).status().message());
}
// Returns the documents as a JSON list.
std::string YamlAsJson(const std::string& text) {
  return ToJson(Value::List(ParseYaml(text, {}).value()));
}

std::string Repeat(const std::string& text, size_t count) {
  std::string out;
  while (count-- > 0) out += text;
  return out;
}

TEST(Yaml, ReadsEachDocument) {
  EXPECT_EQ(YamlAsJson("base: &a {port: 1}\n<<: *a\n---\nport: 99"),
            R"([{"base":{"port":1},"port":1},{"port":99}])");
  EXPECT_EQ(YamlAsJson("# nothing"), "[]");
  EXPECT_THAT(YamlError("a: 1\n b: 2"), HasSubstr("line 2"));
}

TEST(Yaml, AnAliasHasTheValueThatOtherParsersGiveIt) {
  EXPECT_EQ(YamlAsJson("a: &x 100\nb: &x 1\nport: *x"), R"([{"a":100,"b":1,"port":1}])");
  EXPECT_EQ(YamlAsJson("a: &x {b: &x 100}\nport: *x"), R"([{"a":{"b":100},"port":100}])");
  for (const std::string text :
       {"a: &x 1\n---\nport: *x", "a: &x 1\n&x 100: b\nport: *x", "a: &x 1\nb: &x [*x]"}) {
    EXPECT_THAT(YamlError(text), HasSubstr("has no anchor")) << text;
  }
}

TEST(Yaml, RefusesTextThatWouldTakeLongToRead) {
  std::string doubling = "a0: &a0 [x]\n";
  for (int i = 1; i < 40; ++i) {
    const std::string before = "*a" + std::to_string(i - 1);
    doubling += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [" + before + ", " +
                before + "]\n";
  }
  EXPECT_THAT(YamlError(doubling), HasSubstr("aliases expand"));
  EXPECT_THAT(YamlError(Repeat("[", 1'000'000)), HasSubstr("nesting"));
  EXPECT_THAT(YamlError(Repeat("---\n", 300'000)), HasSubstr("too many values"));
  EXPECT_THAT(YamlError(Repeat("%TAG !a! b\n", 17) + "--- 1"), HasSubstr("%TAG"));
  EXPECT_THAT(YamlError("%TAG !a! tag:yaml.org,2002:" + Repeat("x", 99) + "\n--- {!a!b c: 1}"),
              HasSubstr("not supported"));
}

TEST(Yaml, AliasesExpandOnlyInProportionToTheText) {
  const std::string lists = "a: &a [" + Repeat("1,", 30) + "]\nb: &b [" + Repeat("*a,", 30) +
                            "]\nc: [" + Repeat("*b,", 30) + "]\n";
  const std::string texts = "a: &a " + Repeat("x", 5'000) + "\nb: [" + Repeat("*a,", 100) + "]\n";
  for (const std::string& text : {lists, texts}) {
    EXPECT_THAT(YamlError(text), HasSubstr("more than 64 times the size of the text"));
    EXPECT_EQ(YamlError(text + "d: " + Repeat("x", 10'000)), "");
  }
  std::string honest = "defaults: &defaults\n";
  for (int i = 0; i < 50; ++i) honest += "  setting-" + std::to_string(i) + ": a value\n";
  for (int i = 0; i < 200; ++i) honest += "service-" + std::to_string(i) + ":\n  <<: *defaults\n";
  EXPECT_EQ(YamlError(honest), "");
}

TEST(Json, HostileInputEndsWithAnError) {
  EXPECT_THAT(JsonError(Repeat("[", 1'000'000)), HasSubstr("levels of nesting"));
  EXPECT_THAT(JsonError(R"({"a":1,"a":2})"), HasSubstr("occurs twice"));
  EXPECT_THAT(JsonError(std::string("1\0junk", 6)), HasSubstr("zero byte"));
}

TEST(JsonAndYaml, AnErrorNamesThePlaceButNotTheValue) {
  EXPECT_THAT(JsonError("{\"password\": \"secret"),
              testing::AllOf(HasSubstr("line 1, column 21"), testing::Not(HasSubstr("secret"))));
  EXPECT_THAT(YamlError("password: !secret"),
              testing::AllOf(HasSubstr("line 1, column 11"), testing::Not(HasSubstr("secret"))));
}

}  // namespace
}  // namespace keel::document
