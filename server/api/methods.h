// Defines the methods of the services. Every call takes the same steps before its handler runs.
//
// A unary call is authorised, counted towards its rate limits, and admitted when there is room; at
// its end it goes to the audit log. A stream is authorised when it opens, and its handler accounts
// for the requests in it. Handlers run on the client thread.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "base/payload.h"
#include "net/rpc.h"
#include "net/services/proto_call.h"
#include "server/api/accounting.h"
#include "server/api/core.h"

namespace keel::api {

class UnaryCall;

// Sends the reply of a call with one request; its handler must send one. It can be copied, and any
// role may use it. The caller's thread encodes the message.
class Reply {
 public:
  explicit Reply(std::shared_ptr<UnaryCall> call) : call_(std::move(call)) {}

  void Send(const google::protobuf::Message& response) const;
  void Send(Payload message) const;
  void Fail(Status status) const;
  // The size of the last message or piece that was sent, or 0.
  [[nodiscard]] size_t size_bytes() const;
  [[nodiscard]] size_t request_bytes() const;
  [[nodiscard]] uint64_t connection() const;
  // The Core lives as long as any copy of this Reply.
  [[nodiscard]] Core& core() const;
  // The trace lives as long as any copy of this Reply. Only the role that currently handles the
  // call may use it.
  [[nodiscard]] Trace* trace() const;
  [[nodiscard]] Core::Waiter waiter() const;

  // ---- only on the client thread ---- Returns false if the client no longer waits for the reply.
  [[nodiscard]] bool IsWanted() const;
  // Gives access to flow control. The call must be written to and ended through this Reply.
  [[nodiscard]] const net::ServerCall& call() const;
  // Sends one of several messages, or a part of the one message. Finish follows the last piece.
  [[nodiscard]] net::WriteResult Write(const Payload& piece) const;
  void Finish() const;
  // Frees the request's capacity in the admission queue, and returns the request's size in bytes.
  [[nodiscard]] size_t LeaveAdmission() const;

 private:
  std::shared_ptr<UnaryCall> call_;
};

using UnaryHandler =
    std::function<void(const CorePtr&, google::protobuf::Message&, const Caller&, const Reply&)>;
[[nodiscard]] net::UnaryMethod Unary(const CorePtr& core, Core::Rules rules,
                                     const google::protobuf::Message& prototype,
                                     UnaryHandler handle);

// `handle` takes (const CorePtr&, Request&, const Caller&, const Reply&).
template <class Request, class Handle>
[[nodiscard]] net::UnaryMethod Unary(const CorePtr& core, Core::Rules rules, Handle handle) {
  return Unary(
      core, rules, Request::default_instance(),
      [handle = std::move(handle)](const CorePtr& shared, google::protobuf::Message& request,
                                   const Caller& caller, const Reply& reply) {
        handle(shared, static_cast<Request&>(request), caller, reply);
      });
}

using MakeStream = std::function<std::unique_ptr<net::CallHandler>(const CorePtr&, net::ServerCall,
                                                                   const Caller&)>;
[[nodiscard]] net::StreamingMethod Streaming(const CorePtr& core, Core::Rules rules,
                                             MakeStream make);

}  // namespace keel::api
