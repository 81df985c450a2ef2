#include "server/api/accounting.h"

#include <utility>

namespace keel::api {

Accounting::Accounting(Core* core, const Caller& caller, const google::protobuf::Message* request)
    : core_(core) {
  if (Tracer* const tracer = core->options().tracer) span_ = tracer->Begin(caller);
  if (core->options().rate_limits.empty() && core->options().audit_rules.empty()) return;
  const MethodInfo& method = *caller.method;
  summary_ = std::make_unique<RequestSummary>(RequestSummary{
      .method = method.path,
      .request_class = request == nullptr ? method.usual : method.Classify(*request),
      // While auth is off, use the name in the client's certificate as the user.
      .user = caller.origin.user.empty() ? caller.certificate_name : caller.origin.user,
      .address = caller.address});
  if (request != nullptr) summary_->Read(*request);
}

Status Accounting::CountRequest(size_t size_bytes) {
  if (summary_ == nullptr || core_->options().rate_limits.empty()) return {};
  const uint64_t now_us = core_->clock().MonotonicUs();
  buckets_ = core_->rate_limiter().Find(*summary_, core_->view()->auth());
  return core_->rate_limiter().TryCharge(buckets_, {.requests = 1, .bytes = size_bytes}, now_us);
}

void Accounting::CountReply(size_t size_bytes) {
  if (buckets_.empty()) return;
  core_->rate_limiter().Charge(buckets_, {.bytes = size_bytes}, core_->clock().MonotonicUs());
}

void Accounting::EndSpan(Code code, const Trace* stages) {
  core_->options().tracer->End(std::move(span_), code, stages);
}

void Accounting::Audit(const Status& result) {
  if (has_span()) EndSpan(result.code(), nullptr);
  const std::unique_ptr<RequestSummary> summary = std::move(summary_);
  if (summary == nullptr) return;
  for (const AuditRule& rule : core_->options().audit_rules) {
    if (!rule.Matches(*summary, result)) continue;
    return core_->options().audit(FormatAuditLine(*summary, result, core_->clock().WallMs()));
  }
}

}  // namespace keel::api
