// The member's side of a stream that carries merged calls (api/keel/batch.proto).
//
// It runs each call through the same method as a single one, and collects the replies until the
// connection next produces output. So nothing waits for a timer, and whatever has queued up goes
// together. A call that it cannot take is returned, and the client sends it as a single call; the
// rules for waiting and refusing therefore exist only for those.
//
// A merged call has the id of its connection, so that every limit per connection counts it, and a
// stream id that HTTP/2 cannot have. A GrpcServerSession owns the stream, on its executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/ring.h"
#include "net/http2/stream_table.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/method_table.h"
#include "net/rpc/rpc.h"

namespace keel::api {
class BatchRequest_Call;
class BatchResponse;
}  // namespace keel::api

namespace keel::net {

// The limits of one BatchRequest. They keep a connection's turn short.
inline constexpr size_t kBatchCallsMax = 256;
inline constexpr size_t kBatchCancelledMax = 1024;
inline constexpr size_t kBatchBytesMax = size_t{64} * 1024;

class BatchStream final : public CallHandler {
 public:
  // The sums over the streams of one connection.
  struct Totals {
    size_t running = 0;
    size_t unsent_bytes = 0;  // of the replies that wait here, with an overhead for each
    // Returned and cancelled calls cost the client almost nothing, so a flood of them is read
    // slowly.
    uint64_t wasted = 0;
  };

  // The connection's services, which single and merged calls share.
  class Host {
   public:
    Host() = default;
    Host(const Host&) = delete;
    Host& operator=(const Host&) = delete;
    virtual ~Host() = default;

    // Returns whether the stream should end, because the connection drains or needs its place.
    [[nodiscard]] virtual bool MustGiveWay() const = 0;
    [[nodiscard]] virtual bool HasRoomForCall() const = 0;
    // Returns the deadline, at which the host finishes the call if it is still open.
    [[nodiscard]] virtual uint64_t SetTimeout(StreamId call, uint64_t timeout_us) = 0;
    virtual void OnMergedCallFailed(const Status& failure) = 0;
    // The host calls Flush whenever it produces output, and this makes it do that soon.
    virtual void RequestFlush() = 0;
    // Unlike ServerCall::Write, this does not wait for other streams, as a unary reply would not.
    [[nodiscard]] virtual WriteResult SendBatch(StreamId carrier, Payload message) = 0;
  };

  struct Environment {
    Host* host = nullptr;
    Totals* totals = nullptr;
    const MethodTable* methods = nullptr;
    CallSink* sink = nullptr;      // leads the handlers' replies back to this stream
    CallCounts* counts = nullptr;  // may be null
    CallId carrier;                // the stream itself
  };
  // The peer and the certificate in `context` must outlive the stream.
  BatchStream(const Environment& environment, const CallContext& context);

  // Returns the stream that carries a merged call, and none for a stream of HTTP/2.
  [[nodiscard]] static StreamId CarrierOf(StreamId call) {
    return StreamId(call.value() >> kNumberBits);
  }

  // ---- CallHandler ----
  [[nodiscard]] Flow OnMessage(std::string_view message) override;
  void OnHalfClose() override;
  void OnWritable() override;
  void OnCancelled(const Status& /*reason*/) override { DropCalls(); }

  // ---- the merged calls, as in CallSink ----
  [[nodiscard]] WriteResult Write(StreamId id, Payload message);
  void Finish(StreamId id, CallSink::Ending ending);
  [[nodiscard]] bool IsOpen(StreamId id) const;
  [[nodiscard]] bool IsSending(StreamId id) const;

  // Sends the replies that have queued up, and ends the stream if it closes and owes none.
  void Flush();

 private:
  static constexpr int kNumberBits = 32;
  static constexpr uint64_t kNumberMax = (uint64_t{1} << kNumberBits) - 1;

  // A call exists from its request until the last piece of its reply was sent.
  struct Call {
    CallCounts::MethodCounts* counts = nullptr;
    uint64_t began_us = 0;
    bool wants_details = false;
    bool is_running = false;
    bool has_response = false;
    int content = 0;  // a BatchResponse.Reply.Content
    Payload reply;
    size_t sent_bytes = 0;
  };

  // The table is fastest if its ids rise by two, like those of HTTP/2.
  [[nodiscard]] static StreamId KeyOf(uint64_t number) { return StreamId(2 * number); }
  [[nodiscard]] static uint64_t NumberOf(StreamId id) { return id.value() & kNumberMax; }
  [[nodiscard]] bool IsClosing() const;
  // Fills `fields_`, and returns false if they are invalid or large.
  [[nodiscard]] bool ReadFields(std::string_view lines);
  void Begin(const api::BatchRequest_Call& request, uint64_t began_us);
  void StopRunning(Call* call, Code code);
  void QueueReply(uint64_t number, Call* call);
  void Drop(StreamId key);
  void DropCalls();
  void TakeReplies(api::BatchResponse* response);
  void End(Status status);

  const Environment environment_;
  const ServerCall carrier_;
  const Metadata stream_fields_;
  Metadata fields_;      // of the call that begins
  CallContext context_;  // of the call that begins
  StreamTable<Call> calls_;
  uint64_t last_number_ = 0;
  // The numbers of the calls with unsent replies, in the order of their turns. Cancelled ones are
  // skipped.
  Ring<uint64_t> turns_;
  bool owes_message_ = false;
  bool is_full_ = false;
  bool is_half_closed_ = false;
};

}  // namespace keel::net
