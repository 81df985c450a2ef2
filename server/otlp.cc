// The field numbers are those of opentelemetry/proto/trace/v1/trace.proto, and the attributes those
// of OpenTelemetry's conventions for gRPC.
#include "server/otlp.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/bytes.h"
#include "base/coding.h"
#include "base/numbers.h"
#include "base/prng.h"

namespace keel::server {

namespace {

constexpr size_t kAttributeBytesMax = 256;
enum class SpanKind : uint8_t { kInternal = 1, kServer = 2 };
constexpr uint64_t kSpanStatusError = 2;
// The codes that mean a failure of the server, not a mistake of its client.
constexpr Code kServerFailures[] = {Code::kUnknown,  Code::kDeadlineExceeded, Code::kUnimplemented,
                                    Code::kInternal, Code::kUnavailable,      Code::kDataLoss};

// Appends the fields of one Protobuf message.
class ProtoWriter {
 public:
  ProtoWriter& Number(uint64_t field, uint64_t value) {
    AppendVarint64(&bytes_, field << 3);
    AppendVarint64(&bytes_, value);
    return *this;
  }
  ProtoWriter& Fixed(uint64_t field, uint64_t value) {
    AppendVarint64(&bytes_, field << 3 | 1);
    AppendFixed64(&bytes_, value);
    return *this;
  }
  ProtoWriter& Bytes(uint64_t field, std::string_view value) {
    AppendVarint64(&bytes_, field << 3 | 2);
    AppendLengthPrefixed(&bytes_, value);
    return *this;
  }
  ProtoWriter& Message(uint64_t field, const ProtoWriter& value) {
    return Bytes(field, value.bytes_);
  }
  [[nodiscard]] const std::string& bytes() const { return bytes_; }

 private:
  std::string bytes_;
};

// Escapes the value, because one string that is not UTF-8 makes a collector refuse the whole batch.
ProtoWriter Attribute(std::string_view key, std::string_view value) {
  return ProtoWriter().Bytes(1, key).Message(
      2, ProtoWriter().Bytes(1, ToPrintable(value, kAttributeBytesMax)));
}

ProtoWriter Attribute(std::string_view key, uint64_t value) {
  return ProtoWriter().Bytes(1, key).Message(2, ProtoWriter().Number(3, value));
}

std::string IdBytes(uint64_t id) {
  std::string bytes;
  AppendFixed64(&bytes, __builtin_bswap64(id));
  return bytes;
}

struct SpanFields {
  std::string_view name;
  SpanKind kind = SpanKind::kInternal;
  uint64_t id = 0;
  uint64_t parent_id = 0;
  uint64_t began_us = 0;
  uint64_t ended_us = 0;
};

ProtoWriter BeginSpan(const api::RequestSpan& request, const SpanFields& fields) {
  const auto wall_ns = [&request](uint64_t monotonic_us) {
    return (request.began_wall_us + (monotonic_us - request.began_us)) * 1'000;
  };
  ProtoWriter span;
  span.Bytes(1, IdBytes(request.context.trace_id_high) + IdBytes(request.context.trace_id_low));
  span.Bytes(2, IdBytes(fields.id));
  if (fields.parent_id != 0) span.Bytes(4, IdBytes(fields.parent_id));
  span.Bytes(5, fields.name).Number(6, static_cast<uint64_t>(fields.kind));
  span.Fixed(7, wall_ns(fields.began_us)).Fixed(8, wall_ns(fields.ended_us));
  return span;
}

// `address` is "10.0.0.7:41234", "[::1]:41234", or has no port.
void AddClientAttributes(std::string_view address, ProtoWriter* span) {
  const size_t colon = address.rfind(':');
  const std::optional<uint64_t> port = ParseNumber<uint64_t>(address.substr(colon + 1));
  if (port.has_value()) {
    span->Message(9, Attribute("client.port", *port));
    address = address.substr(0, colon);
    if (address.starts_with('[')) address = address.substr(1, address.size() - 2);
  }
  span->Message(9, Attribute("client.address", address));
}

ProtoWriter EncodeRequestSpan(const api::RequestSpan& request) {
  const std::string_view name = std::string_view(request.method).substr(1);
  ProtoWriter span = BeginSpan(request, {.name = name,
                                         .kind = SpanKind::kServer,
                                         .id = request.context.span_id,
                                         .parent_id = request.parent_id,
                                         .began_us = request.began_us,
                                         .ended_us = request.ended_us});
  span.Message(9, Attribute("rpc.system", "grpc"));
  span.Message(9, Attribute("rpc.service", name.substr(0, name.find('/'))));
  span.Message(9, Attribute("rpc.method", name.substr(name.find('/') + 1)));
  span.Message(9, Attribute("rpc.grpc.status_code", static_cast<uint64_t>(request.code)));
  AddClientAttributes(request.address, &span);
  if (!request.user.empty()) span.Message(9, Attribute("user.name", request.user));
  if (std::ranges::count(kServerFailures, request.code) > 0) {
    span.Message(15, ProtoWriter().Bytes(2, CodeName(request.code)).Number(3, kSpanStatusError));
  }
  return span;
}

void AddStageSpans(const api::RequestSpan& request, ProtoWriter* scope) {
  Prng ids(request.context.span_id);
  uint64_t before_us = request.began_us;
  for (size_t stage = 0; stage < api::Trace::kStages; ++stage) {
    const uint64_t ended_us = request.stages_ended_us[stage];
    if (ended_us == 0) continue;
    scope->Message(2, BeginSpan(request, {.name = api::Trace::kStageNames[stage],
                                          .id = ids.Between(1, UINT64_MAX),
                                          .parent_id = request.context.span_id,
                                          .began_us = before_us,
                                          .ended_us = ended_us}));
    before_us = ended_us;
  }
}

}  // namespace

std::string EncodeOtlp(const TracingConfig& config, const RequestSpans& requests) {
  ProtoWriter resource;
  resource.Message(1, Attribute("service.name", config.service_name));
  resource.Message(1, Attribute("service.instance.id", config.instance_id));
  resource.Message(1, Attribute("service.version", KEEL_VERSION));
  ProtoWriter scope;
  scope.Message(1, ProtoWriter().Bytes(1, "keeld").Bytes(2, KEEL_VERSION));
  for (const auto& request : requests) {
    scope.Message(2, EncodeRequestSpan(*request));
    AddStageSpans(*request, &scope);
  }
  return ProtoWriter().Message(1, ProtoWriter().Message(1, resource).Message(2, scope)).bytes();
}

}  // namespace keel::server
