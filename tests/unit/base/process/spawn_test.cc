#include "base/process/spawn.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <string>

namespace keel {
namespace {

// Runs a shell script and returns what it prints on its standard output.
std::string OutputOfScript(const std::string& script, SpawnOptions options = {}) {
  std::array<int, 2> ends{};
  EXPECT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
  options.arguments = {"sh", "-c", script};
  options.output = ends[1];
  const Result<pid_t> pid = Spawn(options);
  ::close(ends[1]);
  std::string output;
  for (char c = 0; ::read(ends[0], &c, 1) == 1;) output += c;
  ::close(ends[0]);
  if (!pid.ok()) return pid.status().ToString();
  EXPECT_EQ(Reap(*pid), 0) << script;
  return output;
}

TEST(Spawn, RedirectsEachStreamSeparately) {
  EXPECT_EQ(OutputOfScript("cat; echo out; echo error >&2", {.input = SpawnOptions::kNullDevice,
                                                             .errors = SpawnOptions::kNullDevice}),
            "out\n");
}

TEST(Spawn, ClosesOtherDescriptorsOnRequest) {
  const int file = ::open("/dev/null", O_RDONLY);
  const int high = ::fcntl(file, F_DUPFD, 100);
  const std::string script = "test -e /dev/fd/" + std::to_string(high) + "; echo $?";
  EXPECT_EQ(OutputOfScript(script), "0\n");
  EXPECT_EQ(OutputOfScript(script, {.inherits_descriptors = false}), "1\n");
  ::close(high);
  ::close(file);
}

TEST(Spawn, AProgramWithItsOwnGroupStaysInTheSession) {
  // A process keeps its group and its session until it is reaped.
  const Result<pid_t> pid = Spawn({.arguments = {"sh", "-c", "exit 3"}, .has_own_group = true});
  ASSERT_TRUE(pid.ok()) << pid.status();
  EXPECT_EQ(::getpgid(*pid), *pid);
  EXPECT_EQ(::getsid(*pid), ::getsid(0));
  const int status = Reap(*pid);
  EXPECT_EQ(WEXITSTATUS(status), 3);
}

TEST(Spawn, ReportsAMissingProgram) {
  EXPECT_EQ(Spawn({.arguments = {"/no/such/program"}}).status().code(), Code::kNotFound);
}

}  // namespace
}  // namespace keel
