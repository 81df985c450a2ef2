// Reads the reports of instances, and turns them and the server's replies about releases into words
// and JSON. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "api/keel/releases.pb.h"
#include "api/releases/records.h"
#include "base/result.h"
#include "keel/changes.h"
#include "keel/client.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {

// Without a prefix, it returns the reports on all configs. They are sorted by prefix and name.
[[nodiscard]] Result<std::vector<releases::InstanceReport>> ReadReports(const keel::Client& client,
                                                                        const std::string& prefix);

[[nodiscard]] std::vector<keel::Change> ToChanges(
    const std::string& prefix,
    const google::protobuf::RepeatedPtrField<api::ConfigChange>& changes);
[[nodiscard]] std::vector<releases::Release::Target> ToTargets(
    const google::protobuf::RepeatedPtrField<api::ReleaseTarget>& targets);

// Returns "zone=a,tier=web".
[[nodiscard]] std::string DescribeLabels(const releases::Labels& labels);
// Returns "10% of the instances, and all instances with zone=a".
[[nodiscard]] std::string DescribeTargets(const std::vector<releases::Release::Target>& targets);
[[nodiscard]] std::string CountInstances(int64_t count);
// Returns "a, b, c and 7 more".
[[nodiscard]] std::string ListSomeNames(const std::vector<std::string>& names);
// Returns its text with the names of some instances. Each of their reasons takes a further line.
[[nodiscard]] std::string DescribeObjection(const api::ReleaseObjection& objection);
// Ends each objection with a line break.
[[nodiscard]] std::string DescribeObjections(const api::ReleaseAdoption& adoption);
[[nodiscard]] JsonObject AdoptionJson(const api::ReleaseAdoption& adoption);

}  // namespace keel::ctl
