#include <algorithm>
#include <map>

#include "jepsen/checker/workloads/judges.h"

namespace keel::jepsen {
namespace {

int64_t RevisionIn(const Operation& read) { return read.output.items[1].integer; }

// `reads` are in the order of their calls.
Judgement JudgeMember(const std::vector<const Operation*>& reads) {
  std::vector<const Operation*> by_reply = reads;
  std::ranges::sort(by_reply, {}, &Operation::answered);
  auto next = by_reply.begin();
  const Operation* highest = nullptr;  // among the reads that ended before this one began
  for (const Operation* read : reads) {
    for (; (*next)->answered < read->called; ++next) {
      if (highest == nullptr || RevisionIn(**next) >= RevisionIn(*highest)) highest = *next;
    }
    if (highest == nullptr || RevisionIn(*read) >= RevisionIn(*highest)) continue;
    return Wrong("revision-went-back",
                 "a member showed revision " + std::to_string(RevisionIn(*read)) +
                     " after it had shown " + std::to_string(RevisionIn(*highest)),
                 {highest, read});
  }
  return {};
}

}  // namespace

Result<Report> JudgeRevisions(const PairedHistory& history) {
  std::map<std::string, std::vector<const Operation*>> members;
  for (const Operation& read : history.operations) {
    if (read.outcome != Outcome::kOk) continue;
    if (!read.output.IsPair()) return BadOperation(read, "the result must be [member revision]");
    members[read.output.items[0].Canonical()].push_back(&read);
  }
  Report report{.model = "revision",
                .operation_count = history.operations.size(),
                .part_count = members.size()};
  for (const auto& [member, reads] : members) {
    Judgement judgement = JudgeMember(reads);
    if (judgement.verdict == Verdict::kLinearizable) continue;
    report.verdict = Verdict::kNotLinearizable;
    report.judgements.push_back(std::move(judgement));
  }
  return report;
}

}  // namespace keel::jepsen
