// The server's interface for handling calls, independent of the transport.
//
// A service includes only this header, and runs unchanged over HTTP/2 (GrpcServerSession), as JSON
// (HttpGateway) and in tests (LocalChannel). Everything runs on the transport's executor; a handler
// that works on another thread must post its reply back.
//
// A handler replies through a ServerCall, which holds the number of the call and not a pointer. The
// handler may copy and keep it. After the call has ended, every use has no effect and returns
// kGone. Only the CallSink behind it must outlive it; the sink lives as long as the server.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "base/ids.h"
#include "base/payload.h"
#include "base/status.h"
#include "net/rpc/metadata.h"

namespace keel::net {

// The number of a connection; a transport never reuses one.
using ConnectionId = StrongId<struct ConnectionIdTag>;
// The number of a stream; a connection never reuses one.
using StreamId = StrongId<struct StreamIdTag>;

struct CallId {
  ConnectionId connection;
  StreamId stream;

  friend constexpr auto operator<=>(const CallId&, const CallId&) = default;
};

// The result of writing a message to a call.
enum class WriteResult : uint8_t {
  kMore,     // accepted; there is room for more
  kFull,     // accepted, but the queue is full now: wait for OnWritable
  kRefused,  // not accepted, because the queue was full: wait for OnWritable
  kGone,     // not accepted, because the call or its sending side has ended
};

// A receiver's reply to each message.
enum class Flow : uint8_t {
  kMore,   // deliver the next message
  kPause,  // deliver nothing until ResumeReads; flow control holds the peer back
};

// The largest message that gRPC's clients and Protobuf can read.
inline constexpr size_t kMessageBytesMax = (size_t{1} << 31) - 1;

// The limits on memory need these answers from every transport, so none of them has a default.
class CallAccount {
 public:
  CallAccount() = default;
  CallAccount(const CallAccount&) = delete;
  CallAccount& operator=(const CallAccount&) = delete;
  virtual ~CallAccount() = default;

  [[nodiscard]] virtual bool IsSending(CallId call) const = 0;
  // Returns whether the client has shown that it reads its connection. If not, sends it a ping.
  [[nodiscard]] virtual bool CheckClientReads(CallId call) = 0;
  [[nodiscard]] virtual bool CheckRoom(CallId call) = 0;
  virtual void SetHandlerBytes(CallId call, size_t size_bytes) = 0;
  virtual void SetUser(CallId /*call*/, std::string_view /*user*/) {}
};

// The transport's side of a ServerCall.
class CallSink : public CallAccount {
 public:
  // The end of a call: an optional last message, the status and the trailers.
  struct Ending {
    Status status;
    Payload message;
    bool has_message = false;
    Metadata trailers;
  };

  [[nodiscard]] virtual WriteResult Write(CallId call, Payload message) = 0;
  virtual void Finish(CallId call, Ending ending) = 0;
  virtual void ResumeReads(CallId call) = 0;
  [[nodiscard]] virtual bool IsOpen(CallId call) const = 0;
  virtual void SetOnWritable(CallId call, std::function<void()> on_writable) = 0;
  [[nodiscard]] virtual bool TakesParts(CallId call) const = 0;
  virtual void BeginParts(CallId call, size_t message_bytes) = 0;
};

class ServerCall {
 public:
  ServerCall() = default;
  ServerCall(CallSink* sink, CallId id) : sink_(sink), id_(id) {}

  [[nodiscard]] CallId id() const { return id_; }

  // Sends the only response of a unary or client-streaming call, and ends the call.
  void Reply(Payload message) const {
    sink_->Finish(id_, {.status = {}, .message = std::move(message), .has_message = true});
  }
  void Finish(Status status) const { sink_->Finish(id_, {.status = std::move(status)}); }
  void Finish(CallSink::Ending ending) const { sink_->Finish(id_, std::move(ending)); }

  [[nodiscard]] WriteResult Write(Payload message) const {
    return sink_->Write(id_, std::move(message));
  }
  void ResumeReads() const { sink_->ResumeReads(id_); }
  // Returns false when the client no longer waits, so that the handler can stop its work.
  [[nodiscard]] bool IsOpen() const { return sink_ != nullptr && sink_->IsOpen(id_); }
  // Returns whether messages are waiting for the client to read them. This can still be true after
  // the call has ended.
  [[nodiscard]] bool IsSending() const { return sink_->IsSending(id_); }
  [[nodiscard]] bool CheckClientReads() const { return sink_->CheckClientReads(id_); }

  // Returns false if other calls have filled the connection's queue. OnWritable then follows.
  [[nodiscard]] bool CheckRoom() const { return sink_->CheckRoom(id_); }
  // Reports the memory that the handler keeps for its client. It counts like unsent replies.
  void SetHandlerBytes(size_t size_bytes) const { sink_->SetHandlerBytes(id_, size_bytes); }

  // From now on, the memory of the connection counts for this user instead of its host.
  void SetUser(std::string_view user) const { sink_->SetUser(id_, user); }

  // Takes the place of CallHandler::OnWritable for a unary method that uses Write. Call it once.
  void SetOnWritable(std::function<void()> on_writable) const {
    sink_->SetOnWritable(id_, std::move(on_writable));
  }
  // Returns whether the transport can send a message before it has all of it.
  [[nodiscard]] bool TakesParts() const { return sink_->TakesParts(id_); }
  // Announces a message; the next calls of Write pass its parts. Requires TakesParts(). A call that
  // ends within the message is reset: its client learns only whether the status was UNAVAILABLE.
  void BeginParts(size_t message_bytes) const { sink_->BeginParts(id_, message_bytes); }

 private:
  CallSink* sink_ = nullptr;
  CallId id_;
};

// Describes a call that begins. Valid only during that one function: copy what is needed later.
struct CallContext {
  // For example "/etcdserverpb.KV/Range".
  std::string_view path;
  // All fields as received, including those of HTTP/2 and gRPC.
  const Metadata& metadata;
  // The address of the client, for example "127.0.0.1:53012".
  std::string_view peer;
  // The common name in the client's certificate, which TLS has verified; empty without one.
  std::string_view certificate_name = {};
  std::string_view certificate_key = {};  // its hash
  // On the transport's monotonic clock; 0 means none. The transport enforces it.
  uint64_t deadline_us = 0;
};

// Handles one streaming call. The transport creates the handler when the call begins and destroys
// it after the call has ended, never inside one of its functions. After Finish or OnCancelled, none
// of these functions runs again.
class CallHandler {
 public:
  CallHandler() = default;
  CallHandler(const CallHandler&) = delete;
  CallHandler& operator=(const CallHandler&) = delete;
  virtual ~CallHandler() = default;

  // `message` is valid during the call.
  [[nodiscard]] virtual Flow OnMessage(std::string_view message) = 0;
  // The client will send no more messages.
  virtual void OnHalfClose() = 0;
  // Called when there is room again after a Write that returned kFull or kRefused.
  virtual void OnWritable() {}
  // The client cancelled the call, its deadline passed, or its connection closed. The handler can
  // no longer reply.
  virtual void OnCancelled(const Status& /*reason*/) {}
};

// Handles a method with one request. Called when the request is complete; replies now or later
// through Reply, or through Write and Finish. `request` is valid during the call.
using UnaryMethod =
    std::function<void(ServerCall call, const CallContext& context, std::string_view request)>;
// Creates the handler of a streaming method. Null means that the function has already finished
// `call`.
using StreamingMethod =
    std::function<std::unique_ptr<CallHandler>(ServerCall call, const CallContext& context)>;

}  // namespace keel::net
