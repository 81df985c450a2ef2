// Reports failures of the environment: a code for programs and a message for people.
//
// The codes and their numbers are gRPC's, so that a Status crosses the API unchanged. A Status
// describes a failure outside this program (a full disk, a lost peer, bad input); a bug is a
// KEEL_CHECK, and an expected outcome of a protocol is a value of its own. OK is a null pointer, so
// it is free to create, return and test. A failure owns its message and a copy copies it, so that
// copies may go to any thread. A moved-from Status is OK.
#pragma once

#include <cstdint>
#include <memory>
#include <ostream>
#include <string>
#include <string_view>

namespace keel {

enum class Code : uint8_t {
  kOk = 0,
  kCancelled = 1,
  kUnknown = 2,
  kInvalidArgument = 3,
  kDeadlineExceeded = 4,
  kNotFound = 5,
  kAlreadyExists = 6,
  kPermissionDenied = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kAborted = 10,
  kOutOfRange = 11,
  kUnimplemented = 12,
  kInternal = 13,
  kUnavailable = 14,
  kDataLoss = 15,
  kUnauthenticated = 16,
};

// Returns the code's name as gRPC spells it: "OK", "NOT_FOUND".
[[nodiscard]] std::string_view CodeName(Code code);

// api/errors/errors.h defines it. A Status only carries it.
struct ErrorDetails;

class [[nodiscard]] Status {
 public:
  Status() = default;
  Status(const Status& other);
  Status& operator=(const Status& other);
  Status(Status&&) noexcept = default;
  Status& operator=(Status&&) noexcept = default;
  ~Status() = default;

  // With kOk the message is dropped.
  Status(Code code, std::string message);
  Status(Code code, std::string message, std::shared_ptr<const ErrorDetails> details);

  [[nodiscard]] static Status Ok() { return {}; }

  [[nodiscard]] bool ok() const { return failure_ == nullptr; }
  [[nodiscard]] Code code() const { return ok() ? Code::kOk : failure_->code; }
  // It is empty when OK. A temporary Status returns a copy, so that no variable outlives the text.
  [[nodiscard]] const std::string& message() const&;
  [[nodiscard]] std::string message() const&& { return message(); }
  // Returns the fields of an error that crosses the API, or null. Comparisons ignore them.
  [[nodiscard]] const ErrorDetails* details() const {
    return ok() ? nullptr : failure_->details.get();
  }

  // Returns the same failure with the caller's context in front: "opening the log: permission
  // denied".
  [[nodiscard]] Status WithContext(std::string_view context) const;

  // Returns the same failure in other words.
  [[nodiscard]] Status WithMessage(std::string message) const;

  // Returns "OK", or text such as "NOT_FOUND: no such key".
  [[nodiscard]] std::string ToString() const;

  friend bool operator==(const Status& a, const Status& b) {
    return a.code() == b.code() && a.message() == b.message();
  }
  friend std::ostream& operator<<(std::ostream& out, const Status& status) {
    return out << status.ToString();
  }

 private:
  struct Failure {
    Code code;
    std::string message;
    std::shared_ptr<const ErrorDetails> details;
  };

  // Not inline, because nearly every function destroys a Status.
  struct Deleter {
    void operator()(const Failure* failure) const;
  };

  std::unique_ptr<const Failure, Deleter> failure_;
};

// One function per code makes call sites short.
// With `cold`, the compiler spends no time on optimising the code that builds a message.
[[nodiscard, gnu::cold]] Status Cancelled(std::string message);
[[nodiscard, gnu::cold]] Status Unknown(std::string message);
[[nodiscard, gnu::cold]] Status InvalidArgument(std::string message);
[[nodiscard, gnu::cold]] Status DeadlineExceeded(std::string message);
[[nodiscard, gnu::cold]] Status NotFound(std::string message);
[[nodiscard, gnu::cold]] Status AlreadyExists(std::string message);
[[nodiscard, gnu::cold]] Status PermissionDenied(std::string message);
[[nodiscard, gnu::cold]] Status ResourceExhausted(std::string message);
[[nodiscard, gnu::cold]] Status FailedPrecondition(std::string message);
[[nodiscard, gnu::cold]] Status Aborted(std::string message);
[[nodiscard, gnu::cold]] Status OutOfRange(std::string message);
[[nodiscard, gnu::cold]] Status Unimplemented(std::string message);
[[nodiscard, gnu::cold]] Status Internal(std::string message);
[[nodiscard, gnu::cold]] Status Unavailable(std::string message);
[[nodiscard, gnu::cold]] Status DataLoss(std::string message);
[[nodiscard, gnu::cold]] Status Unauthenticated(std::string message);

// Returns the Status for a failed system call: the code that fits `error_number`, and the message
// "<context>: <text of the error>". Full disks and quotas are RESOURCE_EXHAUSTED, missing files are
// NOT_FOUND, and errors that fit no other code are INTERNAL.
[[nodiscard, gnu::cold]] Status ErrnoStatus(int error_number, std::string_view context);

// A Result calls this when a program takes the value of a failure. It calls the handler, which
// libkeel sets to throw keel::Error. Without one, as in keeld, it stops the process.
[[noreturn, gnu::cold]] void FailWithoutValue(const Status& failure);
void SetMissingValueHandler(void (*handler)(const Status&));
// Stops the program, because a Result was built from an OK Status.
[[noreturn, gnu::cold]] void FailWithoutFailure();

}  // namespace keel

// Returns the failure from the calling function, if there is one. That function must return a
// Status or a Result.
#define KEEL_RETURN_IF_ERROR(expression)                                \
  do {                                                                  \
    if (::keel::Status keel_status = (expression); !keel_status.ok()) { \
      return keel_status;                                               \
    }                                                                   \
  } while (false)
