// The flags of keeld for OpenTelemetry traces, with etcd's names. See server/config/flags.h.
#include <gflags/gflags.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/text.h"
#include "net/io/url.h"
#include "net/rpc/metadata.h"
#include "server/api/audit/tracer.h"
#include "server/config/flags.h"

namespace keel::server {

DEFINE_bool(enable_distributed_tracing, false,
            "Tracing: Send OpenTelemetry traces of requests to --distributed-tracing-address.");
DEFINE_string(distributed_tracing_address, "http://localhost:4318",
              "Tracing: URL of a collector that accepts OTLP over HTTP. The path is /v1/traces "
              "unless the URL has one.");
DEFINE_uint64(distributed_tracing_sampling_rate, 0,
              "Tracing: How many of a million requests without a traceparent are traced, 0 to "
              "1000000. Requests with one are traced if their client has sampled them.");
DEFINE_validator(distributed_tracing_sampling_rate, [](const char* /*flag*/, uint64_t rate) {
  return rate <= server_api::Tracer::kMillion;
});
DEFINE_string(distributed_tracing_service_name, "keel", "Tracing: Name of the service in traces.");
DEFINE_string(distributed_tracing_instance_id, "",
              "Tracing: Name of this member in traces; by default --name.");
DEFINE_string(distributed_tracing_headers, "",
              "Tracing: HTTP headers for the collector, as NAME=VALUE, separated by commas.");
DEFINE_string(
    distributed_tracing_cacert, "",
    "Tracing: CAs that sign the collector's certificate; by default those of the system.");
DEFINE_string(distributed_tracing_cert, "",
              "Tracing: Certificate for connections to the collector.");
DEFINE_string(distributed_tracing_key, "", "Tracing: Private key of --distributed-tracing-cert.");

namespace {

constexpr uint16_t kOtlpGrpcPort = 4317;
constexpr uint16_t kOtlpHttpPort = 4318;

Status FillCollector(std::string_view url, TracingConfig* tracing) {
  const size_t scheme_end = url.find("://");
  const bool has_scheme = scheme_end != std::string_view::npos;
  const size_t path_at = std::min(url.find('/', has_scheme ? scheme_end + 3 : 0), url.size());
  const std::string_view path = url.substr(path_at);
  if (std::ranges::any_of(path, [](char c) { return c <= ' ' || c > '~'; })) {
    return InvalidArgument("the path has a space or a special character: write it as %XX");
  }
  tracing->path = path.size() > 1 ? path : "/v1/traces";
  const bool wants_tls =
      !FLAGS_distributed_tracing_cacert.empty() || !FLAGS_distributed_tracing_cert.empty();
  const uint16_t scheme_port = url.starts_with("https") ? 443 : 80;
  const net::UrlRules rules = {
      .scheme_optional = true,
      .default_tls = wants_tls ? net::Address::Tls::kOn : net::Address::Tls::kOff,
      .allows_unix = false,
      .default_port = has_scheme ? scheme_port : kOtlpHttpPort};
  const Result<net::Address> address = net::ParseUrl(url.substr(0, path_at), rules);
  if (!address.ok()) return InvalidArgument(std::string(address.status().message()));
  tracing->collector = *address;
  return {};
}

// The error does not show the header, which is usually a secret.
Status FillCollectorHeaders(TracingConfig* tracing) {
  for (const std::string& header : SplitList(FLAGS_distributed_tracing_headers)) {
    const size_t equals = header.find('=');
    const std::string name = LowerCase(header.substr(0, equals));
    const std::string value = header.substr(equals + 1);
    if (equals == std::string::npos || !net::Metadata::MaySend({name, value})) {
      return InvalidArgument(
          "--distributed-tracing-headers: invalid header: want NAME=VALUE in printable ASCII");
    }
    tracing->headers.append(name).append(": ").append(value).append("\r\n");
  }
  return {};
}

}  // namespace

Status SetTracing(Config* config) {
  TracingConfig tracing = {.tls = {.certificate_file = FLAGS_distributed_tracing_cert,
                                   .key_file = FLAGS_distributed_tracing_key,
                                   .trusted_ca_file = FLAGS_distributed_tracing_cacert},
                           .service_name = FLAGS_distributed_tracing_service_name,
                           .service_version = KEEL_VERSION,
                           .instance_id = FLAGS_distributed_tracing_instance_id,
                           .samples_per_million = FLAGS_distributed_tracing_sampling_rate};
  if (tracing.instance_id.empty()) tracing.instance_id = config->name;
  KEEL_RETURN_IF_ERROR(FillCollector(FLAGS_distributed_tracing_address, &tracing)
                           .WithContext("--distributed-tracing-address"));
  KEEL_RETURN_IF_ERROR(FillCollectorHeaders(&tracing));
  if (!FLAGS_enable_distributed_tracing) {
    const auto address = gflags::GetCommandLineFlagInfoOrDie("distributed_tracing_address");
    if (address.current_value != address.default_value) {
      config->notes.emplace_back(
          "--distributed-tracing-address has no effect without --enable-distributed-tracing");
    }
    return {};
  }
  if (tracing.collector.port == kOtlpGrpcPort) {
    config->notes.emplace_back(
        "--distributed-tracing-address: port 4317 is usually for OTLP over gRPC, but keeld sends "
        "OTLP over HTTP: use port 4318");
  }
  if (tracing.samples_per_million == 0) {
    config->notes.emplace_back(
        "only requests with a sampled traceparent are traced: --distributed-tracing-sampling-rate "
        "1000000 traces all others too");
  }
  config->tracing = std::move(tracing);
  return {};
}

}  // namespace keel::server
