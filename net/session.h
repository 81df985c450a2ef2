// A protocol without a socket: bytes in, bytes out, time as an argument.
//
// A Connection, a test or a simulation drives the session: it passes the received bytes in, then
// asks for bytes to send. A session never blocks, reads no clock and touches no socket. It belongs
// to one executor.
//
// The driver follows these rules:
// - It calls Produce after output was written, and after each Receive, OnTime or WantsFlush.
//   Produce stops near the queue's limit, so a slow socket holds the session back.
// - It reads nothing while WantsInput is false, so that the socket holds the peer back. It checks
//   WantsInput again after each Produce.
// - It calls OnTime no earlier than NextWakeUs.
// - It closes the transport once WantsClose is true and all output is written.
// - It calls OnTransportClosed last; the session then notifies all calls that still ran.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string_view>

#include "base/status.h"
#include "net/output_queue.h"

namespace keel::net {

// The driver of a session.
class SessionHost {
 public:
  SessionHost() = default;
  SessionHost(const SessionHost&) = delete;
  SessionHost& operator=(const SessionHost&) = delete;
  virtual ~SessionHost() = default;

  // The session may have output or an earlier wake time: drive it soon, but not from inside this
  // call. Several calls may lead to one flush.
  virtual void WantsFlush() = 0;
  // See ServerCall::SetUser.
  virtual void SetUser(std::string_view /*user*/) {}
};

class Session {
 public:
  static constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();

  Session() = default;
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;
  virtual ~Session() = default;

  virtual void Receive(std::string_view bytes, uint64_t now_us) = 0;
  virtual void Produce(OutputQueue* out) = 0;
  [[nodiscard]] virtual bool WantsInput() const { return true; }
  // Returns the number of frames that caused work without a useful result, such as stream resets.
  [[nodiscard]] virtual uint64_t wasteful_frames() const { return 0; }
  // Returns the number of requests whose header has arrived, and that have not ended.
  [[nodiscard]] virtual size_t open_streams() const { return 0; }
  [[nodiscard]] virtual bool has_had_request() const { return false; }
  virtual void OnTime(uint64_t now_us) = 0;
  [[nodiscard]] virtual uint64_t NextWakeUs() const = 0;

  // Accepts no new work, finishes the running calls, then wants to close.
  virtual void StartDrain(uint64_t now_us) = 0;
  [[nodiscard]] virtual bool WantsClose() const = 0;
  // Why this side closed the connection, for metrics and the log: one of close_reasons, and
  // details. `word` is empty if this side did not close it, or if the peer did nothing wrong.
  struct CloseReason {
    std::string_view word;
    std::string_view detail;
  };
  [[nodiscard]] virtual CloseReason close_reason() const { return {}; }
  // The memory that is used for the peer.
  struct MemoryUsage {
    size_t requests_bytes = 0;  // of requests that are not finished
    size_t answers_bytes = 0;   // of responses that are not sent
    // Estimated memory of open calls and queued frames, not counted above.
    size_t overhead_bytes = 0;

    [[nodiscard]] size_t total() const { return requests_bytes + answers_bytes + overhead_bytes; }
  };
  [[nodiscard]] virtual MemoryUsage memory_usage() const { return {}; }
  // `reason` is never OK. It says how the connection was lost, or that this side closed it.
  virtual void OnTransportClosed(const Status& reason) = 0;
};

}  // namespace keel::net
