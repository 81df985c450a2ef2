// The state of one unary call, from Submit() until it ends. Only core/*.cc include this header.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/payload.h"
#include "client/cpp/core/dispatcher.h"

namespace keel {

// One request of a call at one member.
struct Dispatcher::Attempt {
  uint32_t number = 0;
  EndpointPool::Endpoint* endpoint = nullptr;
  net::Channel* channel = nullptr;
  net::ClientCallId id;
  uint64_t sent_us = 0;
  // The member's upload_bytes just after this request was sent.
  uint64_t queued_bytes = 0;
  // The member was known to be fenced, so it serves the request if it can.
  bool is_last_resort = false;
  // Its member is silent, so another attempt has taken over. Only its success still matters.
  bool is_replaced = false;
};

struct Dispatcher::Call {
  struct Failure {
    Outcome outcome;
    Status status;
  };

  explicit Call(CallSpec from) : spec(std::move(from)), request_bytes(spec.request.size()) {
    if (!spec.own_path.empty()) spec.path = spec.own_path;
  }

  // Two members may work on a read at once, and on a write whose sequence number is the same.
  [[nodiscard]] bool MayRunTwice() const {
    return spec.retry == Retry::kRead || once.sequence != 0;
  }
  // A write that does no harm when it is repeated may also leave a silent member.
  [[nodiscard]] bool MayMove() const {
    return MayRunTwice() || (spec.retry == Retry::kIdempotent && spec.length != Length::kUnlimited);
  }
  // A write without a session travels alone, because a broken stream would leave it in doubt.
  [[nodiscard]] bool MayMerge() const { return spec.length == Length::kShort && MayRunTwice(); }
  [[nodiscard]] uint64_t UploadBytes() const {
    return request_bytes < Hedging::kUploadBytesMin ? 0 : request_bytes;
  }
  [[nodiscard]] bool IsAbandoned() const { return spec.is_abandoned && *spec.is_abandoned; }
  [[nodiscard]] bool HasActiveAttempt() const {
    return std::ranges::any_of(running, [](const Attempt& each) { return !each.is_replaced; });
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

  // The oldest one is first. A call adds an attempt only at a member that has none, or in place of
  // one that has ended, so there are no more of them than members.
  std::vector<Attempt> running;
  // A call takes from the budget only once.
  bool is_hedged = false;
  // How often the call has left a silent member.
  uint32_t moves = 0;
  // The failure that ends a write unless one of its running attempts gets the reply.
  std::optional<Failure> deferred;

  uint32_t attempts = 0;
  uint32_t backoffs = 0;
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
  // The last error that a member has sent.
  Status last_refusal;

  // For Retry::kOnce: the session and the sequence number of the write. A sequence of 0 means none.
  Session::Number once;
};

}  // namespace keel
