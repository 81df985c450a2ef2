// The errors of the API that a program may need to tell apart. Each has one row:
//
// - Its name, which clients get as the `reason`, without the k.
// - Its code and its message. etcd's clients compare both, so those of etcd's errors never change.
// - Its ErrorKind, which tells the application what has happened.
// - Its handling, which tells the libraries whether to retry, and what the error proves about a
//   write. list.cc defines the choices.
//
// An error that only people need to tell from others needs no row: a plain Status gets its details
// from its code (DetailsOf in errors.h). Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "api/errors/errors.h"
#include "api/errors/store_list.h"
#include "base/status.h"

namespace keel {

// X(name, code, kind, handling, message after "etcdserver: ")
#define KEEL_API_ERROR_LIST(X)                                                                     \
  X(kMemberExists, kFailedPrecondition, kAlreadyExists, kFinal, "member ID already exist")         \
  X(kPeerUrlExists, kFailedPrecondition, kAlreadyExists, kFinal, "Peer URLs already exists")       \
  X(kMemberNotEnoughStarted, kUnknown, kUnavailable, kFinal,                                       \
    "re-configuration failed due to not enough started members")                                   \
  X(kMemberBadUrls, kInvalidArgument, kInvalidArgument, kFinal, "given member URLs are invalid")   \
  X(kMemberNotFound, kNotFound, kNotFound, kFinal, "member not found")                             \
  X(kMemberNotLearner, kFailedPrecondition, kInvalidArgument, kFinal,                              \
    "can only promote a learner member")                                                           \
  X(kLearnerNotReady, kFailedPrecondition, kUnavailable, kFinal,                                   \
    "can only promote a learner member which is in sync with leader")                              \
  X(kTooManyLearners, kFailedPrecondition, kOther, kFinal, "too many learner members in cluster")  \
  X(kUnhealthy, kUnavailable, kUnavailable, kFinal, "unhealthy cluster")                           \
  X(kRequestTooLarge, kInvalidArgument, kInvalidArgument, kFinal, "request is too large")          \
  X(kKeyTooLong, kInvalidArgument, kInvalidArgument, kFinal, "key is too long")                    \
  X(kTooManyRequests, kResourceExhausted, kUnavailable, kLater, "too many requests")               \
  X(kShortOfSpace, kResourceExhausted, kNoSpace, kLater,                                           \
    "too many requests: mvcc: database space exceeded, as a disk is nearly full: delete keys or "  \
    "free disk space")                                                                             \
  X(kTooManyLogins, kResourceExhausted, kDenied, kFinal,                                           \
    "too many wrong passwords: try again in a second")                                             \
  X(kAuthFailed, kInvalidArgument, kDenied, kFinal,                                                \
    "authentication failed, invalid user ID or password")                                          \
  X(kAuthNotEnabled, kFailedPrecondition, kOther, kFinal, "authentication is not enabled")         \
  X(kInvalidAuthToken, kUnauthenticated, kDenied, kAfterLogin, "invalid auth token")               \
  X(kNoLeader, kUnavailable, kUnavailable, kAtOtherMember, "no leader")                            \
  X(kCatchingUp, kUnavailable, kUnavailable, kAtOtherMember,                                       \
    "this member is new or has crashed, and must catch up with a leader first: use another "       \
    "member, or run keelctl doctor")                                                               \
  X(kOtherCluster, kUnavailable, kUnavailable, kAtOtherAddress,                                    \
    "this member belongs to another cluster")                                                      \
  X(kNotLeader, kFailedPrecondition, kUnavailable, kAtOtherMember, "not leader")                   \
  X(kLeaderChanged, kUnavailable, kUnavailable, kAtOtherMember, "leader changed")                  \
  X(kStopped, kUnavailable, kUnavailable, kInDoubt, "server stopped")                              \
  X(kTimeout, kUnavailable, kUnavailable, kInDoubt, "request timed out")                           \
  X(kTimeoutLeaderFail, kUnavailable, kUnavailable, kInDoubt,                                      \
    "request timed out, possibly due to previous leader failure")                                  \
  X(kTimeoutConnectionLost, kUnavailable, kUnavailable, kInDoubt,                                  \
    "request timed out, possibly due to connection lost")                                          \
  X(kTimeoutTransfer, kUnavailable, kUnavailable, kInDoubt,                                        \
    "request timed out, leader transfer took too long")                                            \
  X(kNotSupportedForLearner, kFailedPrecondition, kUnavailable, kAtVoter,                          \
    "rpc not supported for learner")                                                               \
  X(kBadLeaderTransferee, kFailedPrecondition, kInvalidArgument, kFinal, "bad leader transferee")  \
  X(kWrongDowngradeVersion, kInvalidArgument, kInvalidArgument, kFinal,                            \
    "wrong downgrade target version format")                                                       \
  X(kInvalidDowngradeTarget, kInvalidArgument, kInvalidArgument, kFinal,                           \
    "invalid downgrade target version")                                                            \
  X(kNoInflightDowngrade, kFailedPrecondition, kOther, kFinal, "no inflight downgrade job")        \
  X(kNeedsUpgrade, kFailedPrecondition, kUnsupported, kFinal,                                      \
    "the cluster version is too old for this request: install the new keeld on all members, then " \
    "run keelctl cluster upgrade")                                                                 \
  X(kTimeUnknown, kUnavailable, kUnavailable, kLater,                                              \
    "a TTL cannot begin, because the clocks of a majority do not agree: correct the clocks (see "  \
    "keelctl doctor), or start the missing members")                                               \
  X(kOneDisk, kUnavailable, kUnavailable, kLater,                                                  \
    "this restored cluster takes no writes until a second member has its data: start the other "   \
    "members, or remove them with keelctl member remove")                                          \
  X(kVersionUnsupported, kFailedPrecondition, kOther, kFinal,                                      \
    "the cluster version can rise only by one, and only while all members run and support the "    \
    "new one: keelctl status shows their versions")                                                \
  X(kBadSession, kInvalidArgument, kInvalidArgument, kFinal,                                       \
    "invalid session metadata: send keel-session, keel-sequence and keel-nonce as decimal "        \
    "numbers, with a new sequence and nonce for each request")                                     \
  X(kBadNote, kInvalidArgument, kInvalidArgument, kFinal,                                          \
    "a note must be UTF-8 text of at most 1024 bytes")                                             \
  X(kBadRequest, kInvalidArgument, kInvalidArgument, kFinal, "malformed request")

// X(name, code, kind, handling, message): errors whose message has no prefix.
#define KEEL_API_BARE_ERROR_LIST(X)                                                              \
  X(kLeaderKeyMissing, kUnknown, kInvalidArgument, kFinal, "\"leader\" field must be provided")  \
  X(kElectionNoLeader, kUnknown, kNotFound, kFinal, "election: no leader")                       \
  X(kElectionNotLeader, kUnknown, kOther, kFinal, "election: not leader")                        \
  X(kElectionSessionExpired, kUnknown, kLeaseNotFound, kFinal, "election: session is expired")   \
  X(kLockSessionExpired, kUnknown, kLeaseNotFound, kFinal, "mutex: session is expired")          \
  X(kMessageTooLarge, kResourceExhausted, kInvalidArgument, kFinal,                              \
    "received message larger than max")                                                          \
  X(kForeignOrigin, kPermissionDenied, kDenied, kFinal,                                          \
    "web pages of this origin may not use the API: add it to --cors")                            \
  X(kConsoleLinkUsed, kUnauthenticated, kDenied, kFinal,                                         \
    "the link of keelctl console works once: start the command again")                           \
  X(kEmptyConfig, kInvalidArgument, kInvalidArgument, kFinal, "a config needs at least one key") \
  X(kConfigChanged, kAborted, kConflict, kFinal,                                                 \
    "another client has changed the keys meanwhile, so nothing was written: look at them again") \
  X(kReleaseDamaged, kFailedPrecondition, kOther, kFinal,                                        \
    "the keys of the release were changed by hand, so the instances ignore it: abort it, and "   \
    "start again")                                                                               \
  X(kReleaseOutdated, kFailedPrecondition, kOther, kFinal,                                       \
    "the promoted keys were changed after the release had started")                              \
  X(kReleaseNotWider, kFailedPrecondition, kOther, kFinal,                                       \
    "the candidate already goes to these instances: to give it to fewer, abort the release and " \
    "start again")                                                                               \
  X(kReleaseNotAdopted, kFailedPrecondition, kOther, kFinal,                                     \
    "not all chosen instances are known to run the candidate")                                   \
  /* The server puts the prefix or the key in front of these three. */                           \
  X(kNoRelease, kFailedPrecondition, kOther, kFinal, "has no release in progress")               \
  X(kReleaseExists, kFailedPrecondition, kOther, kFinal,                                         \
    "has a release already: promote or abort it first")                                          \
  X(kTemporaryConfigKey, kFailedPrecondition, kOther, kFinal,                                    \
    "has a lease or a TTL, which a release cannot keep: move such keys out of the config")

// The errors of the store have the same numbers as in kv::KvError.
enum class ApiError : uint16_t {
#define KEEL_ERROR_WITH_NUMBER(name, number, ...) name = number,
#define KEEL_ERROR_NAME(name, ...) name,
  KEEL_STORE_ERROR_LIST(KEEL_ERROR_WITH_NUMBER) kLastOfStore = UINT8_MAX,
  KEEL_API_ERROR_LIST(KEEL_ERROR_NAME) KEEL_API_BARE_ERROR_LIST(KEEL_ERROR_NAME)
#undef KEEL_ERROR_WITH_NUMBER
#undef KEEL_ERROR_NAME
};

// kNone becomes OK.
[[nodiscard]] Status StatusOf(ApiError error);
// Returns the error with `more` appended to its message. etcd's clients no longer recognise it.
[[nodiscard]] Status StatusOf(ApiError error, std::string_view more);

// Returns whether `status` is this error, whatever has been added to its message.
[[nodiscard]] bool HasReason(const Status& status, ApiError error);

// Returns the error that has exactly this message. Only the replies of etcd need this, because they
// have no details.
[[nodiscard]] std::optional<ApiError> FindErrorByMessage(std::string_view message);

}  // namespace keel
