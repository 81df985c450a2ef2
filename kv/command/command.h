// The commands of the log, as values and as bytes. traits.h declares their keys, access and cost.
//
// The encoding of a command is the payload of its log entry: its version as one byte, and then the
// fields in the order in which command.cc visits them, as varints and length-prefixed strings
// (base/coding.h). Equal commands have equal bytes. The decoder accepts only bytes that the encoder
// could have produced, limits the nesting, and checks every length. All types are plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "kv/command/table_ops.h"
#include "kv/command/types.h"

namespace keel::kv {

// ---- the key space ----
struct PutOp {
  std::string key;
  std::string value;
  LeaseId lease;
  bool prev_kv = false;
  bool ignore_value = false;
  bool ignore_lease = false;  // it also keeps the deadline
  // The deadline is this long after the time in the command's entry, or at this time; 0: not set.
  uint64_t ttl_ms = 0;
  uint64_t expires_at_ms = 0;
  bool create_only = false;  // the command fails if the key exists
  // The offset of the value in the encoded command. DecodeCommand sets it; 0: unknown.
  size_t value_offset = 0;

  [[nodiscard]] bool sets_deadline() const { return ttl_ms != 0 || expires_at_ms != 0; }
  friend bool operator==(const PutOp& a, const PutOp& b) {
    return a.key == b.key && a.value == b.value && a.lease == b.lease && a.prev_kv == b.prev_kv &&
           a.ignore_value == b.ignore_value && a.ignore_lease == b.ignore_lease &&
           a.ttl_ms == b.ttl_ms && a.expires_at_ms == b.expires_at_ms &&
           a.create_only == b.create_only;
  }
};

// Changes a counter (counter.h). It exists only within a transaction.
struct AddOp {
  std::string key;
  int64_t delta = 0;
  // The bounds of the new value, both included.
  int64_t min = INT64_MIN;
  int64_t max = INT64_MAX;

  friend bool operator==(const AddOp&, const AddOp&) = default;
};

struct DeleteRangeOp {
  KeyRange keys;
  bool prev_kv = false;

  friend bool operator==(const DeleteRangeOp&, const DeleteRangeOp&) = default;
};

enum class CompareResult : uint8_t { kEqual = 0, kGreater = 1, kLess = 2, kNotEqual = 3 };
enum class CompareTarget : uint8_t {
  kVersion = 0,
  kCreate = 1,
  kMod = 2,
  kValue = 3,
  kLease = 4,
  kNumber = 5,  // the value of a counter
  kCount = 6,   // the number of keys in the range
};

struct Compare {
  KeyRange keys;
  CompareResult result = CompareResult::kEqual;
  CompareTarget target = CompareTarget::kVersion;
  uint64_t number = 0;  // used by every target except the value; signed for kLease and kNumber
  std::string value;

  friend bool operator==(const Compare&, const Compare&) = default;
};

struct TxnOp;
// Contains exactly one transaction. It is a vector because a struct cannot contain itself.
struct NestedTxn {
  std::vector<TxnOp> txn;
};
// std::monostate stands for a request that the client left empty.
using RequestOp = std::variant<std::monostate, RangeRequest, PutOp, DeleteRangeOp, NestedTxn, AddOp,
                               InsertOp, UpdateOp, QueryOp, ClaimOp, SettleOp>;

// api/keel/kv.proto describes them. A preview is no command.
enum class TxnMode : uint8_t { kBranches, kSteps, kPreview };
inline constexpr size_t kTxnStepsMax = 2'000;

struct TxnOp {
  std::vector<Compare> compares;
  std::vector<RequestOp> success;
  std::vector<RequestOp> failure;
  TxnMode mode = TxnMode::kBranches;
};
[[nodiscard]] bool operator==(const TxnOp& a, const TxnOp& b);
[[nodiscard]] inline bool operator==(const NestedTxn& a, const NestedTxn& b) {
  return a.txn == b.txn;
}

struct CompactOp {
  Revision revision;

  friend bool operator==(const CompactOp&, const CompactOp&) = default;
};

// Uses up a revision without a change, unless the store is a standby. A compaction at that revision
// keeps nothing of the deleted keys.
struct NewRevisionOp {
  friend bool operator==(const NewRevisionOp&, const NewRevisionOp&) = default;
};

// Compacts the history up to the revision, unless that is done already, and empties the replies
// that sessions keep from before it (docs/design/purge.md). Without a revision it changes nothing.
struct PurgeOp {
  Revision revision;

  friend bool operator==(const PurgeOp&, const PurgeOp&) = default;
};

// Keeps the changes under a prefix beyond compactions (kv/index/kept_history.h). Without either
// limit, it ends that.
struct KeepHistoryOp {
  std::string prefix;
  uint64_t for_ms = 0;
  uint64_t versions = 0;

  friend bool operator==(const KeepHistoryOp&, const KeepHistoryOp&) = default;
};

// Deletes keys whose deadline has passed at the time in the entry (kv/store/deadlines.h). Its
// answer is a DeleteRangeResult.
struct ExpireKeysOp {
  friend bool operator==(const ExpireKeysOp&, const ExpireKeysOp&) = default;
};

// ---- leases ----
inline constexpr uint64_t kLeaseTtlMax = 9'000'000'000;

struct LeaseGrantOp {
  LeaseId id;  // chosen by the server that proposes the grant
  uint64_t ttl_s = 0;

  friend bool operator==(const LeaseGrantOp&, const LeaseGrantOp&) = default;
};

// A client's revoke has no `leader_term`. A leader that revokes expired leases sets its term, and
// the revoke has no effect if its entry has another term (etcd 15247).
struct LeaseRevokeOp {
  std::vector<LeaseId> ids;
  Term leader_term;

  friend bool operator==(const LeaseRevokeOp&, const LeaseRevokeOp&) = default;
};

struct LeaseCheckpointOp {
  struct Remainder {
    LeaseId id;
    uint64_t remaining_s = 0;  // 0: restores the whole TTL

    friend bool operator==(const Remainder&, const Remainder&) = default;
  };
  std::vector<Remainder> remainders;

  friend bool operator==(const LeaseCheckpointOp&, const LeaseCheckpointOp&) = default;
};

// ---- sessions ----
struct SessionOpenOp {
  SessionId id;  // chosen at random by the proposing server; refused if it exists
  friend bool operator==(const SessionOpenOp&, const SessionOpenOp&) = default;
};
struct SessionCloseOp {
  SessionId id;
  friend bool operator==(const SessionCloseOp&, const SessionCloseOp&) = default;
};

// ---- alarms ----
enum class AlarmKind : uint8_t { kNoSpace = 1, kCorrupt = 2 };
struct AlarmOp {
  bool raise = false;
  AlarmKind kind = AlarmKind::kNoSpace;
  NodeId member;  // the member that the alarm concerns; may be none
  friend bool operator==(const AlarmOp&, const AlarmOp&) = default;
};

// ---- the archive ----
enum class ArchiveSlot : uint8_t { kCatalogue = 0, kRehearsals = 1 };
// Replaces a record of the archive (kv/index/archive_records.h), but only if its serial number is
// the next one. So it may be proposed again, and of two rival records only one counts.
struct ArchiveRecord {
  ArchiveSlot slot = ArchiveSlot::kCatalogue;
  uint64_t serial = 0;
  Index through;     // members keep the later entries in their logs for the archive
  std::string body;  // empty in a command: the body stays as it is
  std::string tail;
  friend bool operator==(const ArchiveRecord&, const ArchiveRecord&) = default;
};

// ---- the settings of the cluster: see kv/index/settings.h ----
enum class Setting : uint8_t {
  kArchive = 0,
  kArchiveInterval = 1,
  kArchiveBaseInterval = 2,
  kArchiveRetention = 3,
  kArchiveDailyBases = 4,
  kArchiveRehearsalInterval = 5,
  kCompactionRetention = 6,
  kQuotaBytes = 7,
  kMaxRequestBytes = 8,
  kMaxKeyBytes = 9,
  kMaxTxnOps = 10,
  kMaxTxnReadBytes = 11,
  kArchiveBaseLogBytes = 12,
  kReadOnly = 13,
  // Only members set the next two.
  kArchiveEncrypted = 14,  // not empty: a member without a key must not write the archive
  kArchiveProbe = 15,      // see server/backup/rehearsal/archive_probe.h
  kMaxKeptHistoryBytes = 16,
  kMaxSessionBytes = 17,
  kMaxLeases = 18,
  kEncryptionAtRest = 19,
  kLast = kEncryptionAtRest,
};
// kSetFirst has no effect on a setting that has a value.
enum class SettingAction : uint8_t { kSet = 0, kSetFirst = 1, kErase = 2 };
struct SettingChange {
  Setting id = Setting::kArchive;
  SettingAction action = SettingAction::kSet;
  std::string text;
  friend bool operator==(const SettingChange&, const SettingChange&) = default;
};
struct SettingsOp {
  std::vector<SettingChange> changes;
  friend bool operator==(const SettingsOp&, const SettingsOp&) = default;
};

// ---- auth ----
enum class PermissionKind : uint8_t { kRead = 0, kWrite = 1, kReadWrite = 2 };
struct Permission {
  PermissionKind kind = PermissionKind::kRead;
  KeyRange keys;
  friend bool operator==(const Permission&, const Permission&) = default;
};

enum class AuthAction : uint8_t {
  kEnable = 0,
  kDisable = 1,
  kUserAdd = 2,
  kUserDelete = 3,
  kUserSetPassword = 4,
  kUserGrantRole = 5,
  kUserRevokeRole = 6,
  kRoleAdd = 7,
  kRoleDelete = 8,
  kRoleGrantPermission = 9,
  kRoleRevokePermission = 10,
  kAddTokenKey = 11,
  kRevokeTokens = 12,
};
struct AuthOp {
  AuthAction action = AuthAction::kEnable;
  std::string user;
  std::string role;
  // In libxcrypt's format; empty if the user may log in only by certificate. Backups contain it.
  std::string password_hash;
  Permission permission;
  std::string token_key;  // a public key
  friend bool operator==(const AuthOp&, const AuthOp&) = default;
};

// Changes the SetupRecords (kv/auth/auth_state.h); an empty field changes nothing.
struct SetupOp {
  // The command is refused unless this token is stored, so of two rival changes only one counts.
  std::string removed_join_token;
  std::string added_join_token;
  std::string sealed_ca;
  friend bool operator==(const SetupOp&, const SetupOp&) = default;
};

// ---- a standby: see standby.h ----
struct CopiedLease {
  LeaseId id;
  uint64_t ttl_s = 0;
  uint64_t remaining_s = 0;  // 0: the whole TTL
};

struct CopiedAuth {
  Revision revision;
  std::vector<AuthOp> ops;  // they create the users and roles from nothing
};

// Brings a standby from one revision of its source to a later one, or to the same.
struct SourceUpdate {
  uint64_t source_id = 0;  // the id of the source cluster
  Revision after;          // the standby must be at this revision
  Revision through;        // its revision afterwards
  // Whole revisions in ascending order. Version 0 stands for a deletion.
  std::vector<KeyValue> changes;
  std::vector<CopiedLease> leases;
  bool has_all_leases = false;  // the standby drops other leases, once they have no keys
  CopiedAuth auth;              // ignored if its revision is none or old
  // True while the first copy is incomplete. It lacks the history up to `compacted`.
  bool is_loading = false;
  Revision compacted;
  Revision source_revision;  // the newest revision of the source that the sender knows
  // The update completes all writes that the source acknowledged before this time; 0: unknown.
  uint64_t complete_at_ms = 0;
  bool is_from_etcd = false;  // such a source changes rows without their indexes
};

// A part of an encoded SourceUpdate, which may be larger than a log entry. The last part applies
// it.
struct CopyOp {
  uint64_t part = 0;
  uint64_t parts = 1;
  uint64_t checksum = 0;  // of all parts
  std::string bytes;
  friend bool operator==(const CopyOp&, const CopyOp&) = default;
};

struct PromoteOp {
  uint64_t bump_revision = 0;  // unless it is 0, the history is marked as compacted too
  bool holds_leases = false;   // see switchover.h
  uint64_t skipped_ids = 0;    // see kv/table/skip_ids.h
  friend bool operator==(const PromoteOp&, const PromoteOp&) = default;
};

// ---- a switchover to another cluster: see switchover.h ----
enum class Fence : uint8_t { kNone = 0, kWrites = 1, kReadsAndWrites = 2 };
struct FenceOp {
  Fence fence = Fence::kNone;    // kNone lifts the fence, and rejects its target
  uint64_t target_id = 0;        // the id of the cluster that takes over
  std::string target_urls = {};  // separated by commas; only keelctl reads them
  friend bool operator==(const FenceOp&, const FenceOp&) = default;
};

struct ReleaseLeasesOp {
  friend bool operator==(const ReleaseLeasesOp&, const ReleaseLeasesOp&) = default;
};

// Stands for a command that an operator has voided (server/node/apply/voided_entries.h). Nobody
// proposes it. It changes nothing, and its outcome is KvError::kVoided.
struct VoidOp {
  friend bool operator==(const VoidOp&, const VoidOp&) = default;
};

// ---- the complete command ----
using Operation =
    std::variant<PutOp, DeleteRangeOp, TxnOp, CompactOp, LeaseGrantOp, LeaseRevokeOp,
                 LeaseCheckpointOp, SessionOpenOp, SessionCloseOp, AlarmOp, AuthOp, ArchiveRecord,
                 CopyOp, PromoteOp, FenceOp, ReleaseLeasesOp, VoidOp, ExpireKeysOp, KeepHistoryOp,
                 SettingsOp, TableOp, SetupOp, NewRevisionOp, PurgeOp>;

// Names the sender of a command. Without a session, a command that is sent twice may take effect
// twice.
struct Origin {
  SessionId session;
  uint64_t sequence = 0;
  uint64_t lowest_unacknowledged = 0;
  uint64_t nonce = 0;      // random; the same in all attempts of one call
  std::string user;        // empty if auth is off, or if the client did not log in
  Revision auth_revision;  // when the user proved its identity
  std::string note = {};   // the sender's reason for the change, which the history shows

  // Returns whether a member sent the command by itself, for instance to compact old history. No
  // client can claim this, because no user can have such a name.
  [[nodiscard]] bool IsCluster() const { return user == std::string_view("\0", 1); }
  [[nodiscard]] static Origin OfCluster() { return {.user = std::string(1, '\0')}; }
  friend bool operator==(const Origin&, const Origin&) = default;
};

struct Command {
  Origin origin;
  Operation operation;
  // The oldest cluster version in which all members understand the command. The leader refuses it
  // in an older cluster (docs/guides/upgrades.md).
  uint8_t version = 1;
  // The most that the command may read: its reply, and the keys and values that it compares,
  // counts, sorts or copies. A command that reads more is refused and changes nothing. 0 means no
  // limit.
  uint64_t budget_bytes = 0;
  // The proposer tries again with a larger budget if this one is too small. So searches and the
  // keys that it deletes count too, and a session does not store the refusal.
  bool is_trial = false;
};

inline constexpr int kNestingMax = 16;

[[nodiscard]] std::string EncodeCommand(const Command& command);
// Encodes a command that a member sends by itself; it needs no permission.
[[nodiscard]] std::string EncodeClusterCommand(Operation operation);
// Returns the version of an encoded command, even of one that this program cannot decode.
[[nodiscard]] inline uint32_t VersionOf(std::string_view command) {
  return command.empty() ? 0 : static_cast<uint8_t>(command.front());
}
// Returns nothing if the bytes are no valid command.
[[nodiscard]] std::optional<Command> DecodeCommand(std::string_view bytes);
// The same, but reuses the memory of `command`, whose content is undefined after a failure.
[[nodiscard]] bool DecodeCommand(std::string_view bytes, Command* command);
// Returns the command's operation if it revokes leases. Of other commands it reads only the start.
[[nodiscard]] std::optional<LeaseRevokeOp> DecodeLeaseRevoke(std::string_view bytes);
// Returns an encoded VoidOp with the origin of `command`. It reads nothing else of `command`, which
// may be invalid.
[[nodiscard]] std::string VoidCommand(std::string_view command);

// Encodes the update, and cuts it into parts of at most `part_bytes_max`.
[[nodiscard]] std::vector<CopyOp> EncodeUpdate(const SourceUpdate& update, size_t part_bytes_max);
[[nodiscard]] std::optional<SourceUpdate> DecodeUpdate(std::string_view bytes);

}  // namespace keel::kv
