// Connects a client to the program's log, metrics and traces.
//
//   keel::Client client({.observer = {.on_call = [](const keel::CallReport& call) {
//     Histogram(call.method).Record(call.latency);
//   }}});
//
// Each function may be empty. Several threads may call them at once, among them the client's I/O
// thread, so they must not block. Their exceptions are ignored. Whatever they use must outlive the
// client.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace keel {

struct LogRecord {
  enum class Level : uint8_t {
    // The client handles this itself, as when it repeats a call at another member.
    kDebug,
    // Somebody should look at this, as when a task has failed or a config was rejected.
    kWarning,
  };

  Level level = Level::kWarning;
  // One line for people. It includes the text of `error`.
  std::string message;
  // The cause; OK if there is none.
  Status error;
};

// One call of the API, with all its attempts. Watches are not reported.
struct CallReport {
  // Such as "etcdserverpb.KV/Put". The two views are valid until on_call returns.
  std::string_view method;
  // The header that the call has carried; empty: none.
  std::string_view traceparent;
  Status status;
  std::chrono::microseconds latency{0};
  // How often the client has sent the request again, after a failure or a late reply.
  uint32_t retries = 0;
  // The call was a commit whose conditions did not hold. Transact() then runs its function again.
  bool is_conflict = false;
};

struct ClientObserver {
  // Gets the library's log. Empty: warnings go to standard error.
  std::function<void(const LogRecord&)> on_log = {};
  // Gets each call when it has ended, before its caller gets the result.
  std::function<void(const CallReport&)> on_call = {};
  // Returns the W3C header `traceparent` of the current thread's span, or an empty string. It runs
  // on the thread that starts an operation, unless Kv::WithTraceParent() has set the header.
  std::function<std::string()> traceparent = {};
};

}  // namespace keel
