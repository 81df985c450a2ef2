// Converts the requests, responses and errors of the JSON gateway.
//
// Pure functions; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "net/rpc/http.h"

namespace google::protobuf {
class Descriptor;
class MethodDescriptor;
}  // namespace google::protobuf

namespace keel::net {

inline constexpr const char* kJsonType = "application/json";

[[nodiscard]] int HttpStatusOf(Code code);
// Returns the headers that a handler gets, as etcd's gateway passes them.
[[nodiscard]] Metadata MetadataOfJson(const Metadata& headers);

// The work of parsing a body. A tiny body, such as a login, costs about as much as its HTTP
// request, and a small one less than a millisecond.
enum class JsonSize : uint8_t { kTiny, kSmall, kLarge };
[[nodiscard]] JsonSize MeasureJson(std::string_view body);

// Returns at least one encoded message. Refuses a body that would take too long to parse.
[[nodiscard]] Result<std::vector<std::string>> ReadMessages(
    const google::protobuf::MethodDescriptor* method, std::string_view body);

// These make the whole response to a unary call.
[[nodiscard]] HttpResponse JsonResponse(const google::protobuf::Descriptor* type,
                                        std::string_view message);
[[nodiscard]] HttpResponse ErrorResponse(const Status& failure, bool has_details = false);

// These make one line of a streamed response.
[[nodiscard]] std::string StreamResult(const google::protobuf::Descriptor* type,
                                       std::string_view message);
[[nodiscard]] std::string StreamError(const Status& failure, bool has_details = false);

}  // namespace keel::net
