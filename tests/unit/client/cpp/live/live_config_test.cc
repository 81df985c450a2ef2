// The parts of live config and services that need no cluster. tests/system/clients has the
// scenarios.
#include "keel/live_config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/process/temp_directory.h"
#include "client/cpp/live/cache_file.h"
#include "client/cpp/live/picker.h"
#include "keel/json.h"

namespace keel {
namespace {

struct PoolSettings {
  std::string host = "localhost";
  uint16_t port = 1;
};
KEEL_JSON(PoolSettings, host, port)

struct AllSettings {
  bool is_on = false;
  float ratio = 0;
  uint64_t count = 0;
  PoolSettings main{.port = 2};
  std::map<std::string, PoolSettings> pools;
  std::map<std::string, std::string> texts;
  std::set<uint8_t> levels;
};
KEEL_JSON(AllSettings, is_on, ratio, count, main, pools, texts, levels)

TEST(DecodeConfig, TheFieldDecidesAlsoInsideMaps) {
  const auto settings = internal::DecodeConfig<AllSettings>("app/", {{"is_on", "true"},
                                                                     {"ratio", "0.1"},
                                                                     {"count", " 7\n"},
                                                                     {"main/host", "007"},
                                                                     {"pools/a/host", "1.10"},
                                                                     {"pools/a/port", "80"},
                                                                     {"texts/x", "null"},
                                                                     {"levels", "[3, 1]"},
                                                                     {"unknown", "\xff"}});
  ASSERT_TRUE(settings.ok()) << settings.status();
  EXPECT_EQ(nlohmann::json(*settings),
            nlohmann::json(AllSettings{.is_on = true,
                                       .ratio = 0.1F,
                                       .count = 7,
                                       .main = {.host = "007", .port = 2},
                                       .pools = {{"a", {.host = "1.10", .port = 80}}},
                                       .texts = {{"x", "null"}},
                                       .levels = {1, 3}}));
}

TEST(DecodeConfig, AValueThatItsFieldWouldChangeIsRefused) {
  const ConfigValues kCases[] = {
      {{"main/port", "70000"}},
      {{"main/port", "true"}},
      {{"count", "-1"}},
      {{"count", "1.5"}},
      {{"count", "18446744073709551616"}},
      {{"count", "null"}},
      {{"count/below", "1"}},
      {{"is_on", "1"}},
      {{"ratio", "true"}},
      {{"levels", "null"}},
      {{"levels", "[1, 256]"}},
      {{"levels", "[1, -1e30]"}},
      {{"pools", R"({"a": {"port": 70000}})"}},
      {{"pools", std::string(100'000, '[') + std::string(100'000, ']')}}};
  for (const ConfigValues& values : kCases) {
    const Status status = internal::DecodeConfig<AllSettings>("app/", values).status();
    EXPECT_THAT(status.ToString(), testing::HasSubstr("\"app/" + values.begin()->first + "\""));
  }
}

TEST(JsonCodec, AValueThatItsTypeWouldChangeIsRefused) {
  for (const char* const json :
       {R"({"count":-1})", R"({"count":18446744073709551616})", R"({"ratio":1e300})",
        R"({"levels":[256]})", R"({"pools":{"a":{"port":70000}}})", "[]"}) {
    EXPECT_FALSE(Codec<AllSettings>::Decode(json).ok()) << json;
  }
  using Pair = std::pair<std::string, std::array<int8_t, 1>>;
  EXPECT_EQ(Codec<Pair>::Encode(Codec<Pair>::Decode(R"(["a",[-1]])").value()).value(),
            R"(["a",[-1]])");
  EXPECT_FALSE(Codec<Pair>::Decode(R"(["a",[128]])").ok());
  EXPECT_FALSE(Codec<Pair>::Decode(R"(["a",[1,2]])").ok());
  struct Derived : PoolSettings {};
  static_assert(!internal::ListsFields<Derived>);
}

enum class Colour : uint8_t { kRed, kGreen, kNameless };
KEEL_ENUM(Colour, {kRed, "RED"}, {kGreen, "GREEN"})
enum class Size : uint8_t { kSmall, kLarge };
KEEL_ENUM_AS_NUMBER(Size)
struct Tree {
  std::vector<Tree> children;
  std::map<Colour, Size> sizes;
  std::optional<nlohmann::json> extra;
};
KEEL_JSON(Tree, children, sizes, extra)

TEST(JsonCodec, NestedStructsMayHaveTheTypesOfTheJsonLibrary) {
  const std::string text =
      R"({"children":[{"children":[],"sizes":{"GREEN":1},"extra":["[",1.5]}],"sizes":{},"extra":null})";
  EXPECT_EQ(Codec<Tree>::Encode(Codec<Tree>::Decode(text).value()).value(), text);
  EXPECT_EQ(Codec<Colour>::Decode(Codec<Colour>::Encode(Colour::kGreen).value()).value(),
            Colour::kGreen);
  EXPECT_FALSE(Codec<Colour>::Encode(Colour::kNameless).ok());
  EXPECT_FALSE(Codec<Tree>::Decode(R"({"sizes":{"BLUE":0}})").ok());
  Tree deep;
  for (int i = 0; i < 100; ++i) deep = Tree{.children = {deep}};
  EXPECT_FALSE(Codec<Tree>::Encode(deep).ok());
}

TEST(CacheFile, EveryDamagedByteAndEveryTruncationIsNoticed) {
  const auto temporary = TempDirectory::Start("keel-cache-").value();
  const std::string folder = temporary->directory() + "/a/b";
  CacheFile cache({.directory = folder, .kind = "config", .subject = "app/"});
  const CacheFile::Entries entries = {{"", "1:"}, {std::string("\0\xff", 2), ""}};
  EXPECT_EQ(cache.Read(), std::nullopt);
  cache.Write(entries);
  EXPECT_EQ(cache.Read(), entries);
  const std::string path = std::filesystem::directory_iterator(folder)->path();
  std::string text(std::filesystem::file_size(path), '\0');
  std::ifstream(path).read(text.data(), static_cast<std::streamsize>(text.size()));
  testing::internal::CaptureStderr();
  for (size_t i = 0; i < text.size(); ++i) {
    std::string damaged = text;
    damaged[i] ^= 1;
    for (const std::string& contents : {damaged, text.substr(0, i)}) {
      std::ofstream(path) << contents;
      EXPECT_EQ(cache.Read(), std::nullopt) << i;
    }
  }
  std::filesystem::remove(path);
  EXPECT_EQ(mkfifo(path.c_str(), S_IRUSR), 0);
  EXPECT_EQ(cache.Read(), std::nullopt);
  EXPECT_THAT(testing::internal::GetCapturedStderr(), testing::HasSubstr("no regular file"));
}

TEST(Picker, PicksAreSmoothAndGoOnRotatingWhileTheListChanges) {
  Picker picker;
  picker.Set({{"a", 5}, {"b", 1}, {"c", 1}, {"d", 0}});
  std::string picks;
  for (int i = 0; i < 7; ++i) picks += picker.PickByWeight().value().address;
  EXPECT_EQ(picks, "aabacaa");
  std::set<std::string> picked;
  for (int i = 0; i < 3; ++i) {
    picker.Set({{"a"}, {"b"}, {"c"}});
    picked.insert(picker.PickByWeight().value().address);
  }
  EXPECT_EQ(picked.size(), 3U);
}

}  // namespace
}  // namespace keel
