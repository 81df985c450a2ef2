// Checkers for histories that no model of keel-check describes. These functions are pure.
#pragma once

#include <span>

#include "jepsen/checker/check.h"

namespace keel::jepsen {

// Checks that every put took effect exactly once. The history has these operations:
//   :put       writes a key and so increases its version by one
//   :version   reads the version of a key
// A version must be at least the number of puts that completed before the read, and at most the
// number of puts that were called before its end.
Result<Report> JudgeVersions(const PairedHistory& history);

// Checks reads of old revisions. The history has these operations:
//   :put       writes a value to a key and returns its :revision; each value is written once
//   :read-at   reads a key at a revision and returns the value (nil if there was none) and its
//              :mod-revision, or :compacted
//   :compact   compacts the store at a revision
// All reads at one revision must return the same value. Reads below a completed compaction must
// fail, and reads above every compaction must succeed.
Result<Report> JudgePast(const PairedHistory& history);

// Checks that no lease was lost while it was renewed on time. The history has one operation:
//   :renew     renews the lease :key at the node in its value; returns the time to live, or 0
// A lease is renewed on time if each node gets a renewal twice in a time to live. A loss does not
// count if `faults`, the events of the nemesis, show that a node was paused or cut off from the
// clients, because the renewals may not have reached the leader.
Result<Report> JudgeRenewals(const PairedHistory& history, std::span<const Event> faults);

// Checks that no member's revision goes back. The history has one operation:
//   :read      returns [member revision]
Result<Report> JudgeRevisions(const PairedHistory& history);

}  // namespace keel::jepsen
