// The errors that clients get, with etcd's codes and messages, and those of Keel's own calls.
//
// Clients compare both the code and the message (client/cpp/core/outcome.cc), so a message must
// never change. The errors of the store are listed in kv/command/error.h, and all others here.
// Outcomes of the node are translated into these. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "kv/command/error.h"
#include "kv/command/outcome.h"
#include "raft/config.h"
#include "raft/io.h"
#include "server/node/messages/outcome.h"

namespace keel::server_api {

// X(name, code, message after "etcdserver: ")
#define KEEL_API_ERROR_LIST(X)                                                                  \
  X(kMemberExists, kFailedPrecondition, "member ID already exist")                              \
  X(kPeerUrlExists, kFailedPrecondition, "Peer URLs already exists")                            \
  X(kMemberNotEnoughStarted, kUnknown,                                                          \
    "re-configuration failed due to not enough started members")                                \
  X(kMemberBadUrls, kInvalidArgument, "given member URLs are invalid")                          \
  X(kMemberNotFound, kNotFound, "member not found")                                             \
  X(kMemberNotLearner, kFailedPrecondition, "can only promote a learner member")                \
  X(kLearnerNotReady, kFailedPrecondition,                                                      \
    "can only promote a learner member which is in sync with leader")                           \
  X(kTooManyLearners, kFailedPrecondition, "too many learner members in cluster")               \
  X(kUnhealthy, kUnavailable, "unhealthy cluster")                                              \
  X(kRequestTooLarge, kInvalidArgument, "request is too large")                                 \
  X(kKeyTooLong, kInvalidArgument, "key is too long")                                           \
  X(kTooManyRequests, kResourceExhausted, "too many requests")                                  \
  X(kTooManyLogins, kResourceExhausted, "too many wrong passwords: try again in a second")      \
  X(kAuthFailed, kInvalidArgument, "authentication failed, invalid user ID or password")        \
  X(kAuthNotEnabled, kFailedPrecondition, "authentication is not enabled")                      \
  X(kInvalidAuthToken, kUnauthenticated, "invalid auth token")                                  \
  X(kNoLeader, kUnavailable, "no leader")                                                       \
  X(kCatchingUp, kUnavailable,                                                                  \
    "this member is new or has crashed, and must catch up with a leader first: use another "    \
    "member, or run keelctl doctor")                                                            \
  X(kOtherCluster, kUnavailable, "this member belongs to another cluster")                      \
  X(kNotLeader, kFailedPrecondition, "not leader")                                              \
  X(kLeaderChanged, kUnavailable, "leader changed")                                             \
  X(kStopped, kUnavailable, "server stopped")                                                   \
  X(kTimeout, kUnavailable, "request timed out")                                                \
  X(kTimeoutLeaderFail, kUnavailable,                                                           \
    "request timed out, possibly due to previous leader failure")                               \
  X(kTimeoutConnectionLost, kUnavailable, "request timed out, possibly due to connection lost") \
  X(kTimeoutTransfer, kUnavailable, "request timed out, leader transfer took too long")         \
  X(kNotSupportedForLearner, kFailedPrecondition, "rpc not supported for learner")              \
  X(kBadLeaderTransferee, kFailedPrecondition, "bad leader transferee")                         \
  X(kWrongDowngradeVersion, kInvalidArgument, "wrong downgrade target version format")          \
  X(kInvalidDowngradeTarget, kInvalidArgument, "invalid downgrade target version")              \
  X(kNoInflightDowngrade, kFailedPrecondition, "no inflight downgrade job")                     \
  X(kNeedsUpgrade, kFailedPrecondition,                                                         \
    "the cluster version is too old for this request: install the new keeld on all members, "   \
    "then run keelctl cluster upgrade")                                                         \
  X(kTimeUnknown, kUnavailable,                                                                 \
    "a TTL cannot begin, because the clocks of a majority do not agree: correct the clocks "    \
    "(see keelctl doctor), or start the missing members")                                       \
  X(kOneDisk, kUnavailable,                                                                     \
    "this restored cluster takes no writes until a second member has its data: start the "      \
    "other members, or remove them with keelctl member remove")                                 \
  X(kVersionUnsupported, kFailedPrecondition,                                                   \
    "the cluster version can rise only by one, and only while all members run and support the " \
    "new one: keelctl status shows their versions")                                             \
  X(kBadSession, kInvalidArgument,                                                              \
    "invalid session metadata: send keel-session, keel-sequence and keel-nonce as decimal "     \
    "numbers, with a new sequence and nonce for each request")                                  \
  X(kBadNote, kInvalidArgument, "a note must be UTF-8 text of at most 1024 bytes")              \
  X(kBadRequest, kInvalidArgument, "malformed request")

// X(name, code, message): the errors of etcd's locks and elections, which have no prefix.
#define KEEL_API_BARE_ERROR_LIST(X)                                    \
  X(kLeaderKeyMissing, kUnknown, "\"leader\" field must be provided")  \
  X(kElectionNoLeader, kUnknown, "election: no leader")                \
  X(kElectionNotLeader, kUnknown, "election: not leader")              \
  X(kElectionSessionExpired, kUnknown, "election: session is expired") \
  X(kLockSessionExpired, kUnknown, "mutex: session is expired")

enum class ApiError : uint8_t {
#define KEEL_API_ERROR_NAME(name, code, text) name,
  KEEL_API_ERROR_LIST(KEEL_API_ERROR_NAME) KEEL_API_BARE_ERROR_LIST(KEEL_API_ERROR_NAME)
#undef KEEL_API_ERROR_NAME
};

[[nodiscard]] Status StatusOf(ApiError error);
// kNone becomes OK.
[[nodiscard]] Status StatusOf(kv::KvError error);
// The error of the outcome. One about a counter ends with its key.
[[nodiscard]] Status StatusOf(const kv::Outcome& outcome);
[[nodiscard]] Status StatusOf(const node::Dropped& dropped);
[[nodiscard]] Status StatusOf(const node::Unknown& unknown);
[[nodiscard]] Status StatusOf(raft::ConfigRefusal refusal);
[[nodiscard]] Status StatusOf(raft::ReadRefusal refusal);

// Returns kTooManyRequests with the reason after its message.
[[nodiscard]] Status TooManyRequests(const std::string& reason);
// For errors that etcd's clients do not know, such as a failed disk: returns UNKNOWN with the
// original message, as etcd does. INTERNAL would make some clients retry for ever.
[[nodiscard]] Status Unmapped(const Status& failure);
// For a failed read of the store. DATA_LOSS becomes UNAVAILABLE, so that the client tries again:
// other members have the value, and this one fetches it from them. Other errors are unmapped.
[[nodiscard]] Status ReadFailure(const Status& failure);
// The failure as Go's gRPC library writes it: etcd's clients compare the reason for which a watch
// is canceled with such texts.
[[nodiscard]] std::string GoErrorText(const Status& failure);
// etcd's locks and elections use an internal client, which keeps the message of an error and
// replaces its code by UNKNOWN. UNAVAILABLE stays the same, because it makes clients try another
// member.
[[nodiscard]] Status AsEtcdClientError(const Status& failure);

}  // namespace keel::server_api
