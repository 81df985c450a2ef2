#include "net/io/signals.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

namespace keel::net {
namespace {

// The first signal makes the callback send a second one, which becomes the exit code.
void ExitAtSecondSignal() {
  WatchSignals({SIGUSR1, SIGUSR2}, [](int number) {
    number == SIGUSR1 ? void(::kill(::getpid(), SIGUSR2)) : ::_exit(number);
  });
  ::kill(::getpid(), SIGUSR1);
  ::pause();  // returns only if a signal interrupts this thread
}

TEST(SignalsDeathTest, EachSignalReachesTheCallbackAndInterruptsNoOtherThread) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(ExitAtSecondSignal(), testing::ExitedWithCode(SIGUSR2), "");
}

}  // namespace
}  // namespace keel::net
