#include "server/etcd_import/etcd_request.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "api/keel/kv.pb.h"
#include "base/text.h"
#include "server/api/translate/translate.h"
#include "server/backup/etcd/database.h"

namespace keel::restore {

namespace {

namespace pb = etcdserverpb;
using MaybeOperation = std::optional<kv::Operation>;

// etcd raises shorter times to this, unless its election timeout was changed.
constexpr int64_t kEtcdTtlMin = 2;

kv::LeaseId ToLease(int64_t id) { return kv::LeaseId(static_cast<uint64_t>(id)); }

// etcd 3.4 moves the position of its database only with a write.
constexpr char kHowToFlushLog[] =
    ": stop the clients, start etcd, put any key, stop it with SIGTERM, and try again";

Status CannotRepeat(const pb::RaftEntry& entry, std::string_view why) {
  return FailedPrecondition("Keel cannot repeat entry " + std::to_string(entry.index()) +
                            " of etcd's log (" + std::string(why) + ")" + kHowToFlushLog);
}

// Returns the hash of a password, which the log has in Base64.
template <class Request>
Result<std::string> DecodeHash(const Request& request) {
  if (!request.password().empty()) {
    return FailedPrecondition(
        std::string("the end of etcd's log sets a password without its hash") + kHowToFlushLog);
  }
  return DecodeBase64(request.hashedpassword()).value_or("");
}

Result<MaybeOperation> ToAuthOperation(const pb::InternalRaftRequest& from) {
  using Action = kv::AuthAction;
  kv::AuthOp op;
  if (from.has_auth_enable()) {
    op = {Action::kEnable};
  } else if (from.has_auth_disable()) {
    op = {Action::kDisable};
  } else if (from.has_auth_user_add()) {
    op = {Action::kUserAdd, from.auth_user_add().name()};
    KEEL_ASSIGN_OR_RETURN(op.password_hash, DecodeHash(from.auth_user_add()));
  } else if (from.has_auth_user_change_password()) {
    op = {Action::kUserSetPassword, from.auth_user_change_password().name()};
    KEEL_ASSIGN_OR_RETURN(op.password_hash, DecodeHash(from.auth_user_change_password()));
  } else if (from.has_auth_user_delete()) {
    op = {Action::kUserDelete, from.auth_user_delete().name()};
  } else if (from.has_auth_user_grant_role()) {
    const auto& request = from.auth_user_grant_role();
    op = {Action::kUserGrantRole, request.user(), request.role()};
  } else if (from.has_auth_user_revoke_role()) {
    const auto& request = from.auth_user_revoke_role();
    op = {Action::kUserRevokeRole, request.name(), request.role()};
  } else if (from.has_auth_role_add()) {
    op = {.action = Action::kRoleAdd, .role = from.auth_role_add().name()};
  } else if (from.has_auth_role_delete()) {
    op = {.action = Action::kRoleDelete, .role = from.auth_role_delete().role()};
  } else if (from.has_auth_role_grant_permission()) {
    const auto& request = from.auth_role_grant_permission();
    op = {.action = Action::kRoleGrantPermission,
          .role = request.name(),
          .permission = backup::ToPermission(request.perm())};
  } else if (from.has_auth_role_revoke_permission()) {
    const auto& request = from.auth_role_revoke_permission();
    op = {.action = Action::kRoleRevokePermission,
          .role = request.role(),
          .permission = {.keys = {request.key(), request.range_end()}}};
  } else {
    return MaybeOperation();
  }
  return MaybeOperation(std::move(op));
}

// For requests whose user etcd checks before it proposes them.
MaybeOperation ToUncheckedOperation(const pb::InternalRaftRequest& from) {
  if (from.has_compaction() && from.compaction().revision() >= 0) {
    return kv::CompactOp{Revision(static_cast<uint64_t>(from.compaction().revision()))};
  }
  if (from.has_lease_grant()) {
    const int64_t ttl_s = std::max(from.lease_grant().ttl(), kEtcdTtlMin);
    return kv::LeaseGrantOp{ToLease(from.lease_grant().id()), static_cast<uint64_t>(ttl_s)};
  }
  const pb::AlarmRequest& alarm = from.alarm();
  if (alarm.action() != pb::AlarmRequest::GET && alarm.alarm() != pb::NONE) {
    return backup::ToAlarm(alarm.alarm(), alarm.memberid(),
                           alarm.action() == pb::AlarmRequest::ACTIVATE);
  }
  return std::nullopt;
}

// etcd may refuse such a read, depending on its compactions, whereas Keel reads the newest keys.
bool ReadsNegativeRevision(const pb::TxnRequest& txn) {
  const auto does = [](const pb::RequestOp& op) {
    return op.request_range().revision() < 0 ||
           (op.has_request_txn() && ReadsNegativeRevision(op.request_txn()));
  };
  return std::ranges::any_of(txn.success(), does) || std::ranges::any_of(txn.failure(), does);
}

Result<MaybeOperation> ToKeyOperation(pb::InternalRaftRequest* from) {
  if (from->has_put()) return MaybeOperation(server_api::ToPut(from->mutable_put()));
  if (from->has_delete_range())
    return MaybeOperation(server_api::ToDeleteRange(from->mutable_delete_range()));
  if (!from->has_txn()) return MaybeOperation();
  // etcd logs fields that it does not know, and ignores them. They must not become Keel's.
  from->mutable_txn()->DiscardUnknownFields();
  api::TxnRequest extended;
  if (!extended.ParseFromString(from->txn().SerializeAsString()))
    return DataLoss("a transaction in etcd's log cannot be decoded");
  KEEL_ASSIGN_OR_RETURN(kv::TxnOp txn, server_api::ToTxn(&extended));
  return MaybeOperation(std::move(txn));
}

}  // namespace

Result<std::optional<kv::Command>> ToCommand(const pb::RaftEntry& entry, const kv::Store& store) {
  const kv::AuthState& auth = store.auth();
  const std::optional<kv::Command> none;
  pb::InternalRaftRequest request;
  if (entry.type() != pb::RaftEntry::REQUEST) return none;
  // SurveyEtcd reads the requests of the v2 API.
  if (pb::V2Request old; old.ParseFromString(entry.data()) && !old.method().empty()) return none;
  if (!request.ParseFromString(entry.data())) return CannotRepeat(entry, "it cannot be decoded");
  if (!request.has_header()) return none;
  if (ReadsNegativeRevision(request.txn()))
    return CannotRepeat(entry, "it reads a negative revision");
  if (MaybeOperation op = ToUncheckedOperation(request)) {
    return std::optional(kv::Command{kv::Origin::OfCluster(), std::move(*op)});
  }
  // etcd refuses a write if any user has changed since the login, and never looks at passwords.
  const kv::Origin origin{.user = request.header().username(), .auth_revision = auth.revision()};
  const bool is_old = auth.enabled() && request.header().auth_revision() < auth.revision().value();
  if (request.has_lease_revoke()) {
    const kv::LeaseId id = ToLease(request.lease_revoke().id());
    KEEL_ASSIGN_OR_RETURN(const auto keys, kv::AttachedKeys(&store.engine(), id));
    if (!keys.empty() && is_old && !auth.IsRoot(origin.user)) return none;
    return std::optional(
        kv::Command{keys.empty() ? kv::Origin::OfCluster() : origin, kv::LeaseRevokeOp{{id}}});
  }
  KEEL_ASSIGN_OR_RETURN(MaybeOperation op, ToKeyOperation(&request));
  if (op.has_value() && is_old) return none;
  if (!op.has_value()) {
    KEEL_ASSIGN_OR_RETURN(op, ToAuthOperation(request));
  }
  return op.has_value() ? std::optional(kv::Command{origin, std::move(*op)}) : none;
}

Status CheckOutcome(const pb::RaftEntry& entry, const kv::Command& command, kv::KvError error) {
  using enum kv::KvError;
  constexpr kv::KvError kAsInEtcd[] = {kNone,
                                       kKeyNotFound,
                                       kCompacted,
                                       kFutureRevision,
                                       kNoSpace,
                                       kCorrupt,
                                       kLeaseNotFound,
                                       kLeaseExists,
                                       kLeaseTtlTooLarge,
                                       kRootUserNotExist,
                                       kRootRoleNotExist,
                                       kUserEmpty,
                                       kUserExists,
                                       kUserNotFound,
                                       kRoleEmpty,
                                       kRoleExists,
                                       kRoleNotFound,
                                       kRoleNotGranted,
                                       kPermissionNotGranted};
  if (std::ranges::count(kAsInEtcd, error) > 0) return {};
  // Before 3.7, etcd checks fewer permissions within a transaction than Keel does.
  if (error == kPermissionDenied && !std::holds_alternative<kv::TxnOp>(command.operation))
    return {};
  return CannotRepeat(entry, kv::KvErrorText(error));
}

}  // namespace keel::restore
