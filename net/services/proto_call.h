// Converts between a call's bytes and Protobuf messages.
//
// Pure functions; any thread. This header includes no message type.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "base/payload.h"
#include "base/result.h"
#include "net/rpc/rpc.h"

namespace google::protobuf {
class Descriptor;
}

namespace keel::net {

// Returns whether an encoded message has fewer fields than this, nested ones included. A field of
// two bytes on the wire can take a hundred bytes of memory after parsing.
[[nodiscard]] bool HasFewerFields(const google::protobuf::Descriptor& type, std::string_view bytes,
                                  size_t fields);

// Fails with INTERNAL if `bytes` is not a valid message, as gRPC's own servers do.
template <class Message>
[[nodiscard]] Status ParseInto(std::string_view bytes, Message* message) {
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return Internal("the request is not a valid " + message->GetTypeName());
}

// Parses a request that needs only a few fields, such as a message on a stream.
template <class Message>
[[nodiscard]] Status ParseSmallInto(std::string_view bytes, Message* message) {
  constexpr size_t kFieldsMax = 1'000;
  if (HasFewerFields(*message->GetDescriptor(), bytes, kFieldsMax))
    return ParseInto(bytes, message);
  return InvalidArgument("the " + message->GetTypeName() + " has too many fields");
}

// Like ParseSmallInto.
template <class Message>
[[nodiscard]] Result<Message> ParseMessage(std::string_view bytes) {
  Message message;
  KEEL_RETURN_IF_ERROR(ParseSmallInto(bytes, &message));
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
