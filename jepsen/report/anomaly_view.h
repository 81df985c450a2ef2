// Shows an anomaly in the report: the operations that prove it, among those that ran around them.
// These functions are pure.
#pragma once

#include <optional>
#include <span>

#include "jepsen/checker/search/verdict.h"
#include "jepsen/report/analysis.h"
#include "jepsen/report/html.h"

namespace keel::jepsen {

// Returns when the last operation of the proof ended, or nothing if none has a time.
[[nodiscard]] std::optional<int64_t> AnomalyTimeNs(const Judgement& judgement,
                                                   const Analysis& analysis);

// `operations` is the whole history, in order of the calls.
[[nodiscard]] Html DrawAnomaly(const Judgement& judgement, std::span<const Operation> operations,
                               const Analysis& analysis);

// Returns a link that zooms the timeline to this span of time.
[[nodiscard]] Html TimelineLink(const std::string& text, int64_t begin_ns, int64_t end_ns);

// Cuts a text that is longer than `bytes_max` in the middle.
[[nodiscard]] std::string Abridge(const std::string& text, size_t bytes_max);

}  // namespace keel::jepsen
