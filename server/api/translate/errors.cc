#include "server/api/translate/errors.h"

#include <string>
#include <utility>
#include <variant>

#include "base/bytes.h"

namespace keel::server_api {

namespace {

ApiError ErrorOf(node::DropReason reason) {
  switch (reason) {
    case node::DropReason::kNoLeader:
      return ApiError::kNoLeader;
    case node::DropReason::kOverloaded:
      return ApiError::kTooManyRequests;
    case node::DropReason::kTooLarge:
      return ApiError::kRequestTooLarge;
    case node::DropReason::kSuperseded:
      return ApiError::kLeaderChanged;
    case node::DropReason::kNeedsUpgrade:
      return ApiError::kNeedsUpgrade;
    case node::DropReason::kTimeUnknown:
      return ApiError::kTimeUnknown;
    case node::DropReason::kOneDisk:
      return ApiError::kOneDisk;
    case node::DropReason::kMalformed:
      return ApiError::kBadRequest;
    case node::DropReason::kShuttingDown:
      return ApiError::kStopped;
    case node::DropReason::kNoSpace:
      return ApiError::kNoSpace;
    case node::DropReason::kShortOfSpace:
      return ApiError::kShortOfSpace;
    case node::DropReason::kConfigRefused:
      break;
  }
  return ApiError::kUnhealthy;
}

ApiError ErrorOf(node::UnknownReason reason) {
  switch (reason) {
    case node::UnknownReason::kLeaderChanged:
      return ApiError::kTimeoutLeaderFail;
    case node::UnknownReason::kLinkLost:
      return ApiError::kTimeoutConnectionLost;
    case node::UnknownReason::kTimedOut:
    case node::UnknownReason::kReplacedBySnapshot:
      break;
    case node::UnknownReason::kShuttingDown:
      return ApiError::kStopped;
  }
  return ApiError::kTimeout;
}

ApiError ErrorOf(raft::ConfigRefusal refusal) {
  using raft::ConfigRefusal;
  switch (refusal) {
    case ConfigRefusal::kNotLeader:
      return ApiError::kNoLeader;
    case ConfigRefusal::kTransferring:
      return ApiError::kLeaderChanged;
    case ConfigRefusal::kBadId:
    case ConfigRefusal::kUnknownMember:
      return ApiError::kMemberNotFound;
    case ConfigRefusal::kAlreadyMember:
    case ConfigRefusal::kIdUsedBefore:
      return ApiError::kMemberExists;
    case ConfigRefusal::kNotLearner:
      return ApiError::kMemberNotLearner;
    case ConfigRefusal::kLearnerBehind:
      return ApiError::kLearnerNotReady;
    case ConfigRefusal::kNoVoterLeft:
      return ApiError::kMemberNotEnoughStarted;
    case ConfigRefusal::kTooManyMembers:
    case ConfigRefusal::kTooManyTombstones:
    case ConfigRefusal::kTooManyLearners:
      return ApiError::kTooManyLearners;
    case ConfigRefusal::kVersionUnsupported:
      return ApiError::kVersionUnsupported;
    case ConfigRefusal::kAddressUsed:
      return ApiError::kPeerUrlExists;
    case ConfigRefusal::kContextTooLarge:
      return ApiError::kRequestTooLarge;
    case ConfigRefusal::kNone:
    case ConfigRefusal::kNotReady:
    case ConfigRefusal::kChangePending:
    case ConfigRefusal::kEmptyChange:
    case ConfigRefusal::kUnhealthy:
      break;
  }
  return ApiError::kUnhealthy;
}

}  // namespace

Status StatusOf(kv::KvError error) { return StatusOf(static_cast<ApiError>(error)); }

Status StatusOf(const kv::Outcome& outcome) {
  constexpr size_t kShownKeyBytesMax = 255;
  const auto* refused = std::get_if<kv::RefusedKey>(&outcome.answer);
  if (refused == nullptr) return StatusOf(outcome.error);
  const std::string words = refused->details.empty() ? "" : " (" + refused->details + ")";
  const Status error =
      StatusOf(static_cast<ApiError>(outcome.error),
               words + ": key \"" + ToPrintable(refused->key, kShownKeyBytesMax) + "\"");
  ErrorDetails details = DetailsOf(error);
  details.key = refused->key;
  details.index = refused->index;
  return WithDetails(error, std::move(details));
}

Status StatusOf(const node::Dropped& dropped) {
  if (dropped.reason == node::DropReason::kConfigRefused) return StatusOf(dropped.config);
  return StatusOf(ErrorOf(dropped.reason));
}

Status StatusOf(const node::Unknown& unknown) { return StatusOf(ErrorOf(unknown.reason)); }

Status StatusOf(raft::ConfigRefusal refusal) { return StatusOf(ErrorOf(refusal)); }

Status StatusOf(raft::ReadRefusal refusal) {
  switch (refusal) {
    case raft::ReadRefusal::kNoLeader:
      return StatusOf(ApiError::kNoLeader);
    case raft::ReadRefusal::kLeaderChanged:
      return StatusOf(ApiError::kLeaderChanged);
    case raft::ReadRefusal::kTooMany:
      return StatusOf(ApiError::kTooManyRequests);
    case raft::ReadRefusal::kTimedOut:
      break;
  }
  return StatusOf(ApiError::kTimeout);
}

Status AsRecorded(const Status& refusal) {
  ErrorDetails details = DetailsOf(refusal);
  details.effect = ErrorEffect::kNone;
  return WithDetails(refusal, std::move(details));
}

Status TooManyRequests(const std::string& reason) {
  return StatusOf(ApiError::kTooManyRequests, ": " + reason);
}

Status Unmapped(const Status& failure) {
  const Status unknown = Unknown(std::string(failure.message()));
  return failure.details() == nullptr ? unknown : WithDetails(unknown, *failure.details());
}

Status ReadFailure(const Status& failure) {
  if (failure.code() != Code::kDataLoss) return Unmapped(failure);
  return Unavailable(std::string(failure.message()));
}

std::string GoErrorText(const Status& failure) {
  std::string name;
  bool begins_word = true;
  for (const char c : CodeName(failure.code())) {
    if (c != '_') name.push_back(begins_word ? c : static_cast<char>(c - 'A' + 'a'));
    begins_word = c == '_';
  }
  return "rpc error: code = " + name + " desc = " + std::string(failure.message());
}

Status AsEtcdClientError(const Status& failure) {
  const bool stays = failure.ok() || failure.code() == Code::kUnavailable;
  return stays ? failure : WithDetails(Unmapped(failure), DetailsOf(failure));
}

}  // namespace keel::server_api
