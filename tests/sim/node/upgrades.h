// Runs members of two Keel versions together, as during a rolling upgrade and its rollback.
//
// Each start of a member picks the old or the new program. An operator keeps trying to raise the
// cluster version, and clients of new members send a command that only the new version has. That
// command must not be committed before the upgrade, and no old member may apply the upgrade. An
// old member may stop only after the upgrade, and must then name the Keel version that it needs.
#pragma once

#include <span>

#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

class Upgrades {
 public:
  // A third of the seeds have two Keel versions.
  Upgrades(RequestTracker* tracker, uint64_t seed)
      : tracker_(tracker), is_on_(seed % 3 == 1), prng_(seed ^ 0x75706772616465u) {}

  void Start();
  [[nodiscard]] node::ProgramVersion PickProgramVersion();
  void OnCommitted(std::span<const raft::Entry> entries);
  void Check(node_test::SimMember* member);
  // Returns whether the member is right to stop, or not to start, with this error.
  [[nodiscard]] bool Explains(const node_test::SimMember& member, const Status& failure) const;

 private:
  void Act();

  RequestTracker* const tracker_;
  const bool is_on_;
  Prng prng_;
  Index upgraded_;  // the committed entry that has raised the version; none: there is none yet
};

}  // namespace keel::nodesim
