#include "server/api/request/caller.h"

#include <optional>
#include <string_view>

#include "base/numbers.h"
#include "base/text.h"
#include "net/rpc/error_details.h"
#include "net/transport/grpc_wire.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

// Returns false if the field exists but is not a number.
bool ReadNumber(const net::Metadata& metadata, std::string_view name, uint64_t* number) {
  const auto text = metadata.Find(name);
  if (!text.has_value()) return true;
  const auto parsed = ParseNumber<uint64_t>(*text);
  if (parsed.has_value()) *number = *parsed;
  return parsed.has_value();
}

std::string TokenOf(const net::Metadata& metadata) {
  constexpr std::string_view kBearer = "Bearer ";
  std::string_view token = metadata.Find("token").value_or(std::string_view());
  if (token.empty()) token = metadata.Find("authorization").value_or(std::string_view());
  if (token.starts_with(kBearer)) token.remove_prefix(kBearer.size());
  return std::string(token);
}

}  // namespace

Caller CallerOf(const net::CallContext& context, const MethodInfo* method) {
  Caller caller;
  caller.method = method;
  caller.requires_leader = context.metadata.Find("hasleader") == std::string_view("true");
  caller.wants_chunks = context.metadata.Find("keel-snapshot") == std::string_view("chunks");
  caller.accepts_old_state = context.metadata.Find("keel-old-state") == std::string_view("true");
  caller.wants_details = net::WantsErrorDetails(context.path, context.metadata);
  caller.avoids_fenced = context.metadata.Find("keel-avoid-fenced") == std::string_view("true");
  caller.wants_heartbeats = context.metadata.Find("keel-heartbeat") == std::string_view("true");
  caller.token = TokenOf(context.metadata);
  // As in etcd, ignore the client certificate of a JSON gateway request, because it may belong to a
  // proxy. Such a request needs a token.
  if (!context.metadata.Find("grpcgateway-accept").has_value()) {
    caller.certificate_name = context.certificate_name;
    caller.certificate_key = context.certificate_key;
  }
  caller.address = context.peer;
  uint64_t session = 0;
  uint64_t acknowledged = 0;
  const bool numbers = ReadNumber(context.metadata, "keel-session", &session) &&
                       ReadNumber(context.metadata, "keel-sequence", &caller.origin.sequence) &&
                       ReadNumber(context.metadata, "keel-nonce", &caller.origin.nonce) &&
                       ReadNumber(context.metadata, "keel-acknowledged", &acknowledged);
  caller.origin.session = kv::SessionId(session);
  caller.origin.lowest_unacknowledged = session == 0 ? 0 : acknowledged + 1;
  // A session needs a sequence number and a nonce, and both need a session.
  const bool is_complete = (session == 0) == (caller.origin.sequence == 0) &&
                           (session != 0) == context.metadata.Find("keel-nonce").has_value();
  if (!numbers || !is_complete || acknowledged > UINT64_MAX - 1) {
    caller.bad_metadata = StatusOf(ApiError::kBadSession);
    caller.origin = {};
  }
  if (const auto note = context.metadata.Find("keel-note")) {
    caller.origin.note = net::PercentDecode(*note);
    if (caller.origin.note.size() > kNoteBytesMax || !IsUtf8(caller.origin.note)) {
      caller.bad_metadata = StatusOf(ApiError::kBadNote);
    }
  }
  return caller;
}

Caller WithoutSession(Caller caller) {
  caller.origin.session = {};
  caller.origin.sequence = 0;
  caller.origin.lowest_unacknowledged = 0;
  caller.origin.nonce = 0;
  return caller;
}

}  // namespace keel::server_api
