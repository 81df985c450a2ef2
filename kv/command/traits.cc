#include "kv/command/traits.h"

#include <string>

#include "base/match_variant.h"

namespace keel::kv {

namespace {

struct OpDeclarations {
  // The validation refuses an empty request with etcd's error, also as a step.
  OpTraits operator()(const std::monostate& /*op*/) const {
    return {.keys = NamedKeys::None(), .reads = false, .effect = Effect::kNone, .is_step = true};
  }
  OpTraits operator()(const NestedTxn& op) const {
    return {.keys = NamedKeys::None(),
            .nested = op.txn.empty() ? nullptr : &op.txn.front(),
            .reads = false,
            .effect = Effect::kNone};
  }
  OpTraits operator()(const RangeRequest& op) const {
    return {.keys = NamedKeys::Range(op.keys),
            .reads = true,
            .effect = Effect::kNone,
            .revision = op.revision,
            .walks = !op.keys.IsSingle(),
            .returns_data = true};
  }
  OpTraits operator()(const PutOp& op) const {
    return {.keys = NamedKeys::Key(op.key),
            .reads = op.prev_kv,
            .effect = Effect::kPut,
            .lease = op.lease,
            .is_step = true,
            .counts_from_now = op.ttl_ms != 0,
            .returns_data = op.prev_kv,
            .value = op.value,
            .rewritten = op.ignore_value ? Rewritten::kValue : Rewritten::kNothing};
  }
  OpTraits operator()(const DeleteRangeOp& op) const {
    return {.keys = NamedKeys::Range(op.keys),
            .reads = op.prev_kv,
            .effect = Effect::kDelete,
            .is_step = op.keys.IsSingle(),
            .walks = !op.keys.IsSingle(),
            .returns_data = op.prev_kv};
  }
  OpTraits operator()(const AddOp& op) const {
    return {.keys = NamedKeys::Key(op.key), .reads = true, .effect = Effect::kPut, .is_step = true};
  }
  OpTraits operator()(const InsertOp& op) const {
    return {.keys = op.id.empty() ? NamedKeys::AllRows(op.table) : NamedKeys::Row(op.table, op.id),
            .reads = false,
            .effect = Effect::kPut,
            .is_step = true,
            .counts_from_now = op.after_ms != 0,
            .value = op.value};
  }
  OpTraits operator()(const UpdateOp& op) const {
    return {.keys = NamedKeys::Row(op.table, op.id),
            .reads = true,
            .effect = Effect::kPut,
            .is_step = true,
            .parses_row = true,
            .returns_data = op.returns_row,
            .rewritten = Rewritten::kRow};
  }
  // A command refuses a query that names a revision.
  OpTraits operator()(const QueryOp& op) const {
    const NamedKeys keys =
        op.table.empty() ? NamedKeys::Range(op.keys) : NamedKeys::AllRows(op.table);
    return {.keys = keys,
            .reads = true,
            .effect = Effect::kNone,
            .is_step = true,
            .walks = !keys.IsSingle(),
            .returns_data = !op.is_check};
  }
  // A session does not keep the body of the task (ClaimResult).
  OpTraits operator()(const ClaimOp& op) const {
    return {.keys = NamedKeys::AllRows(op.queue),
            .reads = true,
            .effect = Effect::kChange,
            .counts_from_now = true,
            .rewritten = Rewritten::kRow};
  }
  OpTraits operator()(const SettleOp& op) const {
    const bool keeps_task = op.action != SettleAction::kFinish;
    return {.keys = NamedKeys::NumberedRow(op.queue, op.number),
            .reads = true,
            .effect = Effect::kChange,
            .is_step = true,
            .counts_from_now = keeps_task,
            .parses_row = true,
            .rewritten = keeps_task ? Rewritten::kRow : Rewritten::kNothing};
  }
};

constexpr AllowedStates kEveryState = {.fenced = true, .corrupt = true, .standby = true};
constexpr uint64_t kAnyNumberOfRevisions = INT64_MAX;

struct CommandDeclarations {
  // ---- keys ----
  CommandTraits operator()(const PutOp& op) const {
    return {
        .op = OpDeclarations()(op), .is_for_every_user = true, .is_answer = HoldsAnswer<PutResult>};
  }
  CommandTraits operator()(const DeleteRangeOp& op) const {
    return {.op = OpDeclarations()(op),
            .is_for_every_user = true,
            .is_answer = HoldsAnswer<DeleteRangeResult>};
  }
  CommandTraits operator()(const TxnOp& op) const {
    return {.txn = &op,
            .is_for_every_user = true,
            .is_expendable = true,
            .is_answer = HoldsAnswer<TxnResult>};
  }
  // A definition makes the first step itself.
  CommandTraits operator()(const TableOp& op) const {
    if (op.action == TableAction::kStep) return {.builds_index = true};
    return {
        .op =
            OpTraits{.keys = NamedKeys::AllRows(op.name), .reads = true, .effect = Effect::kChange},
        .is_for_every_user = true,
        .builds_index = op.action == TableAction::kCreate};
  }
  CommandTraits operator()(const ExpireKeysOp& /*op*/) const {
    return {.needs_engine = true, .is_answer = HoldsAnswer<DeleteRangeResult>};
  }
  CommandTraits operator()(const OneOfTypes<CompactOp, PurgeOp> auto& /*op*/) const {
    return {.allowed = {.standby = true}};
  }
  // It begins a batch, because one record has the notes of all revisions of a batch.
  CommandTraits operator()(const NewRevisionOp& /*op*/) const {
    return {.allowed = {.standby = true}, .needs_engine = true};
  }
  CommandTraits operator()(const KeepHistoryOp& /*op*/) const {
    return {.allowed = {.standby = true}, .needs_engine = true};
  }

  // ---- leases and sessions ----
  CommandTraits operator()(const LeaseGrantOp& /*op*/) const {
    return {.is_for_every_user = true,
            .growth = Growth::kRefusedWhenFull,
            .is_answer = HoldsAnswer<LeaseResult>};
  }
  CommandTraits operator()(const LeaseRevokeOp& op) const {
    return {.revoked_leases = op.ids,
            .is_for_every_user = true,
            .needs_engine = true,
            .revisions_max = op.ids.size()};
  }
  CommandTraits operator()(const LeaseCheckpointOp& /*op*/) const { return {}; }
  CommandTraits operator()(const OneOfTypes<SessionOpenOp, SessionCloseOp> auto& /*op*/) const {
    return {.is_for_every_user = true, .allowed = {.standby = true}, .is_expendable = true};
  }

  // ---- the cluster ----
  CommandTraits operator()(const OneOfTypes<AlarmOp, SettingsOp> auto& /*op*/) const {
    return {.allowed = kEveryState};
  }
  // The operator may be about to restore, so the last writes must still reach the archive.
  CommandTraits operator()(const ArchiveRecord& /*op*/) const { return {.allowed = kEveryState}; }
  CommandTraits operator()(const AuthOp& op) const {
    // The operator must always be able to log in.
    if (op.action == AuthAction::kAddTokenKey || op.action == AuthAction::kRevokeTokens)
      return {.allowed = kEveryState, .is_expendable = true};
    if (op.action == AuthAction::kUserAdd)
      return {.new_name = op.user, .growth = Growth::kAlsoWhenFull};
    if (op.action == AuthAction::kRoleAdd)
      return {.new_name = op.role, .growth = Growth::kAlsoWhenFull};
    if (op.action == AuthAction::kRoleGrantPermission) return {.growth = Growth::kAlsoWhenFull};
    return {};
  }
  // The operator must always be able to replace a member.
  CommandTraits operator()(const SetupOp& /*op*/) const {
    return {.allowed = kEveryState, .is_expendable = true};
  }
  CommandTraits operator()(const VoidOp& /*op*/) const { return {}; }

  // ---- a standby and a switchover ----
  // A full standby copies only deletes.
  CommandTraits operator()(const CopyOp& /*op*/) const {
    return {.allowed = {.standby = true},
            .growth = Growth::kPausedWhenFull,
            .needs_engine = true,
            .revisions_max = kAnyNumberOfRevisions};
  }
  CommandTraits operator()(const PromoteOp& /*op*/) const {
    return {
        .allowed = {.standby = true}, .needs_engine = true, .revisions_max = kAnyNumberOfRevisions};
  }
  CommandTraits operator()(const FenceOp& /*op*/) const { return {.allowed = {.fenced = true}}; }
  CommandTraits operator()(const ReleaseLeasesOp& /*op*/) const { return {}; }
};

}  // namespace

OpTraits TraitsOfCompare(const Compare& compare) {
  return {.keys = NamedKeys::Range(compare.keys),
          .reads = true,
          .effect = Effect::kNone,
          .walks = !compare.keys.IsSingle()};
}

OpTraits TraitsOfOp(const RequestOp& op) { return MatchVariant<OpTraits>(op, OpDeclarations()); }

CommandTraits TraitsOfCommand(const Operation& operation) {
  return MatchVariant<CommandTraits>(operation, CommandDeclarations());
}

NamedKeys NamedKeys::Key(std::string_view key) {
  NamedKeys named(Kind::kPlain);
  named.name_ = key;
  return named;
}

NamedKeys NamedKeys::Range(const KeyRange& keys) {
  NamedKeys named = Key(keys.begin);
  named.end_ = keys.end;
  return named;
}

NamedKeys NamedKeys::AllRows(std::string_view table) { return NamedKeys(Kind::kAllRows, table); }

NamedKeys NamedKeys::Row(std::string_view table, std::string_view id) {
  NamedKeys named(Kind::kRow, table);
  named.name_ = id;
  return named;
}

NamedKeys NamedKeys::NumberedRow(std::string_view table, uint64_t number) {
  NamedKeys named(Kind::kNumberedRow, table);
  named.number_ = number;
  return named;
}

KeyRange NamedKeys::ToRange() const {
  if (!IsInTable()) return {std::string(name_), std::string(end_)};
  const std::string table(table_);
  if (kind_ == Kind::kAllRows) return RowsOf(table);
  return {.begin = kind_ == Kind::kRow ? RowKey(table, name_) : RowKey(table, IdOfNumber(number_))};
}

}  // namespace keel::kv
