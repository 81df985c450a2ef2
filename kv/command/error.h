// The errors with which a command or a read may be refused.
//
// The log and the replicated state alone decide about a refusal, so that every member refuses the
// same commands. Failures of the environment are a Status instead.
//
// Clients get the code and the message, and compare both, so neither may ever change. Sessions
// store the numbers with their outcomes, so the numbers never change either.
#pragma once

#include <cstdint>
#include <string_view>

namespace keel::kv {

// X(name, number, code, message after "etcdserver: ")
#define KEEL_KV_ERROR_LIST(X)                                                                     \
  X(kNone, 0, kOk, "no error")                                                                    \
  X(kEmptyKey, 1, kInvalidArgument, "key is not provided")                                        \
  X(kKeyNotFound, 2, kInvalidArgument, "key not found")                                           \
  X(kValueProvided, 3, kInvalidArgument, "value is provided")                                     \
  X(kLeaseProvided, 4, kInvalidArgument, "lease is provided")                                     \
  X(kTooManyOps, 5, kInvalidArgument, "too many operations in txn request")                       \
  X(kDuplicateKey, 6, kInvalidArgument, "duplicate key given in txn request")                     \
  X(kInvalidSortOption, 7, kInvalidArgument, "invalid sort option")                               \
  X(kCompacted, 8, kOutOfRange, "mvcc: required revision has been compacted")                     \
  X(kFutureRevision, 9, kOutOfRange, "mvcc: required revision is a future revision")              \
  X(kNoSpace, 10, kResourceExhausted, "mvcc: database space exceeded")                            \
  X(kCorrupt, 11, kDataLoss, "corrupt cluster")                                                   \
  X(kAnswerTooLarge, 12, kResourceExhausted,                                                      \
    "the answer is too large: ask with a limit (it may take a sixteenth of --memory-limit)")      \
  X(kBadCommand, 13, kInvalidArgument, "malformed request")                                       \
  X(kOverBudget, 14, kResourceExhausted,                                                          \
    "the request reads too much to be a write: use smaller ranges or no prev_kv, or "             \
    "raise --max-txn-read-bytes if all members have the memory")                                  \
  X(kVoided, 15, kFailedPrecondition,                                                             \
    "an operator has voided this request, because it stopped the members: do not repeat it")      \
  X(kLeaseNotFound, 20, kNotFound, "requested lease not found")                                   \
  X(kLeaseExists, 21, kFailedPrecondition, "lease already exists")                                \
  X(kLeaseTtlTooLarge, 22, kOutOfRange, "too large lease TTL")                                    \
  X(kStaleLeader, 23, kFailedPrecondition, "the leader that proposed it was replaced")            \
  X(kTooManyLeases, 24, kResourceExhausted, "too many leases: revoke some, or raise max-leases")  \
  X(kSessionUnknown, 30, kFailedPrecondition, "session not found")                                \
  X(kSessionWrongUser, 31, kPermissionDenied, "the session belongs to another user")              \
  X(kSessionAcknowledged, 32, kFailedPrecondition, "the answer was acknowledged and is gone")     \
  X(kSessionFull, 33, kResourceExhausted, "too many unacknowledged answers in the session")       \
  X(kTooManySessions, 34, kResourceExhausted, "too many sessions")                                \
  X(kSessionAnswerDropped, 35, kFailedPrecondition, "carried out before; the answer is not kept") \
  X(kSessionShared, 36, kFailedPrecondition,                                                      \
    "another call has used this sequence number: open a new session")                             \
  X(kSessionExists, 37, kAborted, "a session with this id exists: open another one")              \
  X(kRootUserNotExist, 40, kFailedPrecondition, "root user does not exist")                       \
  X(kRootRoleNotExist, 41, kFailedPrecondition, "root user does not have root role")              \
  X(kUserEmpty, 42, kInvalidArgument, "user name is empty")                                       \
  X(kUserExists, 43, kFailedPrecondition, "user name already exists")                             \
  X(kUserNotFound, 44, kFailedPrecondition, "user name not found")                                \
  X(kRoleEmpty, 45, kInvalidArgument, "role name is empty")                                       \
  X(kRoleExists, 46, kFailedPrecondition, "role name already exists")                             \
  X(kRoleNotFound, 47, kFailedPrecondition, "role name not found")                                \
  X(kRoleNotGranted, 48, kFailedPrecondition, "role is not granted to the user")                  \
  X(kPermissionNotGranted, 49, kFailedPrecondition, "permission is not granted to the role")      \
  X(kPermissionNotGiven, 50, kInvalidArgument, "permission not given")                            \
  X(kPermissionDenied, 51, kPermissionDenied, "permission denied")                                \
  X(kAuthOldRevision, 52, kInvalidArgument, "revision of auth store is old")                      \
  X(kInvalidAuthManagement, 53, kInvalidArgument, "invalid auth management")                      \
  X(kJoinTokenChanged, 54, kAborted,                                                              \
    "the join token has just been used or revoked: repeat the command")                           \
  X(kNotANumber, 60, kFailedPrecondition, "the value is not a decimal 64-bit number")             \
  X(kOutOfBounds, 61, kOutOfRange, "the counter would be outside its bounds")                     \
  X(kOverflow, 62, kOutOfRange, "the counter would overflow 64 bits")                             \
  X(kBadTtl, 65, kInvalidArgument,                                                                \
    "invalid TTL: a put takes only one of lease, ignore_lease, ttl_ms and expires_at_ms, and "    \
    "ttl_ms must be between 1 and 9000000000000, and expires_at_ms between 1 and twice that")     \
  X(kKeyExists, 66, kAlreadyExists, "the key already exists")                                     \
  X(kStandby, 70, kFailedPrecondition,                                                            \
    "this cluster is a standby: write to its source, or promote it")                              \
  X(kNotStandby, 71, kFailedPrecondition, "this cluster is not a standby")                        \
  X(kStandbyIsLoading, 72, kFailedPrecondition, "the standby has no complete copy yet")           \
  X(kStandbyHasMoved, 73, kAborted, "the standby is at another revision than the update")         \
  X(kOtherSource, 74, kFailedPrecondition, "this cluster is a standby of another source")         \
  X(kUpdateDoesNotFit, 75, kDataLoss, "the source's changes contradict the standby's data")       \
  X(kFenced, 76, kFailedPrecondition,                                                             \
    "this cluster is fenced, because another one has taken over: use the new endpoints")          \
  X(kFenceLifted, 77, kFailedPrecondition, "the fence was lifted during the switchover")          \
  X(kReadOnly, 78, kFailedPrecondition,                                                           \
    "this cluster is read-only until an operator runs `keelctl settings reset read-only`; "       \
    "meanwhile only root can write, with --note recovery")                                        \
  X(kKeptPrefixOverlaps, 80, kFailedPrecondition,                                                 \
    "the prefix overlaps another one whose history is kept: change the limits of that one, or "   \
    "choose another prefix")                                                                      \
  X(kBadKeptPrefix, 81, kInvalidArgument,                                                         \
    "the history can be kept for at most 256 prefixes of 1 to 512 bytes: keep a common parent")   \
  X(kPrefixNotKept, 82, kNotFound, "the history of this prefix is not kept")                      \
  X(kNoSuchTable, 83, kNotFound, "no such table or queue")                                        \
  X(kBadTableRequest, 84, kInvalidArgument, "invalid request for a table")                        \
  X(kBadRow, 85, kInvalidArgument, "the value does not fit its table")                            \
  X(kNotUnique, 86, kAlreadyExists, "another row has the same value in a unique index")           \
  X(kRowNotFound, 87, kNotFound, "the row does not exist")                                        \
  X(kNotAsExpected, 88, kFailedPrecondition, "the row does not have the expected value")          \
  X(kNoIndex, 89, kFailedPrecondition, "no complete index fits the query")                        \
  X(kClaimLost, 90, kFailedPrecondition, "the claim of the task has ended")                       \
  X(kServerKey, 91, kInvalidArgument,                                                             \
    "only the server writes under __keel/tables/: leave these keys out, and use keelctl table")   \
  X(kBadSteps, 92, kInvalidArgument,                                                              \
    "invalid steps or query: see TxnRequest in api/keel/kv.proto")                                \
  X(kTooManySteps, 93, kInvalidArgument,                                                          \
    "too many operations in txn request: a transaction has at most 2,000 reads and writes")

enum class KvError : uint8_t {
#define KEEL_KV_ERROR_NAME(name, number, code, text) name = number,
  KEEL_KV_ERROR_LIST(KEEL_KV_ERROR_NAME)
#undef KEEL_KV_ERROR_NAME
};

[[nodiscard]] std::string_view KvErrorText(KvError error);

}  // namespace keel::kv
