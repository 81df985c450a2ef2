#include "net/rpc/error_details.h"

#include <optional>
#include <utility>

#include "api/errors/list.h"
#include "api/keel/errors.pb.h"
#include "base/bytes.h"
#include "base/text.h"

namespace keel::net {

namespace {

// Java's gRPC accepts only 8 KiB of trailers, and they have the message twice.
constexpr size_t kEncodedMessageBytesMax = 1536;

// Protobuf refuses a string that is not UTF-8, and the client would then lose all details.
std::string ToUtf8(std::string_view text) {
  return IsUtf8(text) ? std::string(text) : ToPrintable(text, text.size());
}

}  // namespace

bool WantsErrorDetails(std::string_view path, const Metadata& metadata) {
  return path.starts_with("/keel.api.") || metadata.Find("keel-details") == "true";
}

api::ErrorDetails ToMessage(const Status& failure) {
  const ErrorDetails details = DetailsOf(failure);
  api::ErrorDetails message;
  // A call that this side has cancelled does not mean that the client is closed.
  const bool is_own = details.kind == ErrorKind::kClosed;
  message.set_kind(is_own ? api::ErrorDetails::UNAVAILABLE
                          : static_cast<api::ErrorDetails::Kind>(details.kind));
  message.set_retry(static_cast<api::ErrorDetails::Retry>(details.retry));
  message.set_effect(static_cast<api::ErrorDetails::Effect>(details.effect));
  message.set_reason(details.reason);
  message.set_explanation(ToUtf8(details.explanation));
  message.set_key(details.key);
  message.set_index(ToUtf8(details.index));
  return message;
}

std::string EncodeStatus(const Status& failure, bool has_details) {
  api::ErrorTrailer trailer;
  trailer.set_code(static_cast<int>(failure.code()));
  trailer.set_message(ToUtf8(failure.message().substr(0, kEncodedMessageBytesMax)));
  if (!has_details) return trailer.SerializeAsString();
  api::ErrorTrailer::Detail* const detail = trailer.add_details();
  detail->set_type_url(std::string("type.googleapis.com/").append(kDetailsType));
  detail->set_value(ToMessage(failure).SerializeAsString());
  return trailer.SerializeAsString();
}

std::string EncodeDetailsTrailer(const Status& failure) {
  return EncodeBase64(EncodeStatus(failure, /*has_details=*/true));
}

std::string ToConnectJson(const Status& failure) {
  const bool is_cancelled = failure.code() == Code::kCancelled;
  std::string text = R"({"code":")" +
                     (is_cancelled ? "canceled" : LowerCase(CodeName(failure.code()))) +
                     R"(","message":)";
  AppendJsonString(&text, failure.message(), JsonEscapes::kInvalidUtf8);
  return text + R"(,"details":[{"type":")" + std::string(kDetailsType) + R"(","value":")" +
         EncodeBase64(ToMessage(failure).SerializeAsString()) + R"("}]})";
}

HttpResponse BodyTooLarge() {
  return {.status = 413,
          .content_type = "application/json",
          .body = ToConnectJson(StatusOf(ApiError::kRequestTooLarge))};
}

Status FromMessage(const Status& failure, const api::ErrorDetails& message) {
  // A newer server may send values that this client does not know. Each of those counts as 0.
  using Message = api::ErrorDetails;
  ErrorDetails details{
      .kind = static_cast<ErrorKind>(Message::Kind_IsValid(message.kind()) ? message.kind() : 0),
      .retry =
          static_cast<ErrorRetry>(Message::Retry_IsValid(message.retry()) ? message.retry() : 0),
      .effect = static_cast<ErrorEffect>(
          Message::Effect_IsValid(message.effect()) ? message.effect() : 0),
      .reason = message.reason(),
      .key = message.key(),
      .is_key_cut = message.key().size() >= kErrorKeyBytesMax,
      .index = message.index(),
      .is_from_server = true};
  std::string text(failure.message());
  if (!message.explanation().empty()) text += ": " + message.explanation();
  return WithDetails({failure.code(), std::move(text)}, std::move(details));
}

Status DecodeDetailsTrailer(const Status& failure, std::string_view trailer) {
  const std::optional<std::string> bytes = DecodeBase64(trailer);
  api::ErrorTrailer decoded;
  if (!bytes.has_value() || !decoded.ParseFromString(*bytes)) return failure;
  for (const api::ErrorTrailer::Detail& detail : decoded.details()) {
    const std::string_view url = detail.type_url();
    api::ErrorDetails message;
    if (url.substr(url.rfind('/') + 1) == kDetailsType && message.ParseFromString(detail.value()))
      return FromMessage(failure, message);
  }
  return failure;
}

}  // namespace keel::net
