// The bugs that the mutant build can switch on. Each name ends in a number of its own, under which
// docs/design/pitfalls.md lists the bugs of other systems. The tests must always find the canary.
#pragma once

#include <cstdint>

// Each line is X(name, effect of the bug).
#define KEEL_MUTANT_LIST(X)                                                                      \
  X(kCanary, "a leader commits every entry on its own disk")                                     \
  X(kTermAndVoteApart1, "the write of a new term leaves out the vote")                           \
  X(kVoteErasedOnStepDown2, "stepping down forgets the vote of the term")                        \
  X(kAckBeforeFsync3, "a leader counts and applies entries that its disk has not confirmed")     \
  X(kEmptyAppendAcks4, "an empty append is acknowledged before the log is durable")              \
  X(kStaleLastWritten5, "a late completion confirms entries that were truncated")                \
  X(kCommitBeyondVerified6, "a follower commits entries that no append has verified")            \
  X(kCommitsOldTerm7, "an older term's entry is committed by counting replicas")                 \
  X(kSuccessThenTruncated8, "success is claimed for a tail that the append did not cover")       \
  X(kTailNotTruncated9, "the storage keeps the conflicting tail behind the overwritten entries") \
  X(kDelayedAppendTruncates10, "an append that matches cuts off what follows it")                \
  X(kGapNearSizeLimit11, "a message skips an entry that does not fit and continues behind it")   \
  X(kSingleServerUnsafe12, "single-server changes without a commit in the leader's term")        \
  X(kConfigAtApply13, "votes are counted by the applied config, replicas by the appended one")   \
  X(kIgnoresUncommittedConfig14, "a new leader ignores a config that it has not committed")      \
  X(kNoAutoLeave15, "no leader ever leaves a joint config")                                      \
  X(kLeaderOutsideCounts16, "a leader outside the config counts itself in place of a voter")     \
  X(kJointNoSelfVote17, "a candidate in a joint config does not vote for itself")                \
  X(kRecoveredJoint18, "a joint config of an earlier term is never finished")                    \
  X(kStepsDownInJoint19, "a removed leader steps down before the joint config is left")          \
  X(kRemovedLeaderWedges20, "a leader that removes itself stops leading at append")              \
  X(kRemovedDisrupts21, "voters react to a removed member's campaigns")                          \
  X(kIdReused22, "a removed id may join again")                                                  \
  X(kDirectSwitch23, "several voters change at once without a joint config")                     \
  X(kPromotesLaggard24, "a learner is promoted before it has caught up")                         \
  X(kPreVoteDeadlock25, "a pre-vote from a lower term gets no reply")                            \
  X(kOldPreVotes26, "pre-votes of an earlier campaign count in this one")                        \
  X(kNoCheckQuorum27, "a leader that hears from no majority stays leader")                       \
  X(kStalledDiskLeads28, "a leader whose disk stalls stays leader")                              \
  X(kReadBeforeNoop29, "reads are served before the term's first commit")                        \
  X(kReadIdReused30, "a read accepts a reply to a request of an earlier boot")                   \
  X(kReadWithoutIndex31, "a confirmed leader reads its local state, however far it lags")        \
  X(kTwoQuickSnapshots35, "a second snapshot is acknowledged while the first is installed")      \
  X(kKeepsConflict36, "an entry that conflicts with the snapshot's last one is kept")            \
  X(kOldSnapshot37, "an older snapshot replaces a newer log")                                    \
  X(kGapAfterSnapshot38, "a state older than the log continues despite the missing entries")     \
  X(kFloodsASlowPeer49, "the bytes in flight to one peer have no bound")                         \
  X(kTooLargeTaken50, "a command that is too large for an entry is accepted")                    \
  X(kVoteRequestEarly53, "vote requests leave before the candidate's own vote is durable")       \
  X(kWipedMemberRejoins54, "a wiped member comes back under its old id")                         \
  X(kHeartbeatResends59, "each heartbeat reply makes the leader resend the entries")             \
  X(kLeadsWithoutProgress61, "a leader whose entries reach no majority stays leader")            \
  X(kEchoesOldRound70, "the reply to a heartbeat of an old term repeats its round number")       \
  X(kDegradedDiskLeads73, "a leader compares its disk only with its own earlier writes")         \
  X(kDamagedMemberVotes, "a member that has lost entries still votes")                           \
  X(kRepairEndsEarly, "a damaged member counts as repaired as soon as it hears a leader")        \
  X(kRebuildGoesBack, "a damaged state is replaced by a snapshot that is older")                 \
  X(kReadJoinsOthersRound, "a read joins a round that has begun for another member's read")      \
  X(kNewVotersConfirmRead, "in a joint config, the new voters alone confirm a read")             \
  X(kSkipsAcknowledgement68, "no empty append is acknowledged, even if the leader waits for it")

// The bugs of the replicated state, in kv/.
#define KEEL_KV_MUTANT_LIST(X)                                                                   \
  X(kRotatesUnsynced46, "a new LevelDB log is made before the previous one is durable")          \
  X(kCurrentUnsynced46, "CURRENT is renamed without a sync of its directory")                    \
  X(kTornTailKept46, "a torn tail is left for LevelDB to read")                                  \
  X(kAppliedApart40, "the applied index is written after the data, not in the same batch")       \
  X(kRetryTwice47, "a command of a session is applied as often as it is sent")                   \
  X(kRepliesToClone, "a call gets the stored reply of another call with the same sequence")      \
  X(kRefusesOldestWrite, "a full session also refuses the write whose end would free it")        \
  X(kWatchGap48, "a watcher that catches up starts at the oldest event in memory")               \
  X(kWatchTwice48, "the switch from disk to memory repeats the last revision")                   \
  X(kWatchHalfRevision48, "a read from the disk stops in the middle of a revision")              \
  X(kDeadRangeHidesOldKey, "a reader of an earlier revision jumps over a key deleted since")     \
  X(kKeepsHalfADelete, "a start does not undo the first steps of a huge delete")                 \
  X(kDeadRangeHidesNewKey, "a range counts as deleted although a key was created meanwhile")     \
  X(kStaleRevoke34, "a revoke by a leader of another term is applied")                           \
  X(kLateClearing57, "a renewal is acknowledged before the checkpoint is cleared")               \
  X(kRenewsWhileRevoking57, "a keepalive is acknowledged while the lease's revoke is in flight") \
  X(kSnapshotUnsynced39, "an installed snapshot is reported before it is durable")               \
  X(kOlderSnapshot37, "a snapshot older than the store is installed")                            \
  X(kRestoreRevision51, "a restore goes back to the backup's revision")                          \
  X(kNestedUnchecked63, "the keys of a nested transaction need no permission")                   \
  X(kOldCredentials63, "a changed password leaves earlier logins valid")                         \
  X(kBatchOvertakes, "a small batch reaches LevelDB before an earlier one that waits")           \
  X(kSyncSkipsWaiting, "a sync counts batches as durable that still wait in memory")             \
  X(kPointerBeforeValue, "a pointer reaches the disk before its value is synced")                \
  X(kLinkUnsynced, "a pointer reaches the disk before the name of its file")                     \
  X(kCollectsOpenFile, "a value file is collected while it still gets values")                   \
  X(kDeletesBeforeSync, "a value file is deleted before the moved pointers are durable")         \
  X(kDeletesFileInUse, "a value file is deleted while a read or a snapshot uses it")             \
  X(kMoveUndoesCompaction, "moving a value brings back a version that a compaction has removed") \
  X(kCountMissesChange, "a start does not add the newest changes to the saved key map")          \
  X(kCachesOldVersion, "a reader of an old view puts its version into the cache")                \
  X(kOldEntryStays, "a put leaves the index entry of the row's old value")                       \
  X(kEntryOutlivesRow, "a deleted row keeps its index entries")                                  \
  X(kNewIndexMissesWrites, "writes ignore an index while it is built")                           \
  X(kUniqueIgnoresOwnRows, "two rows of one transaction get the same value in a unique index")   \
  X(kDigestIgnoresChanges, "the digest of a query does not change with its rows")                \
  X(kLostClaimFinishes, "a worker settles a task that another one has claimed since")            \
  X(kAddRepeated132, "a session does not keep the outcome of a transaction, so it adds again")   \
  X(kKeyExpiresEarly133, "an expiry also deletes the keys that are due within two seconds")      \
  X(kLeaseEndsEarly, "a lease is revoked after two thirds of its time to live")

// The bugs of the whole node, in server/node. Mutants without a number break a guarantee of Keel.
#define KEEL_NODE_MUTANT_LIST(X)                                                                   \
  X(kSendsBeforeSync3, "messages that confirm durability are sent before the disk has synced")     \
  X(kRepliedBeforeCommit8, "a write is acknowledged once it is in the leader's log")               \
  X(kReadsAtOnce31, "a read is served before the state has reached its index")                     \
  X(kWallClockTimers33, "timers follow the wall clock")                                            \
  X(kForwardedAgain58, "a forwarded proposal is forwarded again after a leader change")            \
  X(kForwardAcceptedTwice58, "a forwarded proposal that the network duplicates is accepted twice") \
  X(kRetriesFailedSync60, "a sync that failed because the disk was full is retried")               \
  X(kRenewalWaitsForApply72, "a lease expires while its renewal waits for the apply role")         \
  X(kRefusedRevokeForgotten74, "a revocation that the store has refused counts as a success")      \
  X(kSkipsNewerEntries87, "a member goes on after an entry of a version that it does not support") \
  X(kNewCommandTooEarly88, "the leader appends a command of a later cluster version")              \
  X(kServesOldState89, "after a crash, a member serves the state that its disk happens to have")   \
  X(kOwnClockAfterPause, "a leader that has not heard the other clocks lately uses its own")       \
  X(kLeaderClockAlone, "the leader stamps entries with its own wall clock alone")                  \
  X(kRecyclesValues, "a segment is recycled while values live in it")                              \
  X(kOutcomeLost, "the outcome of a refused forwarded proposal is lost")                           \
  X(kMembersForgotten, "the log is compacted before its members are saved elsewhere")

// The bugs of the connections between members, in server/peer and net/.
#define KEEL_LINK_MUTANT_LIST(X)                                                                  \
  X(kOwnBytesProveLife77, "bytes that the local socket takes count as a sign of the peer's life") \
  X(kForgetsAddresses79, "the last good addresses of a name are not used when DNS fails")         \
  X(kOneLookupAtATime80, "no name is looked up while another one has no answer")                  \
  X(kFirstAddressOnly81, "only the first address of a name is tried")                             \
  X(kRefusalMeansDeath82, "a peer whose port refuses counts as dead although it still sends")

// The bugs of the log and the vote on disk, in wal/.
#define KEEL_WAL_MUTANT_LIST(X)                                                                    \
  X(kWalAckBeforeSync3, "a batch is acknowledged before it is synced")                             \
  X(kWalTailKept9, "the conflicting tail stays behind the entry that replaces it")                 \
  X(kWalOldReset37, "a reset to an older snapshot drops the newer log")                            \
  X(kWalGapIgnored38, "a gap between the state and the log is not noticed")                        \
  X(kWalGoesOnAfterFailedSync42, "a failed sync is retried, and the log stays in use")             \
  X(kWalNoDirectorySync43, "the names of segments are not synced")                                 \
  X(kVoteNoDirectorySync43, "the name of the vote file is not synced")                             \
  X(kWalDamageTakenForTail44, "damage below a synced offset is cut off like a torn tail")          \
  X(kWalFullDiskMovesOn45, "a write that the full disk refused still advances the end of the log") \
  X(kWalStaleRecords55, "old records in a recycled segment are read as new ones")                  \
  X(kWalSequenceReused55, "a sequence number that a lost rename had used is reused")               \
  X(kVoteOneSlot56, "each vote goes into one slot only, in turn")                                  \
  X(kVoteOneSync56, "all slots of the vote are made durable by one sync")                          \
  X(kVoteSamePair56, "each vote overwrites the pair of slots that has the last one")               \
  X(kVoteUnsynced, "a vote is granted without a sync")

// The bugs of the continuous archive, in server/backup. They break
// guarantees of Keel.
#define KEEL_ARCHIVE_MUTANT_LIST(X)                                                               \
  X(kArchiveBytesUnsynced, "an archived file gets its name before its bytes are synced")          \
  X(kArchiveNameUnsynced, "an archived file counts before its name is synced")                    \
  X(kArchiveParentUnsynced, "a leader that finds the archive's directory does not sync its name") \
  X(kArchiveMarkedEarly, "the log is compacted up to the committed, not the archived index")      \
  X(kArchiveGapNotRecorded, "a gap is not recorded until a base follows it")                      \
  X(kArchiveGapSkipped, "entries missing from the log are skipped, and the archive continues")    \
  X(kArchiveReplayedTwice, "entries that a segment and its pieces hold are replayed twice")       \
  X(kArchiveBaseAhead, "a base is named after a later moment than its state")                     \
  X(kArchivePrunesNeeded, "retention deletes the segment that follows the oldest base")           \
  X(kArchivePrunesUnmerged, "pieces are deleted before their whole segment is stored")            \
  X(kArchiveTipAhead, "a manifest vouches for moments whose writes are not stored")               \
  X(kArchiveForkIgnored, "a manifest replaces its parent, even if that has gone on")              \
  X(kArchiveTrustsListing, "an object counts as lost because a listing lacks it")                 \
  X(kArchiveRetryDiffers, "an upload is repeated with other bytes under the same name")           \
  X(kArchiveManifestEarly, "a manifest is written before its record is committed")                \
  X(kArchiveHidesExposure, "the archive's backlog is reported only after a failure")

namespace keel::mutants {

enum class Mutant : uint8_t {
  kNone,
#define KEEL_MUTANT_NAME(name, text) name,
  KEEL_MUTANT_LIST(KEEL_MUTANT_NAME) KEEL_KV_MUTANT_LIST(KEEL_MUTANT_NAME)
      KEEL_NODE_MUTANT_LIST(KEEL_MUTANT_NAME) KEEL_WAL_MUTANT_LIST(KEEL_MUTANT_NAME)
          KEEL_ARCHIVE_MUTANT_LIST(KEEL_MUTANT_NAME) KEEL_LINK_MUTANT_LIST(KEEL_MUTANT_NAME)
#undef KEEL_MUTANT_NAME
};

}  // namespace keel::mutants
