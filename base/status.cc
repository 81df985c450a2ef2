#include "base/status.h"

#include <array>
#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "base/check.h"

namespace keel {

namespace {

constexpr std::array<std::string_view, 17> kCodeNames = {
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
};

Code CodeOfErrno(int error_number) {
  switch (error_number) {
    case ENOENT:
    case ENOTDIR:
      return Code::kNotFound;
    case EEXIST:
      return Code::kAlreadyExists;
    case EACCES:
    case EPERM:
    case EROFS:
      return Code::kPermissionDenied;
    case ENOSPC:
    case EDQUOT:
    case EMFILE:
    case ENFILE:
    case ENOMEM:
      return Code::kResourceExhausted;
    case EINVAL:
    case ENAMETOOLONG:
      return Code::kInvalidArgument;
    case EAGAIN:
    case EBUSY:
      return Code::kUnavailable;
    case EIO:
      return Code::kDataLoss;
    default:
      return Code::kInternal;
  }
}

}  // namespace

std::string_view CodeName(Code code) {
  const auto number = static_cast<size_t>(code);
  return number < kCodeNames.size() ? kCodeNames[number] : "UNKNOWN";
}

Status::Status(Code code, std::string message) : Status(code, std::move(message), nullptr) {}

Status::Status(Code code, std::string message, std::shared_ptr<const ErrorDetails> details) {
  if (code == Code::kOk) return;
  failure_.reset(new Failure{code, std::move(message), std::move(details)});
}

Status::Status(const Status& other)
    : failure_(other.ok() ? nullptr : new Failure(*other.failure_)) {}

void Status::Deleter::operator()(const Failure* failure) const { delete failure; }

Status& Status::operator=(const Status& other) {
  if (this != &other) *this = Status(other);
  return *this;
}

const std::string& Status::message() const& {
  static const std::string* const kNoMessage = new std::string();  // It outlives all threads.
  return ok() ? *kNoMessage : failure_->message;
}

Status Status::WithContext(std::string_view context) const {
  if (ok()) return {};
  std::string message(context);
  message.append(": ").append(failure_->message);
  return WithMessage(std::move(message));
}

Status Status::WithMessage(std::string message) const {
  if (ok()) return {};
  return {failure_->code, std::move(message), failure_->details};
}

std::string Status::ToString() const {
  std::string text(CodeName(code()));
  if (!message().empty()) text.append(": ").append(message());
  return text;
}

namespace {
std::atomic<void (*)(const Status&)> missing_value_handler = nullptr;
}  // namespace

void FailWithoutFailure() {
  KEEL_CHECK(false) << "a Result was built from an OK Status: return a value instead";
  std::abort();
}

void SetMissingValueHandler(void (*handler)(const Status&)) { missing_value_handler = handler; }

void FailWithoutValue(const Status& failure) {
  if (const auto handler = missing_value_handler.load()) handler(failure);
  KEEL_CHECK(false) << "no value in a Result: " << failure.ToString();
  std::abort();
}

Status Cancelled(std::string message) { return {Code::kCancelled, std::move(message)}; }
Status Unknown(std::string message) { return {Code::kUnknown, std::move(message)}; }
Status InvalidArgument(std::string message) { return {Code::kInvalidArgument, std::move(message)}; }
Status DeadlineExceeded(std::string message) {
  return {Code::kDeadlineExceeded, std::move(message)};
}
Status NotFound(std::string message) { return {Code::kNotFound, std::move(message)}; }
Status AlreadyExists(std::string message) { return {Code::kAlreadyExists, std::move(message)}; }
Status PermissionDenied(std::string message) {
  return {Code::kPermissionDenied, std::move(message)};
}
Status ResourceExhausted(std::string message) {
  return {Code::kResourceExhausted, std::move(message)};
}
Status FailedPrecondition(std::string message) {
  return {Code::kFailedPrecondition, std::move(message)};
}
Status Aborted(std::string message) { return {Code::kAborted, std::move(message)}; }
Status OutOfRange(std::string message) { return {Code::kOutOfRange, std::move(message)}; }
Status Unimplemented(std::string message) { return {Code::kUnimplemented, std::move(message)}; }
Status Internal(std::string message) { return {Code::kInternal, std::move(message)}; }
Status Unavailable(std::string message) { return {Code::kUnavailable, std::move(message)}; }
Status DataLoss(std::string message) { return {Code::kDataLoss, std::move(message)}; }
Status Unauthenticated(std::string message) { return {Code::kUnauthenticated, std::move(message)}; }

Status ErrnoStatus(int error_number, std::string_view context) {
  std::string message(context);
  // generic_category is safe on any thread, unlike strerror.
  message.append(": ").append(std::generic_category().message(error_number));
  if (error_number == EROFS) {
    message.append(" (check the mount; under systemd, add the directory to ReadWritePaths)");
  }
  return {CodeOfErrno(error_number), std::move(message)};
}

}  // namespace keel
