// Compares the log and the vote file with the model for many seeds, with random crashes, failed
// syncs and full disks, but without the enumerator.
#include "tests/sim/crash/wal_workload.h"

#include <gtest/gtest.h>

namespace keel::crash {
namespace {

TEST(WalWorkload, LogAgreesWithTheModel) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    WalWorkload workload({.seed = seed, .steps = 200});
    simfs::SimulatedFileSystem files;
    files.SetHook(
        [&workload](const simfs::Operation& operation) { return workload.OnOperation(operation); });
    ASSERT_EQ(workload.Run(&files), "") << "seed " << seed;
  }
}

TEST(WalWorkload, LostAndMisplacedWritesAreReported) {
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    WalWorkload workload({.seed = seed, .steps = 30, .ends_with_a_lie = true});
    simfs::SimulatedFileSystem files;
    files.SetHook(
        [&workload](const simfs::Operation& operation) { return workload.OnOperation(operation); });
    ASSERT_EQ(workload.Run(&files), "") << "seed " << seed;
  }
}

}  // namespace
}  // namespace keel::crash
