// Checks a key-value history by the revisions in the replies. The revisions already give the order,
// so no search is needed. The cost is O(n log n).
//
// A write happens at its own revision. A read happens at the revision of the store: after the write
// of that revision and before the next one. The checker verifies that no two writes share a
// revision, that the revisions agree with real time, and that every read and compare saw the right
// value. If a read shows the value of a write of unknown outcome, that write gets the revision of
// the value, if it was called in time. If only a write whose revision no read shows could explain a
// value, the verdict is kUnknown, and the caller uses the search.
//
// The checker shares no code with the search. It is a pure function.
#pragma once

#include <span>

#include "jepsen/checker/search/verdict.h"

namespace keel::jepsen {

// Returns whether JudgeByRevision supports the history: every successful operation has a :revision,
// the keys are separate from the values, and the only functions are :get, :put, :delete and :cas.
[[nodiscard]] bool HasRevisions(std::span<const Operation> operations);

[[nodiscard]] Judgement JudgeByRevision(std::span<const Operation> operations);

}  // namespace keel::jepsen
