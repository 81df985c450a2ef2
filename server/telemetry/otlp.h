// Encodes spans in OpenTelemetry's protocol, OTLP. A pure function; any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/api/audit/tracer.h"
#include "server/config/config.h"

namespace keel::server {

using RequestSpans = std::vector<std::unique_ptr<server_api::RequestSpan>>;

// Returns an ExportTraceServiceRequest with a span for each request, and a child span for each of
// its stages.
[[nodiscard]] std::string EncodeOtlp(const TracingConfig& config, const RequestSpans& requests);

}  // namespace keel::server
