#include "net/services/json_messages.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver_util.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "api/keel/errors.pb.h"
#include "base/bytes.h"
#include "base/text.h"
#include "net/rpc/error_details.h"

namespace keel::net {

namespace {

namespace json = google::protobuf::util;
using google::protobuf::Descriptor;
using google::protobuf::Message;
using google::protobuf::MethodDescriptor;

// These limits bound the time of Protobuf's JSON parser, which grows with the number of values
// times their depth.
struct JsonLimits {
  int depth = 0;
  int values = 0;
  size_t objects = 0;
};
constexpr JsonLimits kTinyJson = {.depth = 6, .values = 16, .objects = 1};
constexpr JsonLimits kSmallJson = {.depth = 8, .values = 200, .objects = 4};
constexpr JsonLimits kAnyJson = {.depth = 64, .values = 20'000, .objects = 1'000};
constexpr size_t kTinyJsonBytesMax = size_t{4} << 10;
constexpr size_t kSmallJsonBytesMax = size_t{64} << 10;
// A value costs its depth and kJsonValueCost. The size of the body must pay for its values, which
// the names of real fields do.
constexpr size_t kJsonValueCost = 6;
constexpr size_t kJsonCostPerByte = 2;
constexpr size_t kJsonFreeCost = 2'000;

// ---- messages ----

std::unique_ptr<Message> NewMessage(const Descriptor* type) {
  return std::unique_ptr<Message>(
      google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

Result<std::string> FromJson(const Descriptor* type, std::string_view text) {
  const std::unique_ptr<Message> message = NewMessage(type);
  json::JsonParseOptions options;
  // etcd ignores unknown fields. Keel's own requests must not lose a misspelled bound or index.
  options.ignore_unknown_fields = type->file()->package() != "keel.api";
  const auto parsed = json::JsonStringToMessage(std::string(text), message.get(), options);
  if (!parsed.ok()) {
    return InvalidArgument("the request is not a valid " + type->name() + ": " +
                           ToPrintable(std::string(parsed.message()), 500));
  }
  return message->SerializeAsString();
}

// Converts the encoded message itself, because parsing it first would take two more copies.
Result<std::string> ToJson(const Descriptor* type, std::string_view bytes) {
  static json::TypeResolver* const kTypes = json::NewTypeResolverForDescriptorPool(
      "types", google::protobuf::DescriptorPool::generated_pool());
  json::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  text.reserve(bytes.size() / 8 * 11);  // base64 takes a third more
  google::protobuf::io::ArrayInputStream input(bytes.data(), static_cast<int>(bytes.size()));
  google::protobuf::io::StringOutputStream output(&text);
  if (!json::BinaryToJsonStream(kTypes, "types/" + type->full_name(), &input, &output, options)
           .ok()) {
    return Internal("the response cannot be converted to JSON");
  }
  return text;
}

// ---- failures ----

// Protobuf's printer would take several times as long as the rest of a refused request.
std::string QuotedMessage(const Status& failure) {
  std::string quoted;
  AppendJsonString(&quoted, failure.message(), JsonEscapes::kInvalidUtf8);
  return quoted;
}

// Returns the field `details` after a comma, in the form that google.rpc.Status has in JSON.
std::string DetailsField(const Status& failure) {
  const api::ErrorDetails details = ToMessage(failure);
  std::string text = R"(,"details":[{"@type":"type.googleapis.com/)" + std::string(kDetailsType) +
                     R"(","kind":")" + api::ErrorDetails::Kind_Name(details.kind()) +
                     R"(","retry":")" + api::ErrorDetails::Retry_Name(details.retry()) +
                     R"(","effect":")" + api::ErrorDetails::Effect_Name(details.effect()) + '"';
  const auto add = [&text](std::string_view name, std::string_view value) {
    if (value.empty()) return;
    text.append(",\"").append(name).append("\":");
    AppendJsonString(&text, value, JsonEscapes::kInvalidUtf8);
  };
  add("reason", details.reason());
  add("explanation", details.explanation());
  add("key", EncodePaddedBase64(details.key()));
  add("index", details.index());
  return text + "}]";
}

// ---- requests ----

Status TooManyMessages() {
  return InvalidArgument("the body has too many messages: send smaller requests");
}

// Splits a body of several JSON objects, which a client sends to a method that takes a stream.
// Refuses a body that would take too long to parse.
Result<std::vector<std::string_view>> SplitObjects(std::string_view body,
                                                   const JsonLimits& limits) {
  std::vector<std::string_view> objects;
  size_t begin = 0;
  int depth = 0;
  int values = 0;
  char quote = 0;  // the parser takes single quotes too
  size_t cost = 0;
  for (size_t i = 0; i < body.size(); ++i) {
    const char c = body[i];
    if (quote != 0) {
      if (c == '\\') ++i;
      if (c == quote) quote = 0;
    } else if (c == '"' || c == '\'') {
      quote = c;
    } else if (c == '{' || c == '[' || c == ',') {
      if (c != ',') ++depth;
      if (depth > limits.depth || ++values > limits.values) {
        return InvalidArgument("the JSON has more than " + std::to_string(limits.values) +
                               " values or " + std::to_string(limits.depth) +
                               " levels: send smaller requests, or use gRPC");
      }
      cost += kJsonValueCost + depth;
      if (cost > kJsonFreeCost + kJsonCostPerByte * body.size()) {
        return InvalidArgument(
            "the JSON has too many short or deeply nested values: send smaller requests, or use "
            "gRPC");
      }
    } else if ((c == '}' || c == ']') && depth > 0 && --depth == 0) {
      objects.push_back(body.substr(begin, i + 1 - begin));
      begin = i + 1;
      if (objects.size() > limits.objects) return TooManyMessages();
    }
  }
  // The rest of the body is white space, or invalid JSON that the parser will report.
  if (body.find_first_not_of(" \t\r\n", begin) != std::string_view::npos) {
    objects.push_back(body.substr(begin));
  }
  return objects;
}

}  // namespace

int HttpStatusOf(Code code) {
  switch (code) {
    case Code::kOk:
      return 200;
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
      return 400;
    case Code::kUnauthenticated:
      return 401;
    case Code::kPermissionDenied:
      return 403;
    case Code::kNotFound:
      return 404;
    case Code::kCancelled:
      return 408;
    case Code::kAlreadyExists:
    case Code::kAborted:
      return 409;
    case Code::kResourceExhausted:
      return 429;
    case Code::kUnimplemented:
      return 501;
    case Code::kUnavailable:
      return 503;
    case Code::kDeadlineExceeded:
      return 504;
    case Code::kUnknown:
    case Code::kInternal:
    case Code::kDataLoss:
      return 500;
  }
  return 500;
}

Metadata MetadataOfJson(const Metadata& headers) {
  Metadata metadata;
  metadata.Add({"grpcgateway-accept", "*/*"});
  constexpr std::string_view kForwarded = "grpc-metadata-";
  for (size_t i = 0; i < headers.size(); ++i) {
    Metadata::Field field = headers[i];
    if (field.name.starts_with(kForwarded)) {
      field.name.remove_prefix(kForwarded.size());
    } else if (field.name != "authorization" && field.name != "traceparent" &&
               field.name != "keel-note") {
      continue;
    }
    if (Metadata::MaySend(field)) metadata.Add(field);
  }
  return metadata;
}

JsonSize MeasureJson(std::string_view body) {
  if (body.size() <= kTinyJsonBytesMax && SplitObjects(body, kTinyJson).ok())
    return JsonSize::kTiny;
  const bool is_small = body.size() <= kSmallJsonBytesMax && SplitObjects(body, kSmallJson).ok();
  return is_small ? JsonSize::kSmall : JsonSize::kLarge;
}

Result<std::vector<std::string>> ReadMessages(const MethodDescriptor* method,
                                              std::string_view body) {
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string_view> objects, SplitObjects(body, kAnyJson));
  if (objects.size() > 1 && !method->client_streaming()) {
    return InvalidArgument("the body continues after its JSON object: send one request at a time");
  }
  std::vector<std::string> messages(std::max<size_t>(objects.size(), 1));
  for (size_t i = 0; i < objects.size(); ++i) {
    KEEL_ASSIGN_OR_RETURN(messages[i], FromJson(method->input_type(), objects[i]));
  }
  return messages;
}

HttpResponse JsonResponse(const Descriptor* type, std::string_view message) {
  Result<std::string> text = ToJson(type, message);
  if (!text.ok()) return ErrorResponse(text.status());
  return {.content_type = kJsonType, .body = std::move(*text)};
}

std::string StreamResult(const Descriptor* type, std::string_view message) {
  const Result<std::string> text = ToJson(type, message);
  return text.ok() ? "{\"result\":" + *text + "}\n" : StreamError(text.status());
}

// Older gateways say "error" and newer ones "message"; clients look for either.
HttpResponse ErrorResponse(const Status& failure, bool has_details) {
  const std::string text = QuotedMessage(failure);
  return {.status = HttpStatusOf(failure.code()),
          .content_type = kJsonType,
          .body = R"({"error":)" + text + R"(,"code":)" +
                  std::to_string(static_cast<int>(failure.code())) + R"(,"message":)" + text +
                  (has_details ? DetailsField(failure) : "") + "}"};
}

std::string StreamError(const Status& failure, bool has_details) {
  const std::string code = std::to_string(static_cast<int>(failure.code()));
  return R"({"error":{"code":)" + code + R"(,"grpc_code":)" + code + R"(,"http_code":)" +
         std::to_string(HttpStatusOf(failure.code())) + R"(,"message":)" + QuotedMessage(failure) +
         (has_details ? DetailsField(failure) : "") + "}}\n";
}

}  // namespace keel::net
