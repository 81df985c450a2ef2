// Tests of config files as keys, of keys as config files, and of templates.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

#include "base/prng.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/render/template.h"

namespace keel::ctl {
namespace {

// An error is returned as the key "error".
schema::Keys KeysOfFile(const std::string& path, const std::string& text) {
  ConfigFiles files({});
  const Status status = files.AddFile({path, text});
  return status.ok() ? files.keys() : schema::Keys{{"error", std::string(status.message())}};
}

TEST(ConfigFiles, AllFormatsGiveTheSameKeys) {
  const schema::Keys want = {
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
      (schema::Keys{{"a", "1.10"},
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
            (schema::Keys{{"a", "2026-01-02T03:04:05Z"}, {"b", "2.0"}}));
  EXPECT_EQ(KeysOfFile("a.properties", "a\\.b\\ c=\\ud83d\\ude00\\\\\nd"),
            (schema::Keys{{"a.b c", "😀\\"}, {"d", ""}}));
  EXPECT_EQ(KeysOfFile("a.yaml", "a: &x {p: 1, q: 2}\nb: {q: 3, <<: *x}"),
            (schema::Keys{{"a/p", "1"}, {"a/q", "2"}, {"b/p", "1"}, {"b/q", "3"}}));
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
    schema::Keys keys;
    for (int i = 0; i < 20; ++i) keys[text()] = text();
    const schema::Value tree = schema::BuildTree(keys, schema::Parse::kReversible);
    ASSERT_EQ(KeysOfFile("a.yaml", ToYaml(tree)), keys) << ToYaml(tree);
    if (is_binary) continue;
    ASSERT_EQ(KeysOfFile("a.json", ToJson(tree, schema::JsonStyle::kIndented)), keys);
  }
}

std::string RenderText(const std::string& text) {
  const schema::Keys keys = {
      {"port", "80"}, {"s/a", "1"}, {"s/b", "2"}, {"s/d/x", "3"}, {"j", R"({"l":[1,{"n":"x"}]})"}};
  const templates::Source source{
      .get =
          [&](const std::string& key) {
            return keys.contains(key) ? std::optional(keys.at(key)) : std::nullopt;
          },
      .list =
          [&](const std::string& prefix) {
            schema::Keys found;
            for (const auto& [key, value] : keys) {
              if (key.starts_with(prefix)) found[key.substr(prefix.size())] = value;
            }
            return found;
          },
      .variable = [](const std::string& name) { return name == "HOST" ? "h" : ""; },
      .service =
          [](const std::string& /*name*/) {
            return std::vector<client::ServiceInstance>{
                {.address = "10.0.0.1:80", .weight = 3, .labels = {{"zone", "a"}}},
                {.address = "[::1]:80", .weight = 0},
                {.address = "web-1.example:65535"},
                {.address = "10.0.0.2:80 backup"},
                {.address = "10.0.0.2:80\n"},
                {.address = "a;b:80"},
                {.address = "10.0.0.2:65536"},
                {.address = "10.0.0.2:0"},
                {.address = "10.0.0.2"}};
          }};
  const auto parsed = templates::Template::Parse(text);
  const Result<std::string> out = parsed.ok() ? parsed->Render(source) : parsed.status();
  return out.ok() ? *out : std::string(out.status().message());
}

TEST(Template, RendersLikeGo) {
  const std::pair<const char*, const char*> kCases[] = {
      {R"(a {{key "port"}} {{ getv "x" "}}" }} {{ keyOrDefault "port" 1 }} })", "a 80 }} 80 }"},
      {"a \n{{- /* }} */ -}}\n b {{-1}}", "ab -1"},
      {R"({{range ls "s"}}{{.Key}}={{.Value}};{{end}})", "a=1;b=2;"},
      {R"({{range $i, $p := tree "s/"}}{{if $i}},{{end}}{{$p.Key}}{{end}})", "a,b,d/x"},
      {R"({{range gets "s/*/x"}}{{.Key}} {{base .Key}}{{end}} {{getvs "s/*" | join "+"}} {{lsdir "s"}})",
       R"(s/d/x x 1+2 ["d"])"},
      {R"({{range service "s"}}{{.Address}} {{.Weight}} {{index .Labels "zone" | default "-"}};{{end}})",
       "10.0.0.1:80 3 a;[::1]:80 0 -;web-1.example:65535 1 -;"},
      {R"({{fromCache}} {{regexMatch "^a+" "aab"}} {{regexMatch "^b" "aab"}})", "false true false"},
      {R"({{range ls "none"}}x{{else}}empty{{end}})", "empty"},
      {R"({{with key "j" | parseJSON}}{{(index .l 1).n}} {{len .l}} {{index . "z" | default 5}}{{end}})",
       "x 2 5"},
      {R"({{range $k, $v := config "s"}}{{$k}}:{{toJSON $v}} {{end}})", R"(a:1 b:2 d:{"x":3} )"},
      {R"({{if gt (key "port") 100}}a{{else if eq (key "port") 1 80}}b{{else}}c{{end}})", "b"},
      {R"({{if and (exists "x") (key "x")}}a{{else}}{{or "" (env "HOST")}}{{end}})", "h"},
      {R"({{$n := 0}}{{range getvs "s/*"}}{{$n = add $n .}}{{end}}{{$n}})", "3"},
      {R"({{key (printf "%s/%v" "s" `a`)}} {{"a,b," | split "," | join "-" | toUpper}})", "1 A-B-"},
      {R"({{"a\nb" | replaceAll "a" "aa" | indent 1}} {{"é" | base64Encode | base64Decode}})",
       " aa\n b é"},
  };
  for (const auto& [text, want] : kCases) EXPECT_EQ(RenderText(text), want) << text;
}

TEST(Template, AnErrorNamesTheLine) {
  const std::pair<std::string, const char*> kCases[] = {
      {"\n\n{{key \"x\"}}", "line 3: key: \"x\" does not exist"},
      {"\n{{kye \"x\"}}", "line 2: \"kye\" is no value and no function"},
      {"{{key}}", "key has 0 arguments: want 1"},
      {"{{if true}}\n", "the action in line 1 has no {{end}}"},
      {"{{end}}", "has no if"},
      {"{{key \"x}}", "no end"},
      {"{{key \"port\"", "want }}"},
      {"{{with ls \"s\"}}{{.Nope}}{{end}}", "no field \"Nope\""},
      {"{{if true}}{{$a := 1}}{{end}}{{$a}}", "not declared"},
      {"{{div 1 0}}", "div: "},
      {"{{regexMatch `(` `a`}}", "invalid pattern"},
      {"{{add 1 \"x\"}}", "argument 2 must be a whole number"},
      {"{{printf \"%\"}}", "want %s"},
      {"{{" + std::string(100'000, '('), "nesting"},
  };
  for (const auto& [text, words] : kCases) EXPECT_THAT(RenderText(text), testing::HasSubstr(words));
}

}  // namespace
}  // namespace keel::ctl
