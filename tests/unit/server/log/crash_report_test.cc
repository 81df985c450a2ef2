#include "server/log/crash_report.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include "base/check.h"
#include "base/run_on.h"
#include "net/io/system_clock.h"
#include "server/process/threads/role_threads.h"

namespace keel::server {
namespace {

volatile bool has_bug = true;

[[gnu::noinline]] void FailACheck() { KEEL_CHECK(!has_bug) << "last words"; }

[[gnu::noinline]] void OverflowTheStack() {
  volatile char frame[1024] = {};
  if (has_bug) OverflowTheStack();
  has_bug = frame[0] != 0;
}

void CrashOnARole(void (*crash)()) {
  const AsyncLog log({.program = "test", .outputs = {STDERR_FILENO}});
  const CrashReporter reporter(&log);
  const net::SystemClock clock;
  RoleThread role("role", &clock);
  RunOn(role.executor(), crash);
}

TEST(CrashReportDeathTest, AFailedCheckShowsItsMessageAndItsFunction) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(CrashOnARole(FailACheck), testing::KilledBySignal(SIGABRT), "last words.*FailACheck");
}

TEST(CrashReportDeathTest, AStackOverflowIsReported) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_DEATH(CrashOnARole(OverflowTheStack), "SIGSEGV.*OverflowTheStack|Sanitizer");
}

}  // namespace
}  // namespace keel::server
