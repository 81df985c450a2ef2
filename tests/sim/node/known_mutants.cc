// The bugs that the simulation of whole nodes must find.
#include <algorithm>

#include "tests/sim/raft/mutant_hunt.h"

namespace keel::sim {

namespace {

using mutants::Mutant;

// Returns whether tests/unit/server/backup/archiver searches for this bug instead: seeds rarely
// reach its moment, or no restore reveals it.
bool IsCoveredElsewhere(const KnownMutant& known) {
  switch (known.mutant) {
    case Mutant::kArchiveReplayedTwice:
    case Mutant::kArchiveForkIgnored:
    case Mutant::kArchiveTrustsListing:
    case Mutant::kArchiveRetryDiffers:
    case Mutant::kArchiveManifestEarly:
    case Mutant::kArchiveParentUnsynced:
    case Mutant::kArchiveGapNotRecorded:
    case Mutant::kArchivePrunesUnmerged:
    case Mutant::kArchiveTipAhead:
    case Mutant::kArchiveHidesExposure:
      return true;
    default:
      return false;
  }
}

}  // namespace

const std::vector<KnownMutant>& KnownMutants() {
  static const std::vector<KnownMutant> known = [] {
    std::vector<KnownMutant> all{
#define KEEL_MUTANT_ROW(name, text) {Mutant::name, #name, text},
        {Mutant::kRenewsWhileRevoking57, "kRenewsWhileRevoking57",
         "a keepalive is acknowledged while the lease's revoke is in flight"},
        {Mutant::kRepliesToClone, "kRepliesToClone", "a clone gets the reply of its original"},
        {Mutant::kRefusesOldestWrite, "kRefusesOldestWrite", "a full session blocks itself"},
        {Mutant::kAddRepeated132, "kAddRepeated132", "a retry in a session adds again"},
        {Mutant::kKeyExpiresEarly133, "kKeyExpiresEarly133", "keys expire two seconds early"},
        {Mutant::kOldEntryStays, "kOldEntryStays", "a put leaves its row's old index entry"},
        KEEL_NODE_MUTANT_LIST(KEEL_MUTANT_ROW) KEEL_ARCHIVE_MUTANT_LIST(KEEL_MUTANT_ROW)
            KEEL_LINK_MUTANT_LIST(KEEL_MUTANT_ROW)
#undef KEEL_MUTANT_ROW
    };
    std::erase_if(all, &IsCoveredElsewhere);
    return all;
  }();
  return known;
}

}  // namespace keel::sim
