#include "jepsen/chaos/attach.h"

#include "base/table_prefixes.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kTimeoutUs = 5'000'000;

// Sends the request to one running node after another until a node replies without an error.
template <class Response, class Request>
Result<Response> SendToAny(FaultContext* arena, std::string_view path, const Request& request) {
  Result<Response> answer = Unavailable("no node is running");
  for (const size_t node : arena->cluster()->RunningNodes()) {
    answer = arena->SendRequest<Response>(
        {.node = node, .path = path, .timeout_us = kTimeoutUs, .metadata = {}}, request);
    if (answer.ok()) break;
  }
  return answer;
}

std::vector<std::string> PrefixesOfRun(const ChaosArguments& arguments) {
  std::vector<std::string> prefixes;
  for (const std::string& name : arguments.workloads) {
    prefixes.push_back(PrefixOf(name));
    if (name == "tables") prefixes.push_back(std::string(kCountersPrefix) + PrefixOf(name));
  }
  return prefixes;
}

}  // namespace

Status CheckNoKeys(const ChaosArguments& arguments, FaultContext* arena) {
  for (const std::string& prefix : PrefixesOfRun(arguments)) {
    etcdserverpb::RangeRequest request = RangeOfPrefix(prefix);
    request.set_count_only(true);
    KEEL_ASSIGN_OR_RETURN(const auto found, SendToAny<etcdserverpb::RangeResponse>(
                                                arena, "/etcdserverpb.KV/Range", request));
    if (found.count() > 0) {
      return FailedPrecondition("found " + std::to_string(found.count()) +
                                " keys with the prefix " + prefix +
                                ", which the workload needs for itself: delete them first");
    }
  }
  return {};
}

Status RemoveKeys(const ChaosArguments& arguments, FaultContext* arena) {
  for (const std::string& prefix : PrefixesOfRun(arguments)) {
    const etcdserverpb::RangeRequest range = RangeOfPrefix(prefix);
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(range.key());
    request.set_range_end(range.range_end());
    KEEL_RETURN_IF_ERROR(
        SendToAny<etcdserverpb::DeleteRangeResponse>(arena, "/etcdserverpb.KV/DeleteRange", request)
            .status());
  }
  return {};
}

}  // namespace keel::jepsen
