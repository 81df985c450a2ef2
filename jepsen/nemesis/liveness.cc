#include "jepsen/nemesis/liveness.h"

#include <algorithm>
#include <future>
#include <vector>

#include "api/etcdserverpb/lease.pb.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr auto kProbeInterval = std::chrono::milliseconds(50);
constexpr uint64_t kProbeTimeoutUs = 3'000'000;
constexpr size_t kProbesWaitingMax = 8;
// The leases of the workloads last 3 s at most.
constexpr auto kLeaseEndTimeout = std::chrono::seconds(15);

// Repeats a request to one node until it has succeeded once. The attempts overlap, so that neither
// a lost one nor a slow machine delays the result.
template <class Response, class Request>
class RepeatedRequest {
 public:
  RepeatedRequest(size_t node, std::string_view path, Request request)
      : where_{.node = node, .path = path, .timeout_us = kProbeTimeoutUs},
        request_(std::move(request)) {}

  // Returns the last error, or OK if an attempt has succeeded.
  Status Poll(FaultContext* arena) {
    for (auto& call : calls_) {
      const bool has_ended = call.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
      if (has_ended && !status_.ok()) status_ = call.get().status();
    }
    std::erase_if(calls_, [](const auto& call) { return !call.valid(); });
    if (!status_.ok() && calls_.size() < kProbesWaitingMax) {
      calls_.push_back(arena->Call<Response>(where_, request_));
    }
    return status_;
  }

 private:
  Client::Where where_;
  Request request_;
  std::vector<std::future<Result<Response>>> calls_;
  Status status_ = Unavailable("no reply");
};

// On servers that the tool has not started, the write is in the branch that never runs.
etcdserverpb::TxnRequest MakeProbeWrite(const Cluster& cluster) {
  etcdserverpb::TxnRequest write;
  if (cluster.options().attached.empty()) {
    ThenPut(&write, "/chaos/probe", "");
  } else {
    write.add_failure()->mutable_request_delete_range()->set_key("/chaos/probe");
  }
  return write;
}

Status Stuck(const Cluster& cluster, size_t node, const std::string& what,
             std::chrono::seconds limit, const Status& last) {
  return DeadlineExceeded(what + " within " + std::to_string(limit.count()) + " s (" +
                          last.ToString() + "); the log of " + cluster.NameOf(node) +
                          " ends with\n" + cluster.LogTail(node, 10));
}

}  // namespace

Status AwaitLiveness(FaultContext* arena, const LivenessLimits& limits) {
  Cluster* const cluster = arena->cluster();
  std::vector<RepeatedRequest<etcdserverpb::TxnResponse, etcdserverpb::TxnRequest>> writes;
  std::vector<RepeatedRequest<etcdserverpb::RangeResponse, etcdserverpb::RangeRequest>> reads;
  for (size_t node = 0; node < cluster->size(); node++) {
    writes.emplace_back(node, "/etcdserverpb.KV/Txn", MakeProbeWrite(*cluster));
    reads.emplace_back(node, "/etcdserverpb.KV/Range", RangeOf("/chaos/probe"));
  }
  AdaptiveTimeout write_timeout = cluster->For(limits.write);
  AdaptiveTimeout serve_timeout = cluster->For(limits.serve);
  Status written = Unavailable("no reply");
  while (true) {
    KEEL_RETURN_IF_ERROR(cluster->CheckAlive());
    for (size_t node = 0; node < cluster->size() && !written.ok(); node++) {
      written = writes[node].Poll(arena);
    }
    if (!written.ok() && write_timeout.IsOver()) {
      return Stuck(*cluster, cluster->size() - 1, "no write succeeded", limits.write, written);
    }
    const bool is_late = serve_timeout.IsOver();
    bool is_live = written.ok();
    for (size_t node = 0; node < cluster->size(); node++) {
      const Status read = reads[node].Poll(arena);
      if (!read.ok() && is_late) {
        return Stuck(*cluster, node, cluster->NameOf(node) + " did not serve", limits.serve, read);
      }
      is_live = is_live && read.ok();
    }
    if (is_live) return {};
    if (!arena->Sleep(kProbeInterval)) return Cancelled("interrupted");
  }
}

Status AwaitEndOfLeases(FaultContext* arena) {
  AdaptiveTimeout timeout = arena->cluster()->For(kLeaseEndTimeout);
  while (true) {
    KEEL_RETURN_IF_ERROR(arena->cluster()->CheckAlive());
    const auto reply = arena->SendRequest<etcdserverpb::LeaseLeasesResponse>(
        {.node = 0, .path = "/etcdserverpb.Lease/LeaseLeases", .timeout_us = kProbeTimeoutUs},
        etcdserverpb::LeaseLeasesRequest());
    if (reply.ok() && reply->leases().empty()) return {};
    if (timeout.IsOver()) {
      if (!reply.ok()) return reply.status().WithContext("cannot list the leases");
      return DeadlineExceeded("the lease " + std::to_string(reply->leases(0).id()) +
                              " did not end, although no client has renewed it for " +
                              std::to_string(kLeaseEndTimeout.count()) + " s");
    }
    if (!arena->Sleep(kProbeInterval)) return Cancelled("interrupted");
  }
}

}  // namespace keel::jepsen
