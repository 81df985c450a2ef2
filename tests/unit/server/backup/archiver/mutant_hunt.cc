// Activates the bugs of the archive one at a time, and checks that the tests of this folder find
// each of them. The simulator finds the other bugs; these need a moment that its seeds rarely
// reach.
//
// Each run has a process of its own, because a broken archiver may fail a check and abort, which
// counts as found. Only builds with mutants contain this program.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <string_view>

#include "base/mutant.h"

namespace keel::server {
namespace {

using mutants::Mutant;

struct MutantCase {
  Mutant mutant = Mutant::kNone;
  std::string_view name;
};

constexpr MutantCase kMutantCases[] = {
#define KEEL_HUNTED(name) {Mutant::name, #name}
    KEEL_HUNTED(kArchiveBytesUnsynced),  KEEL_HUNTED(kArchiveNameUnsynced),
    KEEL_HUNTED(kArchiveParentUnsynced), KEEL_HUNTED(kArchiveMarkedEarly),
    KEEL_HUNTED(kArchiveGapNotRecorded), KEEL_HUNTED(kArchiveGapSkipped),
    KEEL_HUNTED(kArchiveReplayedTwice),  KEEL_HUNTED(kArchivePrunesNeeded),
    KEEL_HUNTED(kArchivePrunesUnmerged), KEEL_HUNTED(kArchiveTipAhead),
    KEEL_HUNTED(kArchiveHidesExposure),  KEEL_HUNTED(kArchiveForkIgnored),
    KEEL_HUNTED(kArchiveTrustsListing),  KEEL_HUNTED(kArchiveRetryDiffers),
    KEEL_HUNTED(kArchiveManifestEarly),
#undef KEEL_HUNTED
};

// Returns whether the tests fail or abort.
bool IsFound(Mutant mutant) {
  std::fflush(stdout);
  const pid_t child = fork();
  if (child == 0) {
    // Drop the output, because only the exit status matters.
    if (std::freopen("/dev/null", "w", stdout) == nullptr) _exit(0);
    if (std::freopen("/dev/null", "w", stderr) == nullptr) _exit(0);
    mutants::active = mutant;
    _exit(RUN_ALL_TESTS());
  }
  int status = 0;
  return waitpid(child, &status, 0) == child && status != 0;
}

int Hunt() {
  // Without a mutant the tests must pass, or the results below would mean nothing.
  bool all_are_found = !IsFound(Mutant::kNone);
  if (!all_are_found) std::printf("the tests fail without any mutant\n");
  for (const MutantCase& mutant_case : kMutantCases) {
    const bool is_found = IsFound(mutant_case.mutant);
    std::printf("%-24s %s\n", std::string(mutant_case.name).c_str(),
                is_found ? "killed" : "SURVIVED");
    all_are_found = all_are_found && is_found;
  }
  return all_are_found ? 0 : 1;
}

}  // namespace
}  // namespace keel::server

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  return keel::server::Hunt();
}
