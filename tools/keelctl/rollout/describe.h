// The wording and the JSON of releases, which the commands of `rollout` share. Pure functions; any
// thread may call them. Everything that instances or proposers have written is escaped.
#pragma once

#include <string>

#include "tools/keelctl/output/json.h"
#include "tools/keelctl/rollout/rollout.h"

namespace keel::ctl {

// Returns "zone=a,tier=web".
[[nodiscard]] std::string DescribeLabels(const client::Labels& labels);
// Returns "10% of the instances, and the instances with zone=a".
[[nodiscard]] std::string DescribeTargets(const client::Release& release);
// Returns "1 instance" or "3 instances".
[[nodiscard]] std::string CountInstances(size_t count);
// Returns the instances that reject the candidate, with one indented line for each reason.
[[nodiscard]] std::string DescribeRejections(const Uptake& uptake);
// Returns "web-1, web-2, web-3 and 7 more".
[[nodiscard]] std::string ListSomeNames(const std::vector<std::string>& names);
// Returns "NOTE (proposed by ann, released by bob)" without the unknown parts, within the limit of
// a note.
[[nodiscard]] std::string MakePromotionNote(const client::Release& release);

[[nodiscard]] JsonObject UptakeJson(const Uptake& uptake);

}  // namespace keel::ctl
