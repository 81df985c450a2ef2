// Sends the reply of a call with one request; its handler must send one.
//
// A Reply can be copied, and any role may use it. The caller's thread encodes the message. The
// CallGate makes it, and call_gate.cc has its methods.
#pragma once

#include <google/protobuf/message.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "base/payload.h"
#include "kv/command/outcome.h"
#include "net/rpc/rpc.h"
#include "server/api/call/context.h"

namespace keel::server_api {

class UnaryCall;

class Reply {
 public:
  explicit Reply(std::shared_ptr<UnaryCall> call) : call_(std::move(call)) {}

  [[nodiscard]] etcdserverpb::ResponseHeader Header(Revision revision) const {
    return context().Header(revision);
  }
  void Send(const google::protobuf::Message& response) const;
  void Send(Payload message) const;
  void Fail(Status status) const;
  // The size of the last message or piece that was sent, or 0.
  [[nodiscard]] size_t size_bytes() const;
  [[nodiscard]] size_t request_bytes() const;
  [[nodiscard]] uint64_t connection() const;
  [[nodiscard]] const std::string& consumer() const;  // see Caller
  // The context lives as long as any copy of this Reply.
  [[nodiscard]] ApiContext& context() const;
  // The trace lives as long as any copy of this Reply. Only the role that currently handles the
  // call may use it.
  [[nodiscard]] Trace* trace() const;
  // Notes in the trace that the keys have been read.
  void NoteRead() const;

  // ---- only on the client thread ---- Returns false if the client no longer waits for the reply.
  [[nodiscard]] bool IsWanted() const;
  // Gives access to flow control. The call must be written to and ended through this Reply.
  [[nodiscard]] const net::ServerCall& call() const;
  // Sends one of several messages, or a part of the one message. Finish follows the last piece.
  [[nodiscard]] net::WriteResult Write(const Payload& piece) const;
  void Finish() const;
  // Frees the request's capacity in the admission queue. Its memory counts for `consumer` from now
  // on; if that fails, the handler must end the call.
  [[nodiscard]] Status LeaveAdmission(const std::string& consumer) const;

 private:
  std::shared_ptr<UnaryCall> call_;
};

}  // namespace keel::server_api
