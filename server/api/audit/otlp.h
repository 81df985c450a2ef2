// Encodes spans in OpenTelemetry's protocol, OTLP. A pure function; any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "net/io/tcp.h"
#include "net/tls/options.h"
#include "server/api/audit/tracer.h"

namespace keel::server {

struct TracingConfig {
  net::Address collector;
  std::string path;
  std::string headers;  // lines that each end in "\r\n"
  net::tls::Options tls;
  std::string service_name;
  std::string service_version;
  std::string instance_id;
  uint64_t samples_per_million = 0;
};

using RequestSpans = std::vector<std::unique_ptr<server_api::RequestSpan>>;

// Returns an ExportTraceServiceRequest with a span for each request, and a child span for each of
// its stages.
[[nodiscard]] std::string EncodeOtlp(const TracingConfig& config, const RequestSpans& requests);

}  // namespace keel::server
