// Tests of config files as keys, and of keys as config files.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

#include "base/prng.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/config/formats.h"

namespace keel::ctl {
namespace {

// An error is returned as the key "error".
document::Keys KeysOfFile(const std::string& path, const std::string& text) {
  ConfigFiles files({});
  const Status status = files.AddFile({path, text});
  return status.ok() ? files.keys() : document::Keys{{"error", std::string(status.message())}};
}

TEST(ConfigFiles, AllFormatsGiveTheSameKeys) {
  const document::Keys want = {
      {"db/host", "é h"}, {"db/port", "5432"}, {"on", "true"}, {"tags", R"(["a",1.5])"}};
  EXPECT_EQ(KeysOfFile("a.yml", "db: {host: é h, port: 5432}\non: True\n---\ntags: [a, 1.5]\n"),
            want);
  EXPECT_EQ(
      KeysOfFile("a.json", R"({"db":{"host":"\u00e9 h","port":5432},"on":true,"tags":["a", 1.5]})"),
      want);
  EXPECT_EQ(
      KeysOfFile("a.toml", "on = true\ntags = ['a', 1.5]\n[db]\nhost = 'é h'\nport = 5_432\n"),
      want);
  EXPECT_EQ(KeysOfFile(
                "a.properties",
                "# c\\\r\ndb.host = \\u00e9 \\\r\n   h\r\ndb.port:5432\non true\ntags=[\"a\",1.5]"),
            want);
}

TEST(ConfigFiles, ScalarsStayAsTheyAreWritten) {
  EXPECT_EQ(
      KeysOfFile("a.yaml", "a: 1.10\nb: 0755\nc: no\nd:\ne: ~\nf: {}\ng: []\n~: [~, '1', {x: }]\n"),
      (document::Keys{{"a", "1.10"},
                      {"b", "0755"},
                      {"c", "no"},
                      {"d", ""},
                      {"e", "null"},
                      {"f", "{}"},
                      {"g", "[]"},
                      {"~", R"([null,"1",{"x":null}])"}}));
  EXPECT_EQ(KeysOfFile("a.json", R"({"a":123456789012345678901234567890})").at("a"),
            "123456789012345678901234567890");
  EXPECT_EQ(KeysOfFile("a.toml", "a = 2026-01-02T03:04:05Z\nb = 2.0"),
            (document::Keys{{"a", "2026-01-02T03:04:05Z"}, {"b", "2.0"}}));
  EXPECT_EQ(KeysOfFile("a.properties", "a\\.b\\ c=\\ud83d\\ude00\\\\\nd"),
            (document::Keys{{"a.b c", "😀\\"}, {"d", ""}}));
  EXPECT_EQ(KeysOfFile("a.yaml", "a: &x {p: 1, q: 2}\nb: {q: 3, <<: *x}"),
            (document::Keys{{"a/p", "1"}, {"a/q", "2"}, {"b/p", "1"}, {"b/q", "3"}}));
}

TEST(ConfigFiles, AnErrorNamesTheFileAndThePlace) {
  std::string laughs = "a0: &a0 " + std::string(1'000'000, 'x') + "\n";
  for (int i = 1; i < 40; ++i) {
    const std::string before = "*a" + std::to_string(i - 1);
    laughs += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [" + before + ", " + before +
              "]\n";
  }
  const std::array<std::string, 3> kCases[] = {
      {"a.yaml", "a: 1\nb: [\n", "a.yaml: line 3"},
      {"a.yaml", "a: 1\na: 2\n", "line 2, column 1: the name \"a\" occurs twice"},
      {"a.yaml", "a: {b: 1}\na/b: 2\n", "\"a/b\" is already set by a.yaml"},
      {"a.yaml", "a: !vault x", "this tag is not supported"},
      {"a.yaml", "a: &a [*a]", "no anchor"},
      {"a.yaml", "- 1", "want a map"},
      {"a.yaml", "a: [!!binary /w==]", "binary"},
      {"a.yaml", std::string(100'000, '['), "nesting"},
      {"a.yaml", laughs, "aliases expand"},
      {"a.json", "{\n\"a\":}", "line 2"},
      {"a.toml", "a = 1\nb =\n", "line 2"},
      {"a.properties", "a=1\nb=\\u12", "line 2"},
      {"a.ini", "", "--format"},
  };
  for (const auto& [path, text, words] : kCases) {
    EXPECT_THAT(KeysOfFile(path, text)["error"], testing::HasSubstr(words));
  }
}

TEST(ConfigFiles, AnyKeysSurviveTheWayThroughYamlAndJson) {
  const std::vector<std::string> parts = {"a",
                                          "b",
                                          "/",
                                          "/",
                                          "/",
                                          "",
                                          " ",
                                          "\n",
                                          "\n",
                                          "\t",
                                          "\r",
                                          "#",
                                          ": ",
                                          "- ",
                                          "<<",
                                          "~",
                                          "null",
                                          "True",
                                          "1",
                                          "0",
                                          "-",
                                          ".",
                                          "e",
                                          "'",
                                          "\"",
                                          "\\",
                                          "{}",
                                          "[]",
                                          "[1,\"a\\n\",{\"b\":[[null]]}]",
                                          "[1, 2]",
                                          "{\"a\":1}",
                                          "é",
                                          "\xC2\x85",
                                          "\xEF\xBB\xBF",
                                          "---",
                                          std::string(1, '\0'),
                                          std::string(1100, 'x'),
                                          std::string(40, '/'),
                                          "\xFF"};
  Prng prng(1);
  for (int round = 0; round < 1000; ++round) {
    const bool is_binary = round % 2 == 0;
    const auto text = [&] {
      std::string out;
      for (uint64_t i = prng.Below(5); i > 0; --i)
        out += parts[prng.Below(parts.size() - (is_binary ? 0 : 1))];
      return out;
    };
    document::Keys keys;
    for (int i = 0; i < 20; ++i) keys[text()] = text();
    const document::Value tree = document::BuildTree(keys);
    ASSERT_EQ(KeysOfFile("a.yaml", ToYaml(tree)), keys) << ToYaml(tree);
    if (is_binary) continue;
    ASSERT_EQ(KeysOfFile("a.json", ToJson(tree, document::JsonStyle::kIndented)), keys);
  }
}

}  // namespace
}  // namespace keel::ctl
