#include "server/api/translate/errors.h"

#include <string>
#include <variant>

#include "base/bytes.h"

namespace keel::server_api {

namespace {

struct Row {
  Code code;
  const char* words;
};

constexpr Row kRows[] = {
#define KEEL_API_ERROR_ROW(name, code, text) {Code::code, "etcdserver: " text},
    KEEL_API_ERROR_LIST(KEEL_API_ERROR_ROW)
#undef KEEL_API_ERROR_ROW
#define KEEL_API_BARE_ERROR_ROW(name, code, text) {Code::code, text},
        KEEL_API_BARE_ERROR_LIST(KEEL_API_BARE_ERROR_ROW)
#undef KEEL_API_BARE_ERROR_ROW
};

Row RowOf(kv::KvError error) {
  switch (error) {
#define KEEL_KV_ERROR_ROW(name, number, code, text) \
  case kv::KvError::name:                           \
    return {Code::code, "etcdserver: " text};
    KEEL_KV_ERROR_LIST(KEEL_KV_ERROR_ROW)
#undef KEEL_KV_ERROR_ROW
  }
  return kRows[static_cast<size_t>(ApiError::kBadRequest)];
}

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
    case node::DropReason::kConfigRefused:
    case node::DropReason::kNoSpace:
    case node::DropReason::kShortOfSpace:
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

Status StatusOf(ApiError error) {
  const Row& row = kRows[static_cast<size_t>(error)];
  return {row.code, row.words};
}

Status StatusOf(kv::KvError error) {
  if (error == kv::KvError::kNone) return Status();
  const Row row = RowOf(error);
  return {row.code, row.words};
}

Status StatusOf(const kv::Outcome& outcome) {
  constexpr size_t kShownKeyBytesMax = 255;
  const auto* refused = std::get_if<kv::RefusedKey>(&outcome.answer);
  if (refused == nullptr) return StatusOf(outcome.error);
  const Row row = RowOf(outcome.error);
  const std::string details = refused->details.empty() ? "" : " (" + refused->details + ")";
  return {row.code,
          row.words + details + ": key \"" + ToPrintable(refused->key, kShownKeyBytesMax) + "\""};
}

Status StatusOf(const node::Dropped& dropped) {
  if (dropped.reason == node::DropReason::kConfigRefused) return StatusOf(dropped.config);
  if (dropped.reason == node::DropReason::kNoSpace) return StatusOf(kv::KvError::kNoSpace);
  if (dropped.reason == node::DropReason::kShortOfSpace) {
    return TooManyRequests(
        "mvcc: database space exceeded, as a disk is nearly full: delete keys or free disk space");
  }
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

Status TooManyRequests(const std::string& reason) {
  return ResourceExhausted(reason).WithContext(StatusOf(ApiError::kTooManyRequests).message());
}

Status Unmapped(const Status& failure) { return Unknown(std::string(failure.message())); }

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
  return stays ? failure : Unmapped(failure);
}

}  // namespace keel::server_api
