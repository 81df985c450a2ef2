// The client's interface for making calls, independent of the transport.
//
// AsioChannel sends calls over TCP, LocalChannel in memory; code that makes calls includes only
// this header. A call has a number that is never reused, so commands for an ended call do nothing.
// All functions run on the channel's executor. The SDK adds coroutines on top.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/payload.h"
#include "base/status.h"
#include "net/rpc/metadata.h"
#include "net/rpc/rpc.h"

namespace keel::net {

using ClientCallId = StrongId<struct ClientCallIdTag>;

// This trailer marks a call that failed before any part of it was sent, so the caller can safely
// repeat it.
inline constexpr std::string_view kNeverSent = "keel-never-sent";
// This trailer marks a call whose response the client could not read, for example because it was
// too large. The status then comes from the client, and the server may have executed the
// request.
inline constexpr std::string_view kAnswerLost = "keel-answer-lost";

struct CallOptions {
  // For example "/etcdserverpb.KV/Range".
  std::string path;
  // The channel leaves out fields that Metadata::MaySend rejects.
  Metadata metadata;
  // Counts from Start on; 0 means no deadline.
  uint64_t timeout_us = 0;
  // LocalChannel only: the address of the client on whose behalf the call is made.
  std::string peer = {};
};

// Receives the events of one call. The channel owns the observer and destroys it after OnDone. It
// never calls these functions from inside Start.
class CallObserver {
 public:
  CallObserver() = default;
  CallObserver(const CallObserver&) = delete;
  CallObserver& operator=(const CallObserver&) = delete;
  virtual ~CallObserver() = default;

  // Called when more bytes of a message have arrived, but not yet all of them.
  virtual void OnPartialMessage() {}
  [[nodiscard]] virtual Flow OnMessage(std::string_view message) = 0;
  // Called when there is room again after a Write that returned kFull or kRefused.
  virtual void OnWritable() {}
  // Called exactly once, after all messages.
  virtual void OnDone(const Status& status, const Metadata& trailers) = 0;
};

class Channel {
 public:
  Channel() = default;
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;
  virtual ~Channel() = default;

  [[nodiscard]] virtual ClientCallId Start(CallOptions options,
                                           std::unique_ptr<CallObserver> observer) = 0;
  [[nodiscard]] virtual WriteResult Write(ClientCallId call, Payload message) = 0;
  // The caller will write no more messages.
  virtual void CloseWrites(ClientCallId call) = 0;
  // The observer gets OnDone with CANCELLED in a later task.
  virtual void Cancel(ClientCallId call) = 0;
  virtual void ResumeReads(ClientCallId call) = 0;
};

struct UnaryResult {
  Status status;
  // Only set if the status is OK.
  std::string response;
  Metadata trailers;
};

// Makes a call with one request and one response. `done` is called once, in a later task.
ClientCallId CallUnary(Channel* channel, CallOptions options, Payload request,
                       std::function<void(UnaryResult)> done);

}  // namespace keel::net
