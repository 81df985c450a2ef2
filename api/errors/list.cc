#include "api/errors/list.h"

#include <algorithm>
#include <memory>
#include <string>

#include "base/check.h"

namespace keel {

namespace {

struct Handling {
  ErrorRetry retry;
  ErrorEffect effect = ErrorEffect::kNotByThisAttempt;
};

// If a session records such a refusal, the server raises its effect to kNone.
constexpr Handling kFinal{ErrorRetry::kNever};
constexpr Handling kLater{ErrorRetry::kLater};
constexpr Handling kAtOtherMember{ErrorRetry::kAtOtherMember};
constexpr Handling kAtVoter{ErrorRetry::kAtVoter};
constexpr Handling kAtOtherAddress{ErrorRetry::kAtOtherAddress};
constexpr Handling kAtOtherCluster{ErrorRetry::kAtOtherCluster};
constexpr Handling kAfterLogin{ErrorRetry::kAfterLogin};
constexpr Handling kAfterEarlierWrites{ErrorRetry::kAfterEarlierWrites};
constexpr Handling kInNewSession{ErrorRetry::kInNewSession};
constexpr Handling kInDoubt{ErrorRetry::kAtOtherMember, ErrorEffect::kMaybe};
constexpr Handling kReplyLost{ErrorRetry::kNever, ErrorEffect::kDone};

struct ErrorRow {
  ApiError error;
  std::string_view reason;
  Code code;
  ErrorKind kind;
  Handling handling;
  std::string_view message;
};

#define KEEL_BARE_ROW(name, code, kind, handling, text) \
  {ApiError::name, std::string_view(#name).substr(1), Code::code, ErrorKind::kind, handling, text},
#define KEEL_API_ROW(name, code, kind, handling, text) \
  KEEL_BARE_ROW(name, code, kind, handling, "etcdserver: " text)
#define KEEL_STORE_ROW(name, number, ...) KEEL_API_ROW(name, __VA_ARGS__)
constexpr ErrorRow kErrorRows[] = {KEEL_STORE_ERROR_LIST(KEEL_STORE_ROW) KEEL_API_ERROR_LIST(
    KEEL_API_ROW) KEEL_API_BARE_ERROR_LIST(KEEL_BARE_ROW)};
#undef KEEL_STORE_ROW
#undef KEEL_API_ROW
#undef KEEL_BARE_ROW

const ErrorRow& FindRow(ApiError error) {
  const auto* const row = std::ranges::find(kErrorRows, error, &ErrorRow::error);
  KEEL_CHECK(row != std::end(kErrorRows)) << "no error has the number " << static_cast<int>(error);
  return *row;
}

// Returns advice for those of etcd's errors whose message does not say what to do.
std::string_view FindAdvice(ApiError error) {
  switch (error) {
    case ApiError::kTooManyOps:
      return "split the transaction, or raise the server's --max-txn-ops (128 by default)";
    case ApiError::kTooManySteps:
      return "split the transaction";
    case ApiError::kRequestTooLarge:
    case ApiError::kMessageTooLarge:
      return "write less at once, or raise the server's --max-request-bytes (1.5 MiB by default)";
    case ApiError::kUserEmpty:
      return "the cluster requires a user and a password, or a user's certificate";
    case ApiError::kLeaseNotFound:
      return "it has expired or was revoked";
    default:
      return {};
  }
}

}  // namespace

Status StatusOf(ApiError error) { return StatusOf(error, ""); }

Status StatusOf(ApiError error, std::string_view more) {
  if (error == ApiError::kNone) return {};
  const ErrorRow& row = FindRow(error);
  return {row.code, std::string(row.message).append(more),
          std::make_shared<const ErrorDetails>(
              ErrorDetails{.kind = row.kind,
                           .retry = row.handling.retry,
                           .effect = row.handling.effect,
                           .reason = std::string(row.reason),
                           .explanation = std::string(FindAdvice(error)),
                           .is_from_server = true})};
}

bool HasReason(const Status& status, ApiError error) {
  return status.details() != nullptr && status.details()->reason == FindRow(error).reason;
}

std::optional<ApiError> FindErrorByMessage(std::string_view message) {
  const auto* const row = std::ranges::find(kErrorRows, message, &ErrorRow::message);
  if (row == std::end(kErrorRows) || row->error == ApiError::kNone) return std::nullopt;
  return row->error;
}

}  // namespace keel
