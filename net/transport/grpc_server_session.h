// The server's side of gRPC on one HTTP/2 connection, without a socket.
//
// The session finds the method of a request, assembles messages, enforces deadlines, and frames the
// handlers' responses. Handlers run inside Receive, Produce, OnTime, ResumeReads and
// OnTransportClosed, and are destroyed at the end of one of these. Responses arrive through the
// CallRegistry, by number.
//
// The session passes requests that do not speak gRPC to the pages of an HttpTable, and the stream
// of merged calls to a BatchStream.
//
// A call exists here from its request's headers until it is finished or cancelled; its output may
// stay in the Http2Session for longer. While a handler is paused, the session reads nothing more
// for its call. If a client does not read its responses, its new unary requests wait until the
// queue is shorter; requests that have begun are answered. A connection owns the session, on its
// executor; the table, the registry and the host outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ring.h"
#include "net/http2/http2_pages.h"
#include "net/http2/http2_session.h"
#include "net/http2/stream_table.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/call_registry.h"
#include "net/rpc/method_table.h"
#include "net/rpc/rpc.h"
#include "net/session.h"
#include "net/size_limit.h"
#include "net/transport/batch_stream.h"
#include "net/transport/message_reader.h"

namespace keel::net {

struct GrpcServerOptions {
  Http2Options http2;
  // Largest size of one received message, before and after decompression.
  SizeLimit message_bytes_max = 2 * 1024 * 1024;
  // The most bytes that the unary requests of one connection may announce before they begin to run.
  // Further requests are refused, but a single one always fits. A stream is ended if its incomplete
  // message brings all unfinished requests of the connection beyond this size.
  size_t requests_bytes_max = 128 * 1024 * 1024;
  // When this many bytes wait to be sent on the connection, new unary requests wait too, in order
  // of arrival, until there is room.
  size_t answers_bytes_max = 128 * 1024 * 1024;
  // For a client that compresses, responses of at least this size are compressed too, as far as
  // the CallRegistry allows it.
  size_t compress_bytes_min = 1024;
  // Counts the calls; must outlive the sessions. May be null.
  CallCounts* counts = nullptr;
};

class GrpcServerSession final : public Session,
                                public CallSink,
                                private Http2Events,
                                private BatchStream::Host {
 public:
  struct Environment {
    const MethodTable* methods = nullptr;
    CallRegistry* registry = nullptr;
    SessionHost* host = nullptr;
    std::string peer;
    // The common name in the client's certificate, if TLS has verified one.
    std::string certificate_name = {};
    std::string certificate_key = {};
    // Pages for clients that use HTTP/2 without gRPC; may be null.
    const HttpTable* http = nullptr;
    SizeLimit http_body_bytes_max = 64 * 1024;
  };

  GrpcServerSession(const GrpcServerOptions& options, Environment environment, uint64_t now_us);
  ~GrpcServerSession() override;

  // ---- Session ----
  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(OutputQueue* out) override;
  [[nodiscard]] bool WantsInput() const override { return ReadsAgainUs() <= now_us_; }
  [[nodiscard]] uint64_t wasteful_frames() const override {
    return http2_.wasteful_frames() + refusals_ + merged_.wasted +
           inflated_bytes_ / kInflatedBytesPerWastefulFrame;
  }
  [[nodiscard]] size_t open_streams() const override { return http2_.streams(); }
  [[nodiscard]] bool has_had_request() const override { return has_had_request_; }
  void OnTime(uint64_t now_us) override;
  [[nodiscard]] uint64_t NextWakeUs() const override;
  void StartDrain(uint64_t now_us) override;
  [[nodiscard]] bool WantsClose() const override { return http2_.WantsClose(); }
  void OnTransportClosed(const Status& reason) override;
  [[nodiscard]] CloseReason close_reason() const override;
  [[nodiscard]] MemoryUsage memory_usage() const override;

  // ---- CallSink: responses of this connection's handlers ----
  [[nodiscard]] WriteResult Write(CallId call, Payload message) override;
  void Finish(CallId call, Ending ending) override;
  void ResumeReads(CallId call) override;
  [[nodiscard]] bool IsOpen(CallId call) const override;
  [[nodiscard]] bool IsSending(CallId call) const override;
  [[nodiscard]] bool CheckClientReads(CallId call) override;
  void SetOnWritable(CallId call, std::function<void()> on_writable) override;
  [[nodiscard]] bool TakesParts(CallId call) const override;
  void BeginParts(CallId call, size_t message_bytes) override;
  [[nodiscard]] bool CheckRoom(CallId call) override;
  void SetHandlerBytes(CallId call, size_t size_bytes) override;
  void SetUser(CallId /*call*/, std::string_view user) override {
    environment_.host->SetUser(user);
  }

  [[nodiscard]] const Http2Session& http2() const { return http2_; }
  [[nodiscard]] size_t calls() const { return calls_.size(); }

 private:
  // A flood of messages that gzip has made more than 64 times smaller is read slowly.
  static constexpr uint64_t kInflatedBytesPerWastefulFrame = 16 * 1024;

  struct Call {
    // Merged calls count their own bytes.
    [[nodiscard]] size_t CountedBytes(size_t bytes) const { return batch == nullptr ? bytes : 0; }

    const MethodTable::Method* method = nullptr;
    CallCounts::MethodCounts* counts = nullptr;
    uint64_t began_us = 0;  // on the clock of `counts`
    std::unique_ptr<CallHandler> handler;
    BatchStream* batch = nullptr;       // the handler, if the call carries merged ones
    std::function<void()> on_writable;  // only without a handler
    // The request's headers, until the method or the handler's factory has run.
    std::optional<Metadata> request;
    MessageReader reader{{}};
    uint64_t deadline_us = 0;
    // Bytes that OnData delivered and that were not yet consumed.
    size_t held_bytes = 0;
    // For a unary request that has not begun: the bytes received, and the bytes announced. For
    // a stream: the received bytes of its incomplete message.
    size_t request_bytes = 0;
    size_t reserved_bytes = 0;
    // For a response that is sent in parts: its size, and how much of it is still missing.
    size_t message_bytes = 0;
    size_t missing_bytes = 0;
    size_t handler_bytes = 0;
    size_t idle_handler_bytes = 0;
    bool accepts_gzip = false;
    bool wants_details = false;
    bool headers_sent = false;
    bool paused = false;
    bool peer_ended = false;
    bool half_close_delivered = false;
  };

  // ---- Http2Events ----
  void OnHeaders(StreamId stream, Block block, const Metadata& fields) override;
  void OnData(StreamId stream, std::string_view bytes) override;
  void OnEnd(StreamId stream) override;
  void OnWritable(StreamId stream) override;
  void OnClosed(StreamId stream, uint32_t error_code) override;
  void OnGoAway() override {}

  // ---- BatchStream::Host ----
  [[nodiscard]] bool MustGiveWay() const override {
    return is_draining_ || calls_.size() >= options_.http2.streams_max;
  }
  [[nodiscard]] bool HasRoomForCall() const override;
  [[nodiscard]] uint64_t SetTimeout(StreamId call, uint64_t timeout_us) override;
  void OnMergedCallFailed(const Status& failure) override;
  void RequestFlush() override;
  [[nodiscard]] WriteResult SendBatch(StreamId carrier, Payload message) override;

  // Fills `call` from the request's headers, and returns an error if they are invalid.
  [[nodiscard]] Status ParseRequestHeaders(StreamId stream, const Metadata& fields, Call* call);
  // Answers a client that does not speak gRPC: with a page if one exists, or else with a plain HTTP
  // status. Returns false if the request is gRPC.
  [[nodiscard]] bool ServeHttp(StreamId stream, const Metadata& fields);
  void Begin(StreamId stream, Call* call);
  [[nodiscard]] std::unique_ptr<CallHandler> MakeHandler(StreamId stream, Call* call);
  void Deliver(StreamId stream);
  void RunUnary(StreamId stream, Call* call);
  [[nodiscard]] bool HasRoomForAnswers() const;
  // Runs waiting unary requests while there is room for their responses.
  void RunWaiting();
  void TakeUnary(StreamId stream, Call* call, std::string_view bytes);
  [[nodiscard]] Status CheckUnary(Call* call);
  void ReleaseRequest(Call* call);
  void ReleaseHeaders(Call* call);
  [[nodiscard]] CallContext ContextOf(const Call& call) const;
  [[nodiscard]] Call* Find(StreamId stream) const { return calls_.Find(stream); }
  // Returns null unless `call` is a merged call whose stream is still open.
  [[nodiscard]] BatchStream* FindBatchOf(StreamId call) const {
    const StreamId carrier = BatchStream::CarrierOf(call);
    const Call* const found = carrier.IsNone() ? nullptr : Find(carrier);
    return found == nullptr ? nullptr : found->batch;
  }
  [[nodiscard]] bool IsPage(StreamId stream) const {
    return pages_ != nullptr && pages_->Has(stream);
  }
  void SendHeaders(StreamId stream, Call* call);
  [[nodiscard]] WriteResult SendMessage(StreamId stream, Call* call, Payload message, bool last);
  [[nodiscard]] WriteResult SendPart(StreamId stream, Call* call, Payload part);
  void SendEnd(StreamId stream, const Call& call, const Status& status, const Metadata& trailers);
  // Reads the next complete message and counts it.
  [[nodiscard]] Result<MessageReader::Next> ReadMessage(Call* call, std::string_view* message);
  // Ends the call from this side and notifies its handler.
  void Abort(StreamId stream, const Status& status);
  // Removes a call that ended with `code`. Its handler is destroyed when the outermost function
  // returns.
  void Forget(StreamId stream, Code code);
  void CountRefusal(Code code);
  void DrainIfFenced(const Status& status);
  void Touch();
  // Returns the time at which reading may resume. This slows down a client that retries refused
  // calls without a pause.
  [[nodiscard]] uint64_t ReadsAgainUs() const;
  // Must run before the outermost function returns.
  void EndDrive();

  const GrpcServerOptions options_;
  const Environment environment_;
  const ConnectionId id_;
  Http2Session http2_;
  std::unique_ptr<Http2Pages> pages_;  // created at the first request for a page
  StreamTable<Call> calls_;
  // A heap with the earliest deadline first. Most calls end in time, so their entries are not
  // removed one by one; the heap is cleaned when they are the majority.
  std::vector<std::pair<uint64_t, StreamId>> deadlines_;
  // Ended calls whose handlers may still be running; destroyed when the outermost function returns.
  std::vector<std::unique_ptr<Call>> past_calls_;
  // Totals of all calls.
  size_t requests_bytes_ = 0;
  size_t reserved_bytes_ = 0;
  size_t headers_bytes_ = 0;
  size_t handlers_bytes_ = 0;
  BatchStream::Totals merged_;
  std::vector<BatchStream*> batches_;  // calls_ owns them
  bool batches_need_flush_ = false;
  // Complete unary requests that have not begun. Requests that were cancelled meanwhile are
  // skipped.
  Ring<StreamId> waiting_;
  // Streams whose handlers called ResumeReads from inside one of their own functions.
  std::vector<StreamId> resumed_;
  uint64_t now_us_;
  const uint64_t opened_us_ = now_us_;
  bool has_had_request_ = false;
  uint64_t received_us_ = 0;  // when the latest input arrived, on the clock of the CallCounts
  uint64_t inflated_bytes_ = 0;
  uint64_t refusals_ = 0;
  uint64_t refusals_paid_us_ = 0;  // the time by which all refusals so far are within their rate
  bool is_draining_ = false;
  bool driving_ = false;
};

}  // namespace keel::net
