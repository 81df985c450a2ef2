// The formats of releases. The fixed values are the examples of the design page, which the
// libraries of all languages share.
#include "api/releases/records.h"

#include <gtest/gtest.h>

#include <string>

#include "base/text.h"

namespace keel::releases {
namespace {

TEST(ConfigVersion, NamesTheContents) {
  EXPECT_EQ(ConfigVersion({{"db/port", "5432"}, {"mode", "fast"}}), "992e9552af6b");
  EXPECT_EQ(ConfigVersion({{"", "x"}, {"db/port", "5432"}, {"mode", "fast"}}), "992e9552af6b");
  EXPECT_EQ(ConfigVersion({}), "e3b0c44298fc");
  EXPECT_NE(ConfigVersion({{"a", "bc"}}), ConfigVersion({{"ab", "c"}}));
}

TEST(Releases, KeysFollowTheLayout) {
  EXPECT_EQ(ReleaseKey("shop/"), "__keel/releases/shop/");
  EXPECT_EQ(CandidatePrefix("shop/"), "__keel/candidates/shop/");
  EXPECT_EQ(ReportKey("shop/", 0x7e4d), "__keel/instances/shop/@7e4d");
  EXPECT_TRUE(CheckConfigPrefix("shop/").ok());
  EXPECT_FALSE(CheckConfigPrefix("shop").ok());
  EXPECT_FALSE(CheckConfigPrefix("").ok());
}

TEST(Releases, ATargetNeedsAllItsLabelsAndALowerBucket) {
  const Instance web{.name = "web-1", .labels = {{"zone", "a"}, {"instance", "other"}}};
  ASSERT_EQ(web.Bucket("shop/"), 45);
  const auto chooses = [&](std::vector<Release::Target> targets) {
    return Release{.targets = std::move(targets)}.Chooses("shop/", web);
  };
  EXPECT_FALSE(chooses({}));
  EXPECT_FALSE(chooses({{.percent = 45}}));
  EXPECT_TRUE(chooses({{.percent = 46}}));
  EXPECT_TRUE(chooses({{.percent = 10}, {.percent = 100, .labels = {{"zone", "a"}}}}));
  EXPECT_FALSE(chooses({{.percent = 45, .labels = {{"zone", "a"}}}}));
  EXPECT_FALSE(chooses({{.percent = 100, .labels = {{"zone", "a"}, {"tier", ""}}}}));
  EXPECT_TRUE(chooses({{.percent = 100, .labels = {{"instance", "web-1"}}}}));
  EXPECT_FALSE(chooses({{.percent = 100, .labels = {{"instance", "other"}}}}));
}

TEST(Releases, ValuesSurviveTheirEncoding) {
  const Release release{.version = "v",
                        .base = "b",
                        .base_revision = Revision(41),
                        .targets = {{.percent = 10, .labels = {{"zone", "a"}}}, {.percent = 50}},
                        .note = "\"更多\"\n",
                        .releaser = "bob",
                        .unhealthy_before = {Instance{.name = "web-1"}.HashName()}};
  EXPECT_EQ(Release::Parse(release.Encode()), release);
  InstanceReport report{.prefix = "shop/", .instance = {.name = "web-1"}, .version = "v"};
  EXPECT_EQ(report.Encode(), R"({"instance":"web-1","labels":{},"prefix":"shop/","version":"v"})");
  EXPECT_EQ(InstanceReport::Parse(report.Encode()), report);
  report.rejected = {.version = "w", .reason = "too small"};
  report.is_unhealthy = true;
  EXPECT_EQ(InstanceReport::Parse(report.Encode()), report);
}

TEST(Releases, ReadersIgnoreUnknownFieldsAndRefuseWrongTypes) {
  EXPECT_EQ(Release::Parse(R"({"version": "v", "targets": null, "new": [1]})"),
            Release{.version = "v"});
  for (const char* json :
       {"", "[]", "{", R"({"version": 1})", R"({"targets": [1]})", R"({"targets": {}})",
        R"({"targets": [{"percent": "10"}]})", R"({"targets": [{"labels": {"zone": 1}}]})"}) {
    EXPECT_FALSE(Release::Parse(json).has_value()) << json;
  }
  EXPECT_FALSE(InstanceReport::Parse(R"({"rejected": "no"})").has_value());
  EXPECT_FALSE(InstanceReport::Parse(R"({"unhealthy": 1})").has_value());
  const std::string deep = std::string(200'000, '[') + std::string(200'000, ']');
  EXPECT_TRUE(Release::Parse(R"({"deep": )" + deep + "}").has_value());
}

TEST(Releases, AReportNamesTheSettingsThatNeedARestart) {
  const InstanceReport report{.prefix = "shop/", .needs_restart = {"server.port"}};
  EXPECT_EQ(InstanceReport::Parse(report.Encode()), report);
  EXPECT_EQ(InstanceReport::Parse(R"({"needs_restart": [1]})"), std::nullopt);
}

TEST(Releases, AReasonIsCutBetweenCharacters) {
  std::string reason = "\xff";
  for (int i = 0; i < 500; ++i) reason += "错";
  const InstanceReport report{.rejected = Rejection{.version = "v", .reason = reason}};
  const std::string cut = InstanceReport::Parse(report.Encode()).value().rejected.value().reason;
  EXPECT_EQ(cut.size(), 999U);
  EXPECT_TRUE(IsUtf8(cut));
}

TEST(Releases, LabelsAreNamesWithValues) {
  Labels labels = {{"zone", "b"}};
  EXPECT_TRUE(AddLabels("zone=a, tier=web=1,", &labels).ok());
  EXPECT_EQ(labels, (Labels{{"zone", "a"}, {"tier", "web=1"}}));
  EXPECT_FALSE(AddLabels("zone", &labels).ok());
  EXPECT_FALSE(AddLabels("=a", &labels).ok());
}

}  // namespace
}  // namespace keel::releases
