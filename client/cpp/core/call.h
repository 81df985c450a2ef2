// The state of one unary call, from Submit() until it ends. Only core/*.cc include this header.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/payload.h"
#include "client/cpp/core/dispatcher.h"

namespace keel::client {

struct Dispatcher::Call {
  explicit Call(CallSpec from) : spec(std::move(from)), request_bytes(spec.request.size()) {
    if (!spec.own_path.empty()) spec.path = spec.own_path;
  }

  CallSpec spec;
  const size_t request_bytes;
  uint64_t number = 0;
  Payload request;
  uint64_t begun_us = 0;
  uint64_t deadline_us = 0;  // 0: none
  // Too many operations were running when this one was submitted.
  bool refused = false;
  // True while Begin() runs. If the call ends there, `done` is called later, not from inside
  // Begin().
  bool beginning = false;

  // ---- the running attempt, if any ----
  EndpointPool::Endpoint* endpoint = nullptr;
  net::ClientCallId running;
  uint64_t attempt_us = 0;

  uint32_t attempts = 0;
  bool has_logged_in_again = false;
  uint32_t ambiguous_failures = 0;
  // Attempts that timed out.
  uint32_t attempt_timeouts = 0;
  // Counts the immediate retries since the call last waited before a retry.
  uint32_t immediate_retries = 0;
  TimerId timer;
  // An earlier attempt may have executed the request.
  bool maybe_executed = false;
  EndpointPool::Endpoint* failed_at = nullptr;
  // The member at which the first attempt timed out.
  EndpointPool::Endpoint* hung_at = nullptr;
  Status last_failure;

  // For Retry::kOnce: the session and the sequence number of the write. A sequence of 0 means none.
  Session::Number once;
};

}  // namespace keel::client
