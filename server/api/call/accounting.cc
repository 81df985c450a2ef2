#include "server/api/call/accounting.h"

#include <utility>

namespace keel::server_api {

Accounting::Accounting(ApiContext* context, const Caller& caller,
                       const google::protobuf::Message* request)
    : context_(context) {
  if (Tracer* const tracer = context->options().tracer) span_ = tracer->Begin(caller);
  if (context->options().rate_limits.empty() && context->options().audit_rules.empty()) return;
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
  if (summary_ == nullptr || context_->options().rate_limits.empty()) return {};
  const uint64_t now_us = context_->clock().MonotonicUs();
  buckets_ = context_->rate_limiter().Find(*summary_, context_->view()->auth());
  return context_->rate_limiter().TryCharge(buckets_, {.requests = 1, .bytes = size_bytes}, now_us);
}

void Accounting::CountReply(size_t size_bytes) {
  if (buckets_.empty()) return;
  context_->rate_limiter().Charge(buckets_, {.bytes = size_bytes}, context_->clock().MonotonicUs());
}

void Accounting::EndSpan(Code code, const Trace* stages) {
  context_->options().tracer->End(std::move(span_), code, stages);
}

void Accounting::Audit(const Status& result) {
  if (has_span()) EndSpan(result.code(), nullptr);
  const std::unique_ptr<RequestSummary> summary = std::move(summary_);
  if (summary == nullptr) return;
  for (const AuditRule& rule : context_->options().audit_rules) {
    if (!rule.Matches(*summary, result)) continue;
    return context_->options().audit(FormatAuditLine(*summary, result, context_->clock().WallMs()));
  }
}

}  // namespace keel::server_api
