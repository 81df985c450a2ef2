// Tests of JSON Schema: the official test suite, hostile input, and the errors that users read.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "schema/prefix_schema.h"

namespace keel::schema {
namespace {

using testing::HasSubstr;

// Returns the error for the value, or for the schema itself; "" if there is none.
std::string ErrorOf(const std::string& json, SchemaTarget::Scope scope, const Keys& keys) {
  Budget budget;
  const Result<Schema> schema = Schema::Compile(json, &budget);
  if (!schema.ok()) return "schema: " + std::string(schema.status().message());
  const PrefixSchema checked{.target = {scope, "app/"}, .schema = *schema};
  const Status status = scope == SchemaTarget::Scope::kTree
                            ? checked.CheckTree(keys, &budget)
                            : checked.CheckValue({"app/k", keys.at("k")}, &budget);
  return std::string(status.message());
}
std::string ValueError(const std::string& json, const std::string& value) {
  return ErrorOf(json, SchemaTarget::Scope::kValues, {{"k", value}});
}
std::string TreeError(const std::string& json, const Keys& keys) {
  return ErrorOf(json, SchemaTarget::Scope::kTree, keys);
}

std::string Repeat(const std::string& text, size_t count) {
  std::string out;
  while (count-- > 0) out += text;
  return out;
}

std::string YamlError(const std::string& json, const std::string& value) {
  return ErrorOf(json, SchemaTarget::Scope::kYaml, {{"k", value}});
}

TEST(Schema, ChecksEachDocumentOfAYamlValue) {
  const std::string schema = R"({"type":"object","properties":{"port":{"maximum":99}}})";
  EXPECT_EQ(YamlError(schema, "base: &a {port: 1}\n<<: *a\n---\nport: 99"), "");
  EXPECT_EQ(YamlError(schema, R"({"port": 3})"), "");
  EXPECT_THAT(YamlError(schema, "port: 1\n---\nport: 100"),
              HasSubstr("at /port must be at most 99"));
  for (const std::string number : {"+100", "0x64", "0o144", "1_00", "0100", "100.", ".1e3", ".inf",
                                   "1e999", "+1_0E99999", "0xffffffffffffffffff"}) {
    EXPECT_THAT(YamlError(schema, "port: " + number), HasSubstr("must be at most 99")) << number;
  }
  for (const std::string other : {"100.0.0.1", "-1e999", "+1e-999", "1e999x", "0x", "."}) {
    EXPECT_EQ(YamlError(schema, "port: " + other), "") << other;
  }
  EXPECT_THAT(YamlError(schema, "# nothing"), HasSubstr("must be of type"));
  EXPECT_THAT(YamlError(schema, "a: 1\n b: 2"), HasSubstr("must be YAML: line 2"));
}

TEST(Schema, ChecksTheValueThatOtherParsersGiveToAnAlias) {
  const std::string schema = R"({"properties":{"port":{"maximum":99}}})";
  EXPECT_EQ(YamlError(schema, "a: &x 100\nb: &x 1\nport: *x"), "");
  EXPECT_THAT(YamlError(schema, "a: &x {b: &x 100}\nport: *x"), HasSubstr("must be at most 99"));
  for (const std::string text :
       {"a: &x 1\n---\nport: *x", "a: &x 1\n&x 100: b\nport: *x", "a: &x 1\nb: &x [*x]"}) {
    EXPECT_THAT(YamlError(schema, text), HasSubstr("has no anchor")) << text;
  }
}

TEST(Schema, RefusesYamlThatWouldTakeLongToRead) {
  std::string doubling = "a0: &a0 [x]\n";
  for (int i = 1; i < 40; ++i) {
    const std::string before = "*a" + std::to_string(i - 1);
    doubling += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [" + before + ", " +
                before + "]\n";
  }
  EXPECT_THAT(YamlError("{}", doubling), HasSubstr("aliases expand"));
  EXPECT_THAT(YamlError("{}", Repeat("[", 1'000'000)), HasSubstr("nesting"));
  EXPECT_THAT(YamlError("{}", Repeat("---\n", 300'000)), HasSubstr("too many values"));
  EXPECT_THAT(YamlError("{}", Repeat("%TAG !a! b\n", 17) + "--- 1"), HasSubstr("%TAG"));
  EXPECT_THAT(
      YamlError("{}", "%TAG !a! tag:yaml.org,2002:" + Repeat("x", 99) + "\n--- {!a!b c: 1}"),
      HasSubstr("not supported"));
}

TEST(Schema, AliasesExpandOnlyInProportionToTheText) {
  const std::string lists = "a: &a [" + Repeat("1,", 30) + "]\nb: &b [" + Repeat("*a,", 30) +
                            "]\nc: [" + Repeat("*b,", 30) + "]\n";
  const std::string texts = "a: &a " + Repeat("x", 5'000) + "\nb: [" + Repeat("*a,", 100) + "]\n";
  for (const std::string& text : {lists, texts}) {
    EXPECT_THAT(YamlError("{}", text), HasSubstr("more than 64 times the size of the text"));
    EXPECT_EQ(YamlError("{}", text + "d: " + Repeat("x", 10'000)), "");
  }
  std::string honest = "defaults: &defaults\n";
  for (int i = 0; i < 50; ++i) honest += "  setting-" + std::to_string(i) + ": a value\n";
  for (int i = 0; i < 200; ++i) honest += "service-" + std::to_string(i) + ":\n  <<: *defaults\n";
  EXPECT_EQ(YamlError("{}", honest), "");
}

TEST(Schema, ATreeHasNoMorePartsThanOneValue) {
  const std::string items = Repeat("1,", 110'000) + "1";
  const std::string list = "[" + items + "]";
  EXPECT_EQ(TreeError("{}", {{"a", list}, {"b", items}, {"c", "[\"" + items + "\"]"}}), "");
  EXPECT_THAT(TreeError("{}", {{"a", list}, {"b", list}}), HasSubstr("more than 200000 parts"));
}

TEST(Schema, OneBudgetLimitsTheMemoryOfAllSchemasThatItCompiles) {
  for (const std::string& json :
       {R"({"default":[)" + Repeat("1,", 30'000) + "1]}", std::string(R"({"pattern":"a"})")}) {
    Budget budget;
    size_t memory_bytes = 0;
    for (auto schema = Schema::Compile(json, &budget); schema.ok();
         schema = Schema::Compile(json, &budget)) {
      memory_bytes += schema->memory_bytes_max();
    }
    EXPECT_GT(memory_bytes, size_t{32} << 20);
    EXPECT_LT(memory_bytes, size_t{64} << 20);
  }
}

TEST(Schema, FindsNamesThatAreNoKeywords) {
  Budget budget;
  const Schema schema =
      Schema::Compile(
          R"({"title":"t","x-own":1,"properties":{"maximun":{"maximun":1,"default":{"a":1}}}})",
          &budget)
          .value();
  ASSERT_EQ(schema.FindUnknownKeywords().size(), 1U);
  EXPECT_EQ(schema.FindUnknownKeywords()[0].location, "#/properties/maximun");
  EXPECT_TRUE(schema.has_rules());
  EXPECT_FALSE(Schema::Compile(R"({"db":{"port":1}})", &budget).value().has_rules());
}

TEST(Schema, PassesTheOfficialTestSuite) {
  size_t passed = 0;
  for (const std::string draft : {"4", "6", "7"}) {
    for (const auto& file : std::filesystem::directory_iterator(
             "/usr/share/json-schema-test-suite/tests/draft" + draft)) {
      if (!file.is_regular_file() || file.path().stem() == "refRemote") continue;
      std::stringstream text;
      text << std::ifstream(file.path()).rdbuf();
      const Value groups = ParseJson(text.str()).value();
      for (const Value& group : groups.items) {
        std::string schema = ToJson(*group.Find("schema"));
        const bool is_remote = schema.find("\"$ref\":\"http") != std::string::npos ||
                               schema.find("\"$ref\":\"node\"") != std::string::npos;
        if (schema.starts_with("{\"")) schema.insert(1, "\"$schema\":\"draft-0" + draft + "\",");
        for (const Value& test : group.Find("tests")->items) {
          const std::string error = ValueError(schema, ToJson(*test.Find("data")));
          SCOPED_TRACE(schema + ": " + test.Find("description")->text + ": " + error);
          EXPECT_EQ(error.starts_with("schema: "), is_remote);
          if (is_remote) continue;
          EXPECT_EQ(error.empty(), test.Find("valid")->text == "true");
          ++passed;
        }
      }
    }
  }
  EXPECT_GT(passed, 1000u);
}

TEST(Schema, KnowsTheKeywordsOfNewerDraftsAndCommonFormats) {
  const std::array<const char*, 3> cases[] = {
      {R"({"prefixItems":[{"type":"string"}],"items":{"type":"integer"}})", R"(["a",1.0])",
       R"(["a","b"])"},
      {R"({"contains":{"const":1},"minContains":2,"maxContains":3})", "[1,0,1]", "[1,1,1,1]"},
      {R"({"dependentRequired":{"a":["b"]}})", R"({"a":1,"b":2})", R"({"a":1})"},
      {R"({"$defs":{"n":{"minimum":1}},"$ref":"#/$defs/n","maximum":2})", "2", "3"},
      {R"({"maximum":9007199254740992})", "9007199254740992", "9007199254740993"},
      {R"({"multipleOf":0.01})", "19.99", "19.999"},
      {R"({"pattern":"^\\u00e9+$"})", "\"éé\"", "\"e\""},
      {R"({"pattern":"^.{1,255}$"})", "\"a\"", "\"\""},
      {R"({"format":"ipv4"})", "\"10.0.0.1\"", "\"10.0.0.256\""},
      {R"({"format":"hostname"})", "\"db-1.example\"", "\"db_1\""},
      {R"({"format":"date-time"})", "\"2026-01-31T12:00:00Z\"", "\"2026-13-01T12:00:00Z\""},
  };
  for (const auto& [schema, good, bad] : cases) {
    EXPECT_EQ(ValueError(schema, good), "") << schema;
    EXPECT_THAT(ValueError(schema, bad), testing::StartsWith("key ")) << schema;
  }
}

TEST(Schema, AnErrorNamesTheKeyThePlaceAndTheRuleButNotTheValue) {
  const std::string schema = R"({"properties":{"db":{
      "required":["host"],"properties":{"ports":{"items":{"maximum":9}}}}}})";
  EXPECT_EQ(ValueError(schema, R"({"db":{"host":"h","ports":[1,77]}})"),
            "key \"app/k\" at /db/ports/1 must be at most 9 (rule "
            "#/properties/db/properties/ports/items/maximum of the schema for each value under "
            "\"app/\")");
  EXPECT_THAT(TreeError(schema, {{"db/host", "h"}, {"db/ports", "[1, 77]"}}),
              HasSubstr("key \"app/db/ports\" at /1 must be at most 9"));
  EXPECT_THAT(TreeError(schema, {{"db/ports", "[]"}}),
              HasSubstr("key \"app/db/host\" is required"));
  EXPECT_THAT(ValueError(schema, "{\"password\": \"secret"),
              testing::AllOf(HasSubstr("line 1, column 21"), testing::Not(HasSubstr("secret"))));
  EXPECT_THAT(YamlError(schema, "password: !secret"),
              testing::AllOf(HasSubstr("line 1, column 11"), testing::Not(HasSubstr("secret"))));
}

TEST(Schema, AKeyOfATreeIsAStringOnlyIfTheSchemaWantsOne) {
  const std::string schema = R"({"$defs":{"text":{"type":"string"}},"properties":{
      "zip":{"$ref":"#/$defs/text","maxLength":4},"level":{"enum":["1","2"]},
      "port":{"minimum":10},"on":{"type":"boolean"}}})";
  EXPECT_EQ(TreeError(schema, {{"zip", "1234"}, {"level", "2"}, {"port", "80"}, {"on", "true"}}),
            "");
  EXPECT_THAT(TreeError(schema, {{"zip", "12345"}}), HasSubstr("at most 4 characters"));
  EXPECT_THAT(TreeError(schema, {{"port", "5"}}), HasSubstr("at least 10"));
  EXPECT_THAT(TreeError(schema, {{"on", "yes"}}), HasSubstr("\"boolean\""));
}

TEST(Schema, AllRulesSeeAKeyOfATreeWithTheSameType) {
  struct Case {
    std::string schema;
    const char* good;
    const char* bad;
  };
  const auto of_key = [](const std::string& rules) {
    return R"({"properties":{"v":)" + rules + "}}";
  };
  const std::string text = of_key(R"({"type":"string"})");
  const std::string brief = of_key(R"({"maxLength":3})");
  const Case cases[] = {
      {of_key(R"({"anyOf":[{"type":"string"},{"type":"null"}],"pattern":"^[a-z]$"})"), "null",
       "123"},
      {R"({"allOf":[)" + text + "," + brief + "]}", "123", "12345"},
      {R"({"allOf":[)" + brief + "," + text + "]}", "123", "12345"},
      {of_key(R"({"oneOf":[{"type":"integer"},{"type":"string","maxLength":2}]})"), "80", "abc"},
      {of_key(R"({"oneOf":[{"type":"integer","maximum":99},{"type":"string"}]})"), "80", "100"},
      {of_key(R"({"not":{"type":"string"}})"), "80", "abc"},
      {of_key(R"({"if":{"type":"string"},"then":false})"), "80", "abc"},
      {of_key(R"({"if":{"type":"string"},"else":{"type":"integer","minimum":9}})"), "80", "8"},
      {of_key(R"({"type":["integer","string"],"enum":["1"]})"), "1", "2"},
      {R"({"patternProperties":{"v":{"type":"string"}},"not":{"const":{"v":"1"}}})", "2", "1"},
      {R"({"additionalProperties":{"type":"string","maxLength":7}})", R"({"a":1})", "[1,2,3,4]"},
      {R"({"if":{"properties":{"v":{"const":"2"}}},"then":{"maxProperties":5,"properties":{
          "v":{"pattern":"x"}}}})",
       "1", "2"},
  };
  for (const auto& [schema, good, bad] : cases) {
    EXPECT_EQ(TreeError(schema, {{"v", good}}), "") << schema;
    EXPECT_THAT(TreeError(schema, {{"v", bad}}), testing::StartsWith("key ")) << schema;
  }
}

TEST(Schema, OnlyTheAlternativeThatOtherKeysSelectChoosesAType) {
  for (const char* schema :
       {R"({"oneOf":[{"properties":{"id":{"type":"integer","minimum":9},"kind":{"const":"port"}}},
          {"properties":{"id":{"type":"string","maxLength":1},"kind":{"const":"name"}}}]})",
        R"({"if":{"properties":{"kind":{"const":"port"}}},
          "then":{"properties":{"id":{"type":"integer","minimum":9}}},
          "else":{"properties":{"id":{"type":"string","maxLength":1}}}})"}) {
    EXPECT_EQ(TreeError(schema, {{"kind", "port"}, {"id", "80"}}), "");
    EXPECT_EQ(TreeError(schema, {{"kind", "name"}, {"id", "8"}}), "");
    EXPECT_NE(TreeError(schema, {{"kind", "port"}, {"id", "8"}}), "");
    EXPECT_NE(TreeError(schema, {{"kind", "name"}, {"id", "80"}}), "");
  }
}

TEST(Schema, TheLargestTreeFitsIntoTheBudget) {
  Keys keys;
  while (keys.size() < kTreeKeysMax) keys["server-" + std::to_string(keys.size())] = "8080";
  EXPECT_EQ(TreeError(R"({"additionalProperties":false,"patternProperties":{"^[a-z0-9-]+$":{
      "anyOf":[{"type":"string"},{"type":"null"}],"pattern":"^[0-9]+$"}}})",
                      keys),
            "");
}

TEST(Schema, ASchemaIsNotCompiledInPartWhenTheBudgetEnds) {
  EXPECT_THAT(ValueError("{\"enum\":[" + Repeat("1e-300,", 35'000) + "1]}", "1"),
              HasSubstr("schema: it is too complex"));
}

TEST(Schema, AValueAboveOtherKeysDoesNotHideThem) {
  const std::string schema = R"({"properties":{"on":{"additionalProperties":{"type":"boolean"}}}})";
  EXPECT_EQ(TreeError(schema, {{"on", "{}"}, {"on/a", "true"}}), "");
  EXPECT_THAT(TreeError(schema, {{"on", "{}"}, {"on/a", "junk"}}), HasSubstr("\"boolean\""));
  EXPECT_THAT(TreeError(schema, {{"on", "1"}, {"on-", "1"}, {"on/a", "junk"}}),
              HasSubstr("both a value and keys below"));
}

TEST(Schema, RefusesSchemasThatItCannotEnforce) {
  const std::pair<std::string, const char*> cases[] = {
      {R"({"$ref":"http://127.0.0.1:1/x"})", "fetches no other schemas"},
      {R"({"$ref":"file:///etc/passwd"})", "fetches no other schemas"},
      {R"({"$ref":"#/nothing"})", "does not exist"},
      {R"({"properties":{"a":{"type":"text"}}})", "#/properties/a/type: want"},
      {R"({"minimum":"1"})", "want a number"},
      {R"({"multipleOf":0})", "above 0"},
      {R"({"unevaluatedProperties":false})", "not supported"},
      {R"({"pattern":"(?=a)b"})", "RE2"},
      {R"({"pattern":"((a{100}){100}){100}"})", "RE2"},
      {"{\"pattern\":\"" + Repeat("(", 100'000) + "\"}", "at most 4 KiB"},
      {Repeat("{\"not\":", 20'000), "levels of nesting"},
      {Repeat(" ", 300'000) + "{}", "larger than"},
      {"[]", "want a schema"},
  };
  for (const auto& [schema, words] : cases) {
    EXPECT_THAT(ValueError(schema, "1"),
                testing::AllOf(testing::StartsWith("schema: "), HasSubstr(words)));
  }
}

TEST(Schema, HostileInputEndsWithAnError) {
  EXPECT_THAT(ValueError("{}", Repeat("[", 1'000'000)), HasSubstr("levels of nesting"));
  EXPECT_THAT(ValueError("{}", R"({"a":1,"a":2})"), HasSubstr("occurs twice"));
  EXPECT_THAT(ValueError("{}", std::string("1\0junk", 6)), HasSubstr("zero byte"));
  EXPECT_THAT(ValueError(R"({"pattern":"^(a+)+$"})", "\"" + Repeat("a", 500'000) + "!\""),
              HasSubstr("must match"));
  EXPECT_THAT(ValueError(R"({"pattern":"a[ab]{900}c"})", "\"" + Repeat("ab", 500'000) + "\""),
              HasSubstr("too much work"));
  EXPECT_THAT(ValueError(R"({"items":{"maximum":1}})", "[" + Repeat("1e-4940,", 50'000) + "1]"),
              HasSubstr("too much work"));
  // `not` must not turn a check that was cut short into a success.
  EXPECT_THAT(ValueError(R"({"not":{"$ref":"#"}})", "1"), HasSubstr("circle"));
  std::string doubling = R"({"not":{"$ref":"#/d/0"},"d":[)";
  for (int i = 1; i <= 60; ++i) {
    const std::string next = R"({"$ref":"#/d/)" + std::to_string(i) + "\"}";
    doubling += "{\"allOf\":[" + next + "," + next + "]},";
  }
  EXPECT_THAT(ValueError(doubling + "true]}", "1"), HasSubstr("too much work"));
  doubling.replace(0, doubling.find(",\"d\""), R"({"$ref":"#/d/0")");
  EXPECT_THAT(TreeError(doubling + "true]}", {{"v", "1"}}), HasSubstr("too much work"));
  EXPECT_THAT(TreeError(R"({"anyOf":[{"$ref":"#"}]})", {{"v", "1"}}), HasSubstr("circle"));
}

TEST(Schema, ALargeHonestValuePasses) {
  std::string value = "[";
  for (int i = 0; i < 20'000; ++i) {
    value += R"({"name":"server-)" + std::to_string(i) + R"(.example","port":8080,"on":true},)";
  }
  value.back() = ']';
  EXPECT_EQ(ValueError(R"({"uniqueItems":true,"items":{"required":["name"],"properties":{
      "name":{"pattern":"^[a-z0-9.-]+$"},"port":{"type":"integer","maximum":65535}}}})",
                       value),
            "");
}

}  // namespace
}  // namespace keel::schema
