#include "client/cpp/core/outcome.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "api/errors/list.h"
#include "net/rpc/channel.h"

namespace keel {

namespace {

constexpr std::string_view kUnreachableReason = "Unreachable";

// These codes come from a broken connection or a busy proxy, which time may cure.
bool IsTransient(Code code) {
  return code == Code::kUnavailable || code == Code::kDeadlineExceeded || code == Code::kCancelled;
}

Status AsFromServer(const Status& status, ErrorDetails details) {
  details.is_from_server = true;
  return WithDetails(status, std::move(details));
}

Outcome OutcomeOfRefusal(const ErrorDetails& details) {
  if (details.effect == ErrorEffect::kMaybe || details.effect == ErrorEffect::kDone)
    return details.retry == ErrorRetry::kNever ? Outcome::kAnswerLost : Outcome::kUnknown;
  switch (details.retry) {
    case ErrorRetry::kNever:
      return details.effect == ErrorEffect::kNone ? Outcome::kFinal : Outcome::kRefused;
    case ErrorRetry::kAfterLogin:
      return Outcome::kRefused;
    case ErrorRetry::kLater:
    case ErrorRetry::kAtOtherMember:
    case ErrorRetry::kAtVoter:
      return Outcome::kNotDone;
    case ErrorRetry::kAtOtherAddress:
      return Outcome::kUnreachable;
    case ErrorRetry::kAtOtherCluster:
      return Outcome::kFenced;
    case ErrorRetry::kAfterEarlierWrites:
      return Outcome::kSessionFull;
    case ErrorRetry::kInNewSession:
      return Outcome::kSessionGone;
  }
  return Outcome::kUnknown;
}

}  // namespace

Status RecognizeEtcdError(const Status& status) {
  if (status.ok() || status.details() != nullptr) return status;
  const std::string_view words = status.message();
  std::optional<ApiError> error = FindErrorByMessage(words);
  if (words.starts_with("grpc: received message larger")) error = ApiError::kMessageTooLarge;
  if (error.has_value()) return AsFromServer(status, DetailsOf(StatusOf(*error)));
  // The details of etcd's other errors follow from their codes.
  for (const std::string_view start :
       {"etcdserver: ", "auth: ", "unknown service ", "unknown method "}) {
    if (words.starts_with(start)) return AsFromServer(status, DetailsOf(status));
  }
  return status;
}

Status RecognizeEtcdCancellation(std::string_view reason, bool is_at_creation) {
  // Some reasons are errors of Go: "rpc error: code = PermissionDenied desc = etcdserver: ...".
  constexpr std::string_view kDescription = " desc = ";
  const size_t at = reason.find(kDescription);
  const std::string_view words =
      at == std::string_view::npos ? reason : reason.substr(at + kDescription.size());
  if (const std::optional<ApiError> error = FindErrorByMessage(words))
    return StatusOf(*error).WithMessage(std::string(reason));
  if (reason.empty()) return Unknown("the server cancelled the watch without a reason");
  if (!is_at_creation) return Unknown(std::string(reason));
  const Status refusal = FailedPrecondition(std::string(reason));
  return AsFromServer(refusal, DetailsOf(refusal));
}

Outcome OutcomeOf(const Status& status, const net::Metadata& trailers) {
  if (status.ok()) return Outcome::kFinal;
  // With TLS 1.3, a client sends its request before it hears that its certificate is refused.
  if (trailers.Find(net::kNeverSent).has_value() || IsTlsRefusal(status))
    return Outcome::kUnreachable;
  if (IsReplyOfMember(status)) return OutcomeOfRefusal(*status.details());
  // A proxy may fail in any way after it has forwarded the request, so no code proves anything.
  const bool is_lost =
      trailers.Find(net::kAnswerLost).has_value() && status.code() == Code::kResourceExhausted;
  return is_lost ? Outcome::kAnswerLost : Outcome::kUnknown;
}

bool IndicatesLeaderChange(const Status& status) {
  if (IsReplyOfMember(status)) {
    return AdvisesRetry(status, ErrorRetry::kAtOtherAddress) ||
           (AdvisesRetry(status, ErrorRetry::kAtOtherMember) && !IsAmbiguous(status));
  }
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
}

bool AdvisesRetry(const Status& status, ErrorRetry retry) {
  return !status.ok() && IsReplyOfMember(status) && status.details()->retry == retry;
}

bool IsReplyOfMember(const Status& status) {
  return status.ok() || (status.details() != nullptr && status.details()->is_from_server);
}

bool IsTlsRefusal(const Status& status) { return ErrorKindOf(status) == ErrorKind::kTls; }

Status AsUnreachable(const Status& status) {
  if (status.code() != Code::kUnavailable || status.details() != nullptr) return status;
  return WithDetails(status, {.kind = ErrorKind::kUnavailable,
                              .effect = ErrorEffect::kNotByThisAttempt,
                              .reason = std::string(kUnreachableReason)});
}

bool IsUnreachable(const Status& status) {
  return IsTlsRefusal(status) || DetailsOf(status).reason == kUnreachableReason;
}

bool IsTokenRefusal(const Status& status) { return AdvisesRetry(status, ErrorRetry::kAfterLogin); }

bool IsAmbiguous(const Status& status) {
  if (!IsReplyOfMember(status)) return !IsTransient(status.code());
  return status.code() == Code::kUnknown || status.code() == Code::kInternal;
}

Status OutcomeUnknown(const Status& status) {
  if (ErrorKindOf(status) == ErrorKind::kOutcomeUnknown) return status;
  return WithDetails(status.WithContext("outcome unknown"),
                     {.kind = ErrorKind::kOutcomeUnknown, .cause = status});
}

Status OutcomeUnknownIfWrite(Retry retry, const Status& status) {
  return retry == Retry::kRead ? status : OutcomeUnknown(status);
}

}  // namespace keel
