#include "api/errors/errors.h"

#include <memory>
#include <utility>

namespace keel {

namespace {

ErrorKind KindOfCode(Code code) {
  switch (code) {
    case Code::kOk:
      return ErrorKind::kNone;
    case Code::kUnavailable:
    case Code::kDeadlineExceeded:
      return ErrorKind::kUnavailable;
    case Code::kInvalidArgument:
      return ErrorKind::kInvalidArgument;
    case Code::kPermissionDenied:
    case Code::kUnauthenticated:
      return ErrorKind::kDenied;
    case Code::kNotFound:
      return ErrorKind::kNotFound;
    case Code::kAlreadyExists:
      return ErrorKind::kAlreadyExists;
    case Code::kAborted:
      return ErrorKind::kConflict;
    case Code::kUnimplemented:
      return ErrorKind::kUnsupported;
    case Code::kCancelled:
      return ErrorKind::kClosed;
    default:
      return ErrorKind::kOther;
  }
}

// Such a failure may have come at any step of a request, and another member may not have it.
bool IsBreakdown(Code code) {
  return code == Code::kUnavailable || code == Code::kDeadlineExceeded ||
         code == Code::kCancelled || code == Code::kUnknown || code == Code::kInternal;
}

}  // namespace

ErrorKind ErrorKindOf(const Status& status) {
  return status.details() != nullptr ? status.details()->kind : KindOfCode(status.code());
}

ErrorDetails DetailsOf(const Status& status) {
  if (status.details() != nullptr) return *status.details();
  const ErrorKind kind = KindOfCode(status.code());
  if (!IsBreakdown(status.code())) return {.kind = kind, .effect = ErrorEffect::kNotByThisAttempt};
  return {.kind = kind, .retry = ErrorRetry::kAtOtherMember, .effect = ErrorEffect::kMaybe};
}

Status WithDetails(const Status& status, ErrorDetails details) {
  return {status.code(), std::string(status.message()),
          std::make_shared<const ErrorDetails>(std::move(details))};
}

Status WithKind(const Status& status, ErrorKind kind, std::string_view reason) {
  ErrorDetails details = DetailsOf(status);
  details.kind = kind;
  if (!reason.empty()) details.reason = reason;
  return WithDetails(status, std::move(details));
}

}  // namespace keel
