#include "tools/keelctl/calls/transactions.h"

#include <algorithm>
#include <utility>

#include "api/etcdserverpb/maintenance.pb.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {

std::string_view TxnMethodFor(const api::TxnRequest& request) {
  const auto needs_keel = [](const api::RequestOp& op) {
    // Keel's own operations have the highest numbers.
    return op.request_case() >= api::RequestOp::kRequestAdd || op.request_put().ttl_ms() != 0 ||
           op.request_put().expires_at_ms() != 0;
  };
  return std::any_of(request.success().begin(), request.success().end(), needs_keel) ||
                 std::any_of(request.failure().begin(), request.failure().end(), needs_keel)
             ? method::kKeelTxn
             : method::kTxn;
}

Result<api::TxnResponse> SendTxn(Calls& calls, const api::TxnRequest& request) {
  if (TxnMethodFor(request) == method::kTxn) {
    return calls.Any<api::TxnResponse>(method::kTxn, request);
  }
  CallsOptions options = calls.options();
  options.exactly_once = true;
  Calls session(std::move(options));
  // A session would try unreachable endpoints until the timeout, so find that out first.
  const auto probe =
      session.Any<etcdserverpb::StatusResponse>(method::kStatus, etcdserverpb::StatusRequest());
  if (NeverSent(probe.status())) return probe.status();
  return session.Any<api::TxnResponse>(method::kKeelTxn, request);
}

}  // namespace keel::ctl
