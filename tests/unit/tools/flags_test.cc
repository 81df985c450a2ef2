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
  static Result<CommandLine> Read(std::vector<const char*> words) {
    words.insert(words.begin(), "tool");
    return Parse(__FILE__, static_cast<int>(words.size()), words.data());
  }
  static std::string ErrorOf(const std::vector<const char*>& words) {
    return std::string(Read(words).status().message());
  }

 private:
  const gflags::FlagSaver saver_;
};

TEST_F(ToolFlags, FlagsAndWordsMayBeMixed) {
  const auto line =
      Read({"a", "--sample-size", "7", "--sample-switch", "-", "--sample-name=x=y", "--", "--b"});
  ASSERT_TRUE(line.ok()) << line.status();
  EXPECT_EQ(line->words, (std::vector<std::string>{"a", "-", "--b"}));
  EXPECT_EQ(FLAGS_sample_size, 7U);
  EXPECT_EQ(FLAGS_sample_name, "x=y");
  EXPECT_TRUE(FLAGS_sample_switch);
}

TEST_F(ToolFlags, AFlagWithItsDefaultValueCountsAsGiven) {
  ASSERT_TRUE(Read({"--sample-size=5"}).ok());
  EXPECT_TRUE(IsGiven("sample_size"));
  EXPECT_FALSE(IsGiven("sample_name"));
}

TEST_F(ToolFlags, AnErrorNamesTheFlag) {
  EXPECT_EQ(ErrorOf({"--speed"}), "unknown flag --speed; see --help");
  EXPECT_EQ(ErrorOf({"--flagfile=x"}), "unknown flag --flagfile; see --help");
  EXPECT_EQ(ErrorOf({"--sample-name"}), "--sample-name needs a value");
  EXPECT_EQ(ErrorOf({"--sample-size", "-1"}), "--sample-size must be a whole number, not '-1'");
  EXPECT_EQ(ErrorOf({"--sample-switch=7"}), "--sample-switch must be true or false, not '7'");
}

TEST_F(ToolFlags, TheHelpListsOnlyTheFlagsOfTheTool) {
  EXPECT_TRUE(Read({"-h", "--speed"})->wants_help);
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
