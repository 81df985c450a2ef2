// Converts between a call's bytes and Protobuf messages.
//
// Pure functions; any thread. They are templates, so this header includes no message type.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "base/payload.h"
#include "base/result.h"
#include "net/rpc.h"

namespace keel::net {

// Fails with INTERNAL if `bytes` is not a valid message, as gRPC's own servers do.
template <class Message>
[[nodiscard]] Status ParseInto(std::string_view bytes, Message* message) {
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return Internal("the request is not a valid " + message->GetTypeName());
}

template <class Message>
[[nodiscard]] Result<Message> ParseMessage(std::string_view bytes) {
  Message message;
  KEEL_RETURN_IF_ERROR(ParseInto(bytes, &message));
  return message;
}

template <class Message>
[[nodiscard]] Payload SerializeMessage(const Message& message) {
  return Payload::Of(message.SerializeAsString());
}

// Creates a unary method that replies at once. `answer` maps a Request to a Result<Response>.
template <class Request, class Answer>
[[nodiscard]] UnaryMethod UnaryOf(Answer answer) {
  return [answer = std::move(answer)](ServerCall call, const CallContext&, std::string_view bytes) {
    const Result<Request> request = ParseMessage<Request>(bytes);
    if (!request.ok()) return call.Finish(request.status());
    const auto response = answer(*request);
    if (!response.ok()) return call.Finish(response.status());
    call.Reply(SerializeMessage(*response));
  };
}

}  // namespace keel::net
