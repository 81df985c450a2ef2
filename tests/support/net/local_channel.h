// Connects a client to the handlers of a MethodTable in memory, within one process.
//
// The simulation and tests of services use it instead of HTTP/2. It behaves like the real
// transport: it never calls back from inside a command, bounds the queues in both directions, holds
// the client back while a handler is paused, delivers deadlines and cancellations to both ends, and
// ignores late replies. Everything runs in tasks of one executor, so a seeded executor decides the
// order. The table and the executor outlive the channel.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>

#include "base/clock.h"
#include "base/executor.h"
#include "net/lifetime_token.h"
#include "net/rpc/channel.h"
#include "net/rpc/method_table.h"
#include "net/rpc/rpc.h"

namespace keel::net {

class LocalChannel final : public Channel, private CallSink {
 public:
  struct Options {
    const MethodTable* methods = nullptr;
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    std::string peer = "local";
    std::string certificate_name = {};
    // Bound of each direction of each call. At this bound writes are refused until the queue is
    // half empty.
    size_t queue_bytes_max = 256 * 1024;
    size_t message_bytes_max = 2 * 1024 * 1024;
  };

  explicit LocalChannel(Options options) : options_(std::move(options)) {}
  ~LocalChannel() override;

  // ---- Channel: the client's end ----
  [[nodiscard]] ClientCallId Start(CallOptions options,
                                   std::unique_ptr<CallObserver> observer) override;
  [[nodiscard]] WriteResult Write(ClientCallId call, Payload message) override;
  void CloseWrites(ClientCallId call) override;
  void Cancel(ClientCallId call) override;
  void ResumeReads(ClientCallId call) override;

  // Ends every call with `reason` at both ends, as if the connection were lost.
  void Break(const Status& reason);

 private:
  // One direction of a call.
  struct MessageQueue {
    std::deque<Payload> queue;
    size_t bytes = 0;
    bool paused = false;
    bool wants_room = false;
    bool ended = false;
  };

  struct Call {
    CallOptions options;
    Metadata request;
    const MethodTable::Method* method = nullptr;
    std::unique_ptr<CallObserver> observer;
    std::unique_ptr<CallHandler> handler;
    std::function<void()> on_writable;  // only without a handler
    MessageQueue up;
    MessageQueue down;
    Ending ending;
    // Set if a deadline, a cancellation or a broken connection ended the call.
    Status cut;
    uint64_t deadline_us = 0;
    TimerId deadline_timer;
    bool begun = false;
    bool half_close_delivered = false;
    bool posted = false;
  };

  // ---- CallSink: the server's end ----
  [[nodiscard]] WriteResult Write(CallId call, Payload message) override;
  void Finish(CallId call, Ending ending) override;
  void ResumeReads(CallId call) override;
  [[nodiscard]] bool IsOpen(CallId call) const override;
  void SetOnWritable(CallId call, std::function<void()> on_writable) override;
  [[nodiscard]] bool TakesParts(CallId /*call*/) const override { return false; }
  void BeginParts(CallId /*call*/, size_t /*message_bytes*/) override {}
  // The client is a test in the same process, so its memory needs no limit.
  [[nodiscard]] bool IsSending(CallId /*call*/) const override { return false; }
  [[nodiscard]] bool CheckClientReads(CallId /*call*/) override { return true; }
  [[nodiscard]] bool CheckRoom(CallId /*call*/) override { return true; }
  void SetHandlerBytes(CallId /*call*/, size_t /*size_bytes*/) override {}

  [[nodiscard]] CallContext ContextOf(const Call& call) const;
  [[nodiscard]] Call* Find(uint64_t number);
  // Returns the call if its handler may still reply, else null.
  [[nodiscard]] Call* FindServing(CallId call);
  [[nodiscard]] WriteResult Put(MessageQueue* lane, Payload message) const;
  [[nodiscard]] static Payload Take(MessageQueue* lane);
  void PostStep(uint64_t number, Call* call);
  void CutOff(uint64_t number, const Status& reason);
  // Runs all steps of a call that are possible now.
  void Step(uint64_t number);
  void Begin(uint64_t number, Call* call);
  // Each returns true if it did something.
  [[nodiscard]] bool StepUp(uint64_t number, Call* call);
  [[nodiscard]] bool StepDown(Call* call);
  [[nodiscard]] bool NotifyWritable(Call* call);
  void RunUnary(uint64_t number, Call* call);
  void End(uint64_t number);

  const Options options_;
  uint64_t last_call_ = 0;
  std::unordered_map<uint64_t, std::unique_ptr<Call>> calls_;
  LifetimeToken alive_;
};

}  // namespace keel::net
