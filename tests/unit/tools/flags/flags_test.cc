#include "tools/flags/flags.h"

#include <gflags/gflags.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

DEFINE_uint32(sample_size, 5, "N: the size");
DEFINE_string(sample_name, "",
              "NAME: a description that is too long for one line of the help, and so continues on "
              "the next");
DEFINE_bool(sample_switch, false, "a switch");

namespace keel::flags {
namespace {

class ToolFlags : public testing::Test {
 protected:
  static CommandLine Read(std::vector<const char*> words) {
    words.insert(words.begin(), "tool");
    return Parse(__FILE__, static_cast<int>(words.size()), words.data());
  }

 private:
  const gflags::FlagSaver saver_;
};

TEST_F(ToolFlags, FlagsAndWordsMayBeMixed) {
  const auto line =
      Read({"a", "--sample-size", "7", "--sample-switch", "-", "--sample-name=x=y", "--", "--b"});
  EXPECT_EQ(line.words, (std::vector<std::string>{"a", "-", "--b"}));
  EXPECT_EQ(FLAGS_sample_size, 7U);
  EXPECT_EQ(FLAGS_sample_name, "x=y");
  EXPECT_TRUE(FLAGS_sample_switch);
}

TEST_F(ToolFlags, AFlagWithItsDefaultValueCountsAsGiven) {
  EXPECT_TRUE(Read({"--sample-size=5"}).words.empty());
  EXPECT_TRUE(IsGiven("sample_size"));
  EXPECT_FALSE(IsGiven("sample_name"));
}

TEST_F(ToolFlags, AMistakeNamesTheFlagAndDoesNotLookLikeAVerdict) {
  const testing::ExitedWithCode bad_usage(2);
  EXPECT_EXIT(Read({"--speed"}), bad_usage, "unknown command line flag 'speed'\nSee --help");
  EXPECT_EXIT(Read({"--helpxml"}), bad_usage, "unknown command line flag 'helpxml'\nSee --help");
  EXPECT_EXIT(Read({"--sample-name"}), bad_usage, "'--sample-name' is missing its argument");
  EXPECT_EXIT(Read({"--sample-size", "-1"}), bad_usage, "illegal value '-1' .* 'sample_size'");
}

TEST_F(ToolFlags, TheHelpListsOnlyTheFlagsOfTheTool) {
  EXPECT_TRUE(Read({"-h", "--speed"}).wants_help);
  EXPECT_EQ(
      Describe(__FILE__),
      R"(  --sample-name NAME     a description that is too long for one line of the help, and so continues
                         on the next
  --sample-size N        the size (5)
  --sample-switch        a switch
)");
}

}  // namespace
}  // namespace keel::flags
