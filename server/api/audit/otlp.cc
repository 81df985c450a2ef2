// The attributes are those of OpenTelemetry's conventions for gRPC.
#include "server/api/audit/otlp.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include "api/keel/otlp.pb.h"
#include "base/bytes.h"
#include "base/coding.h"
#include "base/numbers.h"
#include "base/prng.h"

namespace keel::server {

namespace {

constexpr size_t kAttributeBytesMax = 256;
// The codes that mean a failure of the server, not a mistake of its client.
constexpr Code kServerFailures[] = {Code::kUnknown,  Code::kDeadlineExceeded, Code::kUnimplemented,
                                    Code::kInternal, Code::kUnavailable,      Code::kDataLoss};

// Escapes the value, because one string that is not UTF-8 makes a collector refuse the whole batch.
void SetAttribute(otlp::KeyValue* attribute, const char* key, std::string_view value) {
  attribute->set_key(key);
  attribute->mutable_value()->set_string_value(ToPrintable(value, kAttributeBytesMax));
}

void SetAttribute(otlp::KeyValue* attribute, const char* key, int64_t value) {
  attribute->set_key(key);
  attribute->mutable_value()->set_int_value(value);
}

std::string IdBytes(uint64_t id) {
  std::string bytes;
  AppendFixed64(&bytes, __builtin_bswap64(id));
  return bytes;
}

struct SpanFields {
  std::string_view name;
  otlp::Span::Kind kind = otlp::Span::INTERNAL;
  uint64_t id = 0;
  uint64_t parent_id = 0;
  uint64_t began_us = 0;
  uint64_t ended_us = 0;
};

otlp::Span* AddSpan(const server_api::RequestSpan& request, const SpanFields& fields,
                    otlp::ScopeSpans* scope) {
  const auto wall_ns = [&request](uint64_t monotonic_us) {
    return (request.began_wall_us + (monotonic_us - request.began_us)) * 1'000;
  };
  otlp::Span* const span = scope->add_spans();
  span->set_trace_id(IdBytes(request.context.trace_id_high) +
                     IdBytes(request.context.trace_id_low));
  span->set_span_id(IdBytes(fields.id));
  if (fields.parent_id != 0) span->set_parent_span_id(IdBytes(fields.parent_id));
  span->set_name(std::string(fields.name));
  span->set_kind(fields.kind);
  span->set_start_time_unix_nano(wall_ns(fields.began_us));
  span->set_end_time_unix_nano(wall_ns(fields.ended_us));
  return span;
}

// `address` is "10.0.0.7:41234", "[::1]:41234", or has no port.
void AddClientAttributes(std::string_view address, otlp::Span* span) {
  const size_t colon = address.rfind(':');
  const std::optional<uint16_t> port = ParseNumber<uint16_t>(address.substr(colon + 1));
  if (port.has_value()) {
    SetAttribute(span->add_attributes(), "client.port", *port);
    address = address.substr(0, colon);
    if (address.starts_with('[')) address = address.substr(1, address.size() - 2);
  }
  SetAttribute(span->add_attributes(), "client.address", address);
}

void AddRequestSpan(const server_api::RequestSpan& request, otlp::ScopeSpans* scope) {
  const std::string_view name = std::string_view(request.method).substr(1);
  otlp::Span* const span = AddSpan(request,
                                   {.name = name,
                                    .kind = otlp::Span::SERVER,
                                    .id = request.context.span_id,
                                    .parent_id = request.parent_id,
                                    .began_us = request.began_us,
                                    .ended_us = request.ended_us},
                                   scope);
  SetAttribute(span->add_attributes(), "rpc.system", "grpc");
  SetAttribute(span->add_attributes(), "rpc.service", name.substr(0, name.find('/')));
  SetAttribute(span->add_attributes(), "rpc.method", name.substr(name.find('/') + 1));
  SetAttribute(span->add_attributes(), "rpc.grpc.status_code", static_cast<int64_t>(request.code));
  AddClientAttributes(request.address, span);
  if (!request.user.empty()) SetAttribute(span->add_attributes(), "user.name", request.user);
  if (std::ranges::count(kServerFailures, request.code) > 0) {
    span->mutable_status()->set_message(std::string(CodeName(request.code)));
    span->mutable_status()->set_code(otlp::Status::ERROR);
  }
}

void AddStageSpans(const server_api::RequestSpan& request, otlp::ScopeSpans* scope) {
  Prng ids(request.context.span_id);
  uint64_t before_us = request.began_us;
  for (size_t stage = 0; stage < server_api::Trace::kStages; ++stage) {
    const uint64_t ended_us = request.stages_ended_us[stage];
    if (ended_us == 0) continue;
    AddSpan(request,
            {.name = server_api::Trace::kStageNames[stage],
             .id = ids.Between(1, UINT64_MAX),
             .parent_id = request.context.span_id,
             .began_us = before_us,
             .ended_us = ended_us},
            scope);
    before_us = ended_us;
  }
}

}  // namespace

std::string EncodeOtlp(const TracingConfig& config, const RequestSpans& requests) {
  otlp::ExportTraceServiceRequest batch;
  otlp::ResourceSpans* const process = batch.add_resource_spans();
  otlp::Resource* const resource = process->mutable_resource();
  SetAttribute(resource->add_attributes(), "service.name", config.service_name);
  SetAttribute(resource->add_attributes(), "service.instance.id", config.instance_id);
  SetAttribute(resource->add_attributes(), "service.version", config.service_version);
  otlp::ScopeSpans* const scope = process->add_scope_spans();
  scope->mutable_scope()->set_name("keeld");
  scope->mutable_scope()->set_version(config.service_version);
  for (const auto& request : requests) {
    AddRequestSpan(*request, scope);
    AddStageSpans(*request, scope);
  }
  return batch.SerializeAsString();
}

}  // namespace keel::server
