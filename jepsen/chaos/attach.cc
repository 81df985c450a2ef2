#include "jepsen/chaos/attach.h"

#include <algorithm>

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
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(1, '\0'));
  request.set_range_end(request.key());
  request.set_keys_only(true);
  request.set_limit(1);
  while (true) {
    KEEL_ASSIGN_OR_RETURN(const auto found, SendToAny<etcdserverpb::RangeResponse>(
                                                arena, "/etcdserverpb.KV/Range", request));
    if (found.kvs().empty()) return {};
    const std::string& key = found.kvs(0).key();
    const auto prefix =
        std::ranges::find_if(arguments.prefixes_beside,
                             [&key](const std::string& each) { return key.starts_with(each); });
    if (prefix == arguments.prefixes_beside.end()) {
      return FailedPrecondition("the store holds the key " + key +
                                ", and a run may compact its whole history: use an empty store");
    }
    request.set_key(RangeOfPrefix(*prefix).range_end());
  }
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
