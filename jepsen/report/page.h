// Writes the report about a run or a history: the verdict, the anomalies, the timeline, the outages
// and the cost of each kind of fault. The page is one file that loads nothing, and only its
// timeline needs JavaScript. These functions are pure.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "jepsen/checker/check.h"
#include "jepsen/report/analysis.h"

namespace keel::jepsen {

struct CheckedHistory {
  std::string name;
  std::string help;
  std::string file;  // relative to the page; if empty, the page has no link to the history
  const Report* report = nullptr;
  std::span<const Operation> operations;
};

struct Page {
  std::string subject;   // the subject of the verdict, such as "Keel" or "The history"
  std::string settings;  // the line below the verdict
  std::string failure;   // why the run itself failed; empty if it did not
  std::vector<CheckedHistory> histories;
  std::map<std::string, std::string> fault_help;  // by kind
  std::vector<std::string> notes;
  std::vector<std::string> logs;  // files beside the page
  std::string replay;             // the command that repeats the run
};

// Returns the verdict in one sentence.
[[nodiscard]] std::string StateVerdict(const Page& page, const Analysis& analysis);
// Returns the sentence that defines an outage of this run.
[[nodiscard]] std::string DefineOutage(const Analysis& analysis);

[[nodiscard]] std::string MakePage(const Page& page, const Analysis& analysis);

}  // namespace keel::jepsen
