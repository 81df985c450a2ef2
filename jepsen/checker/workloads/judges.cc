#include "jepsen/checker/workloads/judges.h"

#include <string>

namespace keel::jepsen {

void RequireSuccess(const PairedHistory& history, std::string_view f, Report* report) {
  bool is_called = false;
  for (const Operation& operation : history.operations) {
    if (operation.f != f) continue;
    if (operation.outcome == Outcome::kOk) return;
    is_called = true;
  }
  if (!is_called || report->verdict != Verdict::kLinearizable) return;
  report->verdict = Verdict::kUnknown;
  report->judgements.push_back(
      {.verdict = Verdict::kUnknown,
       .reason =
           "every :" + std::string(f) + " has failed; if the servers are etcd, add --target etcd"});
}

}  // namespace keel::jepsen
