// Counts one request towards its rate limits, writes it to the audit log, and records its span.
//
// Without limits, audit rules and tracing it does nothing. A stream has one for each request in it.
// It belongs to the client thread, and its owner keeps the context alive.
#pragma once

#include <cstddef>
#include <memory>

#include "server/api/audit/tracer.h"
#include "server/api/call/context.h"
#include "server/api/request/caller.h"

namespace keel::server_api {

class Accounting {
 public:
  Accounting() = default;
  // `request` is null for a stream that is refused before its first message.
  Accounting(ApiContext* context, const Caller& caller, const google::protobuf::Message* request);

  // Counts the request, or returns an error if one of its limits is used up.
  [[nodiscard]] Status CountRequest(size_t size_bytes);
  void CountReply(size_t size_bytes);
  // Writes the line of the audit log, if a rule asks for it, and ends the span. Only the first call
  // counts.
  void Audit(const Status& result);

  [[nodiscard]] bool has_span() const { return span_ != nullptr; }
  // Requires has_span(). `stages` may be null.
  void EndSpan(Code code, const Trace* stages);

 private:
  ApiContext* context_ = nullptr;
  std::unique_ptr<RequestSummary> summary_;
  RateLimiter::Buckets buckets_;
  std::unique_ptr<RequestSpan> span_;
};

}  // namespace keel::server_api
