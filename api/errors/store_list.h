// The errors with which the store may refuse a command or a read. api/errors/list.h explains the
// columns, and has all other errors.
//
// The log and the replicated state alone decide about these refusals, so that every member refuses
// the same commands. Sessions store the numbers with their outcomes, so the numbers never change.
#pragma once

// X(name, number, code, kind, handling, message after "etcdserver: ")
#define KEEL_STORE_ERROR_LIST(X)                                                                   \
  X(kNone, 0, kOk, kNone, kFinal, "no error")                                                      \
  X(kEmptyKey, 1, kInvalidArgument, kInvalidArgument, kFinal, "key is not provided")               \
  X(kKeyNotFound, 2, kInvalidArgument, kInvalidArgument, kFinal, "key not found")                  \
  X(kValueProvided, 3, kInvalidArgument, kInvalidArgument, kFinal, "value is provided")            \
  X(kLeaseProvided, 4, kInvalidArgument, kInvalidArgument, kFinal, "lease is provided")            \
  X(kTooManyOps, 5, kInvalidArgument, kInvalidArgument, kFinal,                                    \
    "too many operations in txn request")                                                          \
  X(kDuplicateKey, 6, kInvalidArgument, kInvalidArgument, kFinal,                                  \
    "duplicate key given in txn request")                                                          \
  X(kInvalidSortOption, 7, kInvalidArgument, kInvalidArgument, kFinal, "invalid sort option")      \
  X(kCompacted, 8, kOutOfRange, kCompacted, kFinal, "mvcc: required revision has been compacted")  \
  X(kFutureRevision, 9, kOutOfRange, kInvalidArgument, kFinal,                                     \
    "mvcc: required revision is a future revision")                                                \
  X(kNoSpace, 10, kResourceExhausted, kNoSpace, kFinal, "mvcc: database space exceeded")           \
  X(kCorrupt, 11, kDataLoss, kUnavailable, kFinal, "corrupt cluster")                              \
  X(kAnswerTooLarge, 12, kResourceExhausted, kInvalidArgument, kFinal,                             \
    "the answer is too large: ask with a limit (it may take a sixteenth of --memory-limit)")       \
  X(kBadCommand, 13, kInvalidArgument, kInvalidArgument, kFinal, "malformed request")              \
  X(kOverBudget, 14, kResourceExhausted, kInvalidArgument, kFinal,                                 \
    "the request reads too much to be a write: use smaller ranges or no prev_kv, or raise "        \
    "--max-txn-read-bytes if all members have the memory")                                         \
  X(kVoided, 15, kFailedPrecondition, kOther, kFinal,                                              \
    "an operator has voided this request, because it stopped the members: do not repeat it")       \
  X(kLeaseNotFound, 20, kNotFound, kLeaseNotFound, kFinal, "requested lease not found")            \
  X(kLeaseExists, 21, kFailedPrecondition, kAlreadyExists, kFinal, "lease already exists")         \
  X(kLeaseTtlTooLarge, 22, kOutOfRange, kInvalidArgument, kFinal, "too large lease TTL")           \
  X(kStaleLeader, 23, kFailedPrecondition, kOther, kFinal,                                         \
    "the leader that proposed it was replaced")                                                    \
  X(kTooManyLeases, 24, kResourceExhausted, kNoSpace, kFinal,                                      \
    "too many leases: revoke some, or raise max-leases")                                           \
  X(kSessionUnknown, 30, kFailedPrecondition, kUnavailable, kInNewSession, "session not found")    \
  X(kSessionWrongUser, 31, kPermissionDenied, kDenied, kFinal,                                     \
    "the session belongs to another user")                                                         \
  X(kSessionAcknowledged, 32, kFailedPrecondition, kUnavailable, kInNewSession,                    \
    "the answer was acknowledged and is gone")                                                     \
  X(kSessionFull, 33, kResourceExhausted, kUnavailable, kAfterEarlierWrites,                       \
    "too many unacknowledged answers in the session")                                              \
  X(kTooManySessions, 34, kResourceExhausted, kUnavailable, kFinal, "too many sessions")           \
  X(kSessionAnswerDropped, 35, kFailedPrecondition, kOther, kReplyLost,                            \
    "carried out before; the answer is not kept")                                                  \
  X(kSessionShared, 36, kFailedPrecondition, kUnavailable, kInNewSession,                          \
    "another call has used this sequence number: open a new session")                              \
  X(kSessionExists, 37, kAborted, kUnavailable, kFinal,                                            \
    "a session with this id exists: open another one")                                             \
  X(kRootUserNotExist, 40, kFailedPrecondition, kInvalidArgument, kFinal,                          \
    "root user does not exist")                                                                    \
  X(kRootRoleNotExist, 41, kFailedPrecondition, kInvalidArgument, kFinal,                          \
    "root user does not have root role")                                                           \
  X(kUserEmpty, 42, kInvalidArgument, kDenied, kAfterLogin, "user name is empty")                  \
  X(kUserExists, 43, kFailedPrecondition, kAlreadyExists, kFinal, "user name already exists")      \
  X(kUserNotFound, 44, kFailedPrecondition, kNotFound, kFinal, "user name not found")              \
  X(kRoleEmpty, 45, kInvalidArgument, kInvalidArgument, kFinal, "role name is empty")              \
  X(kRoleExists, 46, kFailedPrecondition, kAlreadyExists, kFinal, "role name already exists")      \
  X(kRoleNotFound, 47, kFailedPrecondition, kNotFound, kFinal, "role name not found")              \
  X(kRoleNotGranted, 48, kFailedPrecondition, kNotFound, kFinal,                                   \
    "role is not granted to the user")                                                             \
  X(kPermissionNotGranted, 49, kFailedPrecondition, kNotFound, kFinal,                             \
    "permission is not granted to the role")                                                       \
  X(kPermissionNotGiven, 50, kInvalidArgument, kInvalidArgument, kFinal, "permission not given")   \
  X(kPermissionDenied, 51, kPermissionDenied, kDenied, kFinal, "permission denied")                \
  X(kAuthOldRevision, 52, kInvalidArgument, kDenied, kAfterLogin, "revision of auth store is old") \
  X(kInvalidAuthManagement, 53, kInvalidArgument, kInvalidArgument, kFinal,                        \
    "invalid auth management")                                                                     \
  X(kJoinTokenChanged, 54, kAborted, kConflict, kFinal,                                            \
    "the join token has just been used or revoked: repeat the command")                            \
  X(kNotANumber, 60, kFailedPrecondition, kInvalidArgument, kFinal,                                \
    "the value is not a decimal 64-bit number")                                                    \
  X(kOutOfBounds, 61, kOutOfRange, kOutOfRange, kFinal, "the counter would be outside its bounds") \
  X(kOverflow, 62, kOutOfRange, kOutOfRange, kFinal, "the counter would overflow 64 bits")         \
  X(kBadTtl, 65, kInvalidArgument, kInvalidArgument, kFinal,                                       \
    "invalid TTL: a put takes only one of lease, ignore_lease, ttl_ms and expires_at_ms, and "     \
    "ttl_ms must be between 1 and 9000000000000, and expires_at_ms between 1 and twice that")      \
  X(kKeyExists, 66, kAlreadyExists, kAlreadyExists, kFinal, "the key already exists")              \
  X(kStandby, 70, kFailedPrecondition, kReadOnly, kFinal,                                          \
    "this cluster is a standby: write to its source, or promote it")                               \
  X(kNotStandby, 71, kFailedPrecondition, kOther, kFinal, "this cluster is not a standby")         \
  X(kStandbyIsLoading, 72, kFailedPrecondition, kUnavailable, kFinal,                              \
    "the standby has no complete copy yet")                                                        \
  X(kStandbyHasMoved, 73, kAborted, kConflict, kFinal,                                             \
    "the standby is at another revision than the update")                                          \
  X(kOtherSource, 74, kFailedPrecondition, kOther, kFinal,                                         \
    "this cluster is a standby of another source")                                                 \
  X(kUpdateDoesNotFit, 75, kDataLoss, kOther, kFinal,                                              \
    "the source's changes contradict the standby's data")                                          \
  X(kFenced, 76, kFailedPrecondition, kFenced, kAtOtherCluster,                                    \
    "this cluster is fenced, because another one has taken over: use the new endpoints")           \
  X(kFenceLifted, 77, kFailedPrecondition, kOther, kFinal,                                         \
    "the fence was lifted during the switchover")                                                  \
  X(kReadOnly, 78, kFailedPrecondition, kReadOnly, kFinal,                                         \
    "this cluster is read-only until an operator runs `keelctl settings reset read-only`; "        \
    "meanwhile only root can write, with --note recovery")                                         \
  X(kKeptPrefixOverlaps, 80, kFailedPrecondition, kInvalidArgument, kFinal,                        \
    "the prefix overlaps another one whose history is kept: change the limits of that one, or "    \
    "choose another prefix")                                                                       \
  X(kBadKeptPrefix, 81, kInvalidArgument, kInvalidArgument, kFinal,                                \
    "the history can be kept for at most 256 prefixes of 1 to 512 bytes: keep a common parent")    \
  X(kPrefixNotKept, 82, kNotFound, kNotFound, kFinal, "the history of this prefix is not kept")    \
  X(kNoSuchTable, 83, kNotFound, kNotFound, kFinal, "no such table or queue")                      \
  X(kBadTableRequest, 84, kInvalidArgument, kInvalidArgument, kFinal,                              \
    "invalid request for a table")                                                                 \
  X(kBadRow, 85, kInvalidArgument, kInvalidArgument, kFinal, "the value does not fit its table")   \
  X(kNotUnique, 86, kAlreadyExists, kAlreadyExists, kFinal,                                        \
    "another row has the same value in a unique index")                                            \
  X(kRowNotFound, 87, kNotFound, kNotFound, kFinal, "the row does not exist")                      \
  X(kNotAsExpected, 88, kFailedPrecondition, kNotAsExpected, kFinal,                               \
    "the row does not have the expected value")                                                    \
  X(kNoIndex, 89, kFailedPrecondition, kInvalidArgument, kFinal,                                   \
    "no complete index fits the query")                                                            \
  X(kClaimLost, 90, kFailedPrecondition, kClaimLost, kFinal, "the claim of the task has ended")    \
  X(kServerKey, 91, kInvalidArgument, kInvalidArgument, kFinal,                                    \
    "only the server writes under __keel/tables/: leave these keys out, and use keelctl table")    \
  X(kBadSteps, 92, kInvalidArgument, kInvalidArgument, kFinal,                                     \
    "invalid steps or query: see TxnRequest in api/keel/kv.proto")                                 \
  X(kTooManySteps, 93, kInvalidArgument, kInvalidArgument, kFinal,                                 \
    "too many operations in txn request: a transaction has at most 2,000 reads and writes")
