// The commands of the log, as values and as bytes.
//
// The encoding of a command is the payload of its log entry: a format byte, and then the fields in
// the order in which command.cc visits them, as varints and length-prefixed strings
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
#include "kv/mvcc/types.h"

namespace keel::kv {

// ---- the key space ----
struct PutOp {
  std::string key;
  std::string value;
  LeaseId lease;
  bool prev_kv = false;
  bool ignore_value = false;
  bool ignore_lease = false;
  // The offset of the value in the encoded command. DecodeCommand sets it; 0: unknown.
  size_t value_offset = 0;

  friend bool operator==(const PutOp& a, const PutOp& b) {
    return a.key == b.key && a.value == b.value && a.lease == b.lease && a.prev_kv == b.prev_kv &&
           a.ignore_value == b.ignore_value && a.ignore_lease == b.ignore_lease;
  }
};

struct DeleteRangeOp {
  KeyRange keys;
  bool prev_kv = false;

  friend bool operator==(const DeleteRangeOp&, const DeleteRangeOp&) = default;
};

enum class CompareResult : uint8_t { kEqual = 0, kGreater = 1, kLess = 2, kNotEqual = 3 };
enum class CompareTarget : uint8_t { kVersion = 0, kCreate = 1, kMod = 2, kValue = 3, kLease = 4 };

struct Compare {
  KeyRange keys;
  CompareResult result = CompareResult::kEqual;
  CompareTarget target = CompareTarget::kVersion;
  uint64_t number = 0;  // used by every target except the value
  std::string value;

  friend bool operator==(const Compare&, const Compare&) = default;
};

struct TxnOp;
// Contains exactly one transaction. It is a vector because a struct cannot contain itself.
struct NestedTxn {
  std::vector<TxnOp> txn;
};
// std::monostate stands for a request that the client left empty.
using RequestOp = std::variant<std::monostate, RangeRequest, PutOp, DeleteRangeOp, NestedTxn>;

struct TxnOp {
  std::vector<Compare> compares;
  std::vector<RequestOp> success;
  std::vector<RequestOp> failure;
};
[[nodiscard]] bool operator==(const TxnOp& a, const TxnOp& b);
[[nodiscard]] inline bool operator==(const NestedTxn& a, const NestedTxn& b) {
  return a.txn == b.txn;
}

struct CompactOp {
  Revision revision;

  friend bool operator==(const CompactOp&, const CompactOp&) = default;
};

// ---- leases ----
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

// ---- alarms and quotas ----
enum class AlarmKind : uint8_t { kNoSpace = 1, kCorrupt = 2 };
struct AlarmOp {
  bool raise = false;
  AlarmKind kind = AlarmKind::kNoSpace;
  NodeId member;  // the member that the alarm concerns; may be none
  friend bool operator==(const AlarmOp&, const AlarmOp&) = default;
};

// See live_quota.h.
struct LiveQuotaOp {
  std::string prefix;        // always empty
  uint64_t quota_bytes = 0;  // 0: no limit
  bool remove = false;
  friend bool operator==(const LiveQuotaOp&, const LiveQuotaOp&) = default;
};

// ---- the archive ----
// A leader proposes this when everything up to `through` is durable in the archive. Members keep
// all later entries in their logs.
struct ArchiveMarkOp {
  Index through;
  friend bool operator==(const ArchiveMarkOp&, const ArchiveMarkOp&) = default;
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
};
struct AuthOp {
  AuthAction action = AuthAction::kEnable;
  std::string user;
  std::string role;
  // For a user: the hash of the password in libxcrypt's format, or empty if the user may log in
  // only by certificate. For kEnable: a random key with which members sign tokens.
  std::string secret;
  Permission permission;
  friend bool operator==(const AuthOp&, const AuthOp&) = default;
};

// ---- the complete command ----
using Operation = std::variant<PutOp, DeleteRangeOp, TxnOp, CompactOp, LeaseGrantOp, LeaseRevokeOp,
                               LeaseCheckpointOp, SessionOpenOp, SessionCloseOp, AlarmOp,
                               LiveQuotaOp, AuthOp, ArchiveMarkOp>;

// Names the sender of a command. Without a session, a command that is sent twice may take effect
// twice.
struct Origin {
  SessionId session;
  uint64_t sequence = 0;
  uint64_t lowest_unacknowledged = 0;
  std::string user;        // empty if auth is off, or if the client did not log in
  Revision auth_revision;  // when the user proved its identity

  // Returns whether a member sent the command by itself, for instance to compact old history. No
  // client can claim this, because no user can have such a name.
  [[nodiscard]] bool IsCluster() const { return user == std::string_view("\0", 1); }
  [[nodiscard]] static Origin OfCluster() { return {.user = std::string(1, '\0')}; }
  friend bool operator==(const Origin&, const Origin&) = default;
};

struct Command {
  Origin origin;
  Operation operation;
};

inline constexpr uint8_t kCommandFormat = 1;
inline constexpr int kNestingMax = 16;

[[nodiscard]] std::string EncodeCommand(const Command& command);
// Encodes a command that a member sends by itself; it needs no permission.
[[nodiscard]] std::string EncodeClusterCommand(Operation operation);
// Returns nothing if the bytes are no valid command or have an unknown format.
[[nodiscard]] std::optional<Command> DecodeCommand(std::string_view bytes);

}  // namespace keel::kv
