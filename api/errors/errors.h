// The fields of an error, from which programs decide what to do. Its message is only for people.
//
// api/keel/errors.proto defines and explains the values. They are repeated here with the same
// numbers, so that neither the SDK's headers nor TLS need Protobuf; a test compares the two. Plain
// values; any thread may use them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace keel {

// The kinds of error that the libraries of all languages tell apart (docs/reference/clients.md).
enum class ErrorKind : uint8_t {
  kOther,
  kUnavailable,
  kInvalidArgument,
  kDenied,    // a permission is missing, or the login has failed
  kNotFound,  // such as a table, a queue or a row
  kAlreadyExists,
  kNotAsExpected,  // a row lacks the value that an update expects
  kOutOfRange,     // of a counter, or of a sum in a row
  kCompacted,
  kLeaseNotFound,
  kClaimLost,
  kConflict,     // of a transaction, until its timeout
  kNoSpace,      // the quota is reached, or a disk is nearly full
  kReadOnly,     // an operator has made the cluster read-only, or it is a standby
  kFenced,       // another cluster has taken over, and no endpoint leads to that one
  kUnsupported,  // the server is etcd, or too old

  kOutcomeUnknown = 100,
  kTls,
  kClusterChanged,  // a restore has ended a watch, a lease, or a lock
  kClosed,          // the client was closed, or the operation was cancelled

  kNone = 255,  // there is no error
};

enum class ErrorRetry : uint8_t {
  kNever,
  kLater,
  kAtOtherMember,
  kAtVoter,
  kAtOtherAddress,
  kAtOtherCluster,
  kAfterLogin,
  kAfterEarlierWrites,
  kInNewSession,
};

enum class ErrorEffect : uint8_t { kMaybe, kNotByThisAttempt, kNone, kDone };

inline constexpr size_t kErrorKeyBytesMax = 256;

struct ErrorDetails {
  ErrorKind kind = ErrorKind::kOther;
  // The library has already acted on these two when an application gets the error.
  ErrorRetry retry = ErrorRetry::kNever;
  ErrorEffect effect = ErrorEffect::kMaybe;
  // The name of the exact error, such as "NotUnique", or empty. api/errors/list.h has the names.
  std::string reason = {};
  // Only a server sets this, and its clients append it to the message.
  std::string explanation = {};
  // The key, row or table that the error is about; at most its first 256 bytes.
  std::string key = {};
  bool is_key_cut = false;  // the whole key may be longer
  // The fields of the violated unique index, separated by commas.
  std::string index = {};
  // False if the client itself has found the error. Then `retry` and `effect` mean nothing.
  bool is_from_server = false;
  // For kOutcomeUnknown: the failure that has ended the call.
  Status cause = {};
};

// The reason of a TLS error if the other side's certificate is signed by no trusted CA.
inline constexpr std::string_view kUntrustedCa = "UntrustedCa";

[[nodiscard]] ErrorKind ErrorKindOf(const Status& status);
// A Status that carries no details gets those that follow from its code.
[[nodiscard]] ErrorDetails DetailsOf(const Status& status);

// Each returns the same code and message with other details.
[[nodiscard]] Status WithDetails(const Status& status, ErrorDetails details);
[[nodiscard]] Status WithKind(const Status& status, ErrorKind kind, std::string_view reason = {});

}  // namespace keel
