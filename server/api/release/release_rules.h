// The rules of a staged release, as docs/design/config_and_services.md defines them. keelctl and
// the console have none of their own.
//
// A step is planned from the keys at one revision, and becomes one transaction that fails if they
// have changed since. These are pure functions, which any thread may call.
#pragma once

#include <optional>
#include <string>

#include "api/keel/releases.pb.h"
#include "kv/command/command.h"
#include "server/api/release/config_reader.h"

namespace keel::server_api {

// These two check a request, and return what must be read for it.
[[nodiscard]] Result<ConfigReader::Options> PlanRead(const api::DescribeReleaseRequest& request);
[[nodiscard]] Result<ConfigReader::Options> PlanRead(const api::ReleaseStepRequest& request);

[[nodiscard]] api::DescribeReleaseResponse DescribeRelease(const ConfigState& state);

struct ReleasePlan {
  // Writes nothing, but fails if the permissions or the limits on size would refuse the promotion.
  std::optional<kv::TxnOp> precheck;
  std::optional<kv::TxnOp> txn;  // also for a dry run
  std::string note;
  api::ReleaseStepResponse response;
};
[[nodiscard]] Result<ReleasePlan> PlanStep(const ConfigState& state,
                                           const api::ReleaseStepRequest& request,
                                           const kv::Origin& origin);

// The error of a step whose keys have changed since the caller or the server read them.
[[nodiscard]] Status ChangedMeanwhile();

}  // namespace keel::server_api
