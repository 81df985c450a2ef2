// The metadata of a request: the session to which it belongs, and the conditions that the client
// sets.
//
// It is read when the call begins. A plain value; any thread may use it.
#pragma once

#include <optional>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "kv/command/command.h"
#include "net/rpc/rpc.h"
#include "server/api/request/request_summary.h"
#include "server/api/request/trace_context.h"

namespace keel::server_api {

inline constexpr size_t kNoteBytesMax = 1024;

struct Caller {
  const MethodInfo* method = nullptr;  // lives as long as the services
  kv::Origin origin;
  // Set by `hasleader: true`: the request must fail if this member knows no leader.
  bool requires_leader = false;
  // Set by `keel-snapshot: chunks`: the client wants a snapshot chunk by chunk
  // (server/api/services/snapshot_stream.cc).
  bool wants_chunks = false;
  // Set by `keel-old-state: true`: a member that is still catching up may describe itself.
  bool accepts_old_state = false;
  // The call's failure gets details (net/rpc/error_details.h), so a denial is worth explaining.
  bool wants_details = false;
  // Set by `keel-avoid-fenced: true`: a fenced member refuses even the calls that it could serve.
  bool avoids_fenced = false;
  // Set by `keel-heartbeat: true`: watchers with progress_notify get a message every 3 s.
  bool wants_heartbeats = false;
  // An error if the metadata is invalid.
  Status bad_metadata;
  // The client's credentials: the token from its login, or the name in its certificate.
  std::string token;
  std::string certificate_name;
  std::string certificate_key;  // its hash
  std::string address;
  bool needs_root = false;  // the method is only for root
  // An error if auth is on and the token is invalid.
  Status unidentified;
  // The value of kv::TokenKeys::revocations when the token was accepted, if one was.
  std::optional<uint64_t> token_revocations = {};
  NodeId issuer = {};  // the member that made the accepted token, or that owns the certificate
  // The span of the client. It is read only while tracing is on.
  TraceContext trace_parent;

  // Returns the name under which limits count the call: its user, or else its connection.
  [[nodiscard]] const std::string& consumer() const {
    return origin.user.empty() ? address : origin.user;
  }
};

// Reads the metadata of a call. `keel-session`, `keel-sequence` and `keel-nonce` make a command
// take effect once, however often the client sends it. `keel-acknowledged` is the highest sequence
// number up to which the server may delete the stored replies. `keel-note` goes into the history.
[[nodiscard]] Caller CallerOf(const net::CallContext& context, const MethodInfo* method);

[[nodiscard]] Caller WithoutSession(Caller caller);

}  // namespace keel::server_api
