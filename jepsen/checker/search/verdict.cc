#include "jepsen/checker/search/verdict.h"

#include <algorithm>
#include <array>
#include <utility>

namespace keel::jepsen {

std::string_view ToString(Verdict verdict) {
  static constexpr std::array<std::string_view, 3> kNames = {"linearizable", "not-linearizable",
                                                             "unknown"};
  return kNames[static_cast<size_t>(verdict)];
}

Judgement Wrong(std::string anomaly, std::string reason,
                const std::vector<const Operation*>& shown) {
  Judgement judgement;
  judgement.verdict = Verdict::kNotLinearizable;
  judgement.anomaly = std::move(anomaly);
  judgement.reason = std::move(reason);
  for (const Operation* operation : shown) {
    if (operation != nullptr) judgement.counterexample.push_back(*operation);
  }
  std::sort(judgement.counterexample.begin(), judgement.counterexample.end(),
            [](const Operation& a, const Operation& b) { return a.called < b.called; });
  return judgement;
}

bool IsWorse(Verdict a, Verdict b) {
  const auto rank = [](Verdict verdict) {
    return verdict == Verdict::kNotLinearizable ? 2 : verdict == Verdict::kUnknown ? 1 : 0;
  };
  return rank(a) > rank(b);
}

}  // namespace keel::jepsen
