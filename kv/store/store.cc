#include "kv/store/store.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/match_variant.h"
#include "base/mutant.h"
#include "kv/auth/authorise.h"
#include "kv/command/traits.h"
#include "kv/command/validate.h"
#include "kv/index/kept_history.h"
#include "kv/index/layout.h"
#include "kv/store/lease_applier.h"
#include "kv/store/operation_applier.h"
#include "kv/store/row_prefetch.h"
#include "kv/store/unfinished_command.h"

namespace keel::kv {

namespace {

// Once one call of Apply has built replies of this size, it builds no further large ones. Their
// clients learn only that the command was executed.
constexpr uint64_t kAwaitedBytesMax = uint64_t{128} << 20;

// Returns whether the command reads data from the engine that earlier commands of the batch may
// have changed.
bool NeedsEngine(const Command& command, bool auth_enabled) {
  const CommandTraits traits = TraitsOfCommand(command.operation);
  // The permission to attach a key to a lease depends on the keys that the lease has.
  return traits.needs_engine || AnyPart(traits, [auth_enabled](const OpTraits& part) {
           return !part.revision.IsNone() || (auth_enabled && !part.lease.IsNone());
         });
}

Result<Outcome> ToOutcome(const Result<KvError>& refused) {
  if (!refused.ok()) return refused.status();
  return Outcome{.error = *refused};
}

}  // namespace

Status UnknownCommand(const LogEntry& entry) {
  return FailedPrecondition("entry " + std::to_string(entry.index.value()) + " of term " +
                            std::to_string(entry.term.value()) +
                            " has a command of cluster version " +
                            std::to_string(VersionOf(entry.payload)) +
                            " that this program does not understand: install the newest Keel "
                            "version that another member runs; no data is lost");
}

Store::Store(StoreOptions options, const StoreState& state)
    : options_(std::move(options)),
      state_(state),
      key_cache_(
          std::make_shared<KeyCache>(options_.key_cache_bytes_max, options_.key_cache_secret)),
      value_cache_(std::make_shared<ValueCache>(options_.key_cache_bytes_max / 4)),
      key_map_({.engine = options_.engine,
                .revision = state.revision,
                .block_keys_min = options_.sizes.block_keys_min,
                .filter_bytes_max = options_.key_cache_bytes_max / 4,
                .secret = key_cache_->HashOf({})[0]}),
      sessions_(options_.sessions),
      pending_({.engine = options_.engine,
                .key_cache = key_cache_.get(),
                .key_map = &key_map_,
                .state = &state_,
                .tables = &tables_,
                .counts = options_.counts,
                .step_changes_max = options_.sizes.step_changes_max}),
      standby_({.engine = options_.engine,
                .pending = &pending_,
                .store = &state_,
                .leases = &leases_,
                .auth = &auth_}) {}

Result<std::unique_ptr<Store>> Store::Open(StoreOptions options) {
  KEEL_ASSIGN_OR_RETURN(const StoreState state, ReadStoreState(options.engine));
  std::unique_ptr<Store> store(new Store(std::move(options), state));
  KEEL_RETURN_IF_ERROR(store->Load());
  return store;
}

Status Store::Load() {
  KEEL_RETURN_IF_ERROR(UndoUnfinishedCommand(options_.engine, state_.revision));
  KEEL_RETURN_IF_ERROR(key_map_.Load(state_));
  KEEL_RETURN_IF_ERROR(leases_.Load(options_.engine->Iterate({}).get()));
  // A new store, or one from a snapshot, lacks records at which searches end.
  for (const Family family : {Family::kDataEnd, Family::kSentinel}) {
    std::string unused;
    KEEL_ASSIGN_OR_RETURN(const bool exists, options_.engine->Get(layout::Prefix(family), &unused));
    if (exists) continue;
    pending_.batch().Put(layout::Prefix(family), {});
    for (const auto& [id, lease] : leases_.leases())
      pending_.batch().Put(layout::AttachedEnd(id), {});
  }
  KEEL_RETURN_IF_ERROR(sessions_.Load(options_.engine));
  auto auth = std::make_shared<AuthState>();
  KEEL_RETURN_IF_ERROR(auth->Load(options_.engine, state_));
  auth_ = std::move(auth);
  KEEL_ASSIGN_OR_RETURN(TimeJumps jumps, TimeJumps::Load(options_.engine));
  time_jumps_ = std::make_shared<TimeJumps>(std::move(jumps));
  KEEL_ASSIGN_OR_RETURN(Settings settings, Settings::Load(options_.engine));
  UseSettings(std::move(settings));
  KEEL_RETURN_IF_ERROR(LoadKeepRules());
  KEEL_RETURN_IF_ERROR(alarms_.Load(options_.engine));
  KEEL_RETURN_IF_ERROR(standby_.Load());
  if (!standby().has_value()) KEEL_RETURN_IF_ERROR(TakeOverTables(/*rebuilds=*/false));
  KEEL_RETURN_IF_ERROR(switchover_.Load(options_.engine));
  const std::string membership = layout::NameKey(Family::kState, kMembershipName);
  KEEL_RETURN_IF_ERROR(options_.engine->Get(membership, &membership_).status());
  KEEL_ASSIGN_OR_RETURN(ArchiveRecords archive, ArchiveRecords::Load(options_.engine));
  archive_ = std::make_shared<ArchiveRecords>(std::move(archive));
  Publish();
  return Status::Ok();
}

Status Store::LoadKeepRules() {
  KEEL_ASSIGN_OR_RETURN(KeepRules rules, KeepRules::Load(options_.engine, nullptr));
  keep_rules_ = std::make_shared<const KeepRules>(std::move(rules));
  return {};
}

ReadView Store::MakeView() const {
  const bool changes_keys = !standby().has_value() && switchover_.fence() == Fence::kNone &&
                            !alarms_.IsRaised(AlarmKind::kCorrupt);
  const bool expires_keys = changes_keys && state_.expiring_keys > 0;
  return ReadView(
      {.engine = options_.engine,
       .snapshot = options_.engine->Snapshot(),
       .applied = state_.applied,
       .applied_term = state_.applied_term,
       .clock = state_.clock,
       .time_jumps = time_jumps_,
       .revision = state_.revision,
       .compacted = state_.compacted,
       .restored = state_.restored,
       .changed_bytes = state_.changed_bytes,
       .keep_rules = keep_rules_,
       .keep_rules_changed = keep_rules_changed_,
       .is_loading = standby().has_value() && standby()->is_loading,
       .fence = switchover_.fence(),
       .replaced_by = switchover_.replaced_by(),
       .rejected = switchover_.rejected(),
       .next_expiry_ms = expires_keys ? std::optional(state_.next_expiry_ms) : std::nullopt,
       .has_table_work = changes_keys && tables_.HasWork(IsFull()),
       .chain_hash = state_.chain_hash,
       .lease_count = leases_.leases().size(),
       .sessions_bytes = sessions_.size_bytes(),
       .archive = archive_,
       .settings = settings_,
       .auth = auth_,
       .blocks = key_map_.blocks(),
       .dead_ranges = key_map_.dead_ranges(),
       .key_cache = key_cache_,
       .value_cache = value_cache_});
}

void Store::Publish() {
  key_cache_->SetKeysInStore(state_.live_keys);
  value_cache_->SetStoreBytes(state_.live_bytes);
  auto view = std::make_shared<const ReadView>(MakeView());
  const MutexLock lock(&view_mutex_);
  view_.swap(view);
}

std::shared_ptr<const ReadView> Store::view() const {
  const MutexLock lock(&view_mutex_);
  return view_;
}

void Store::EnlargeKeyCache() { key_cache_->Enlarge(); }

SessionTable::Scope Store::SessionScope() {
  return {.batch = &pending_.batch(), .elapsed_ms = state_.clock.elapsed_ms};
}

Status Store::Apply(std::span<const LogEntry> entries, std::vector<Outcome>* outcomes) {
  KEEL_CHECK(thread_.IsCurrent()) << "Store belongs to the apply role";
  if (entries.empty()) return Status::Ok();
  awaited_bytes_ = 0;
  // The rows of a small store are in memory, and the first command must wait in any case.
  if (key_cache_->is_enlarged()) {
    ValueReader values(options_.engine);
    for (const LogEntry& entry : entries.subspan(1))
      PrefetchRows(entry.payload, tables_, key_cache_.get(), &values);
  }
  for (const LogEntry& entry : entries) KEEL_RETURN_IF_ERROR(ApplyOne(entry, outcomes));
  return Flush();
}

Status Store::Flush() {
  KEEL_RETURN_IF_ERROR(pending_.Write());
  const std::span<const EventView> events = pending_.events();
  const std::optional<EventSummary>& summary = pending_.summary();
  KEEL_RETURN_IF_ERROR(key_map_.SaveIfDue(state_));
  if (keep_rules_changed_ != view()->keep_rules_changed()) KEEL_RETURN_IF_ERROR(LoadKeepRules());
  Publish();
  if (options_.on_events && !events.empty()) options_.on_events(events);
  if (options_.on_many_events && summary.has_value()) options_.on_many_events(*summary);
  pending_.Clear();
  return Status::Ok();
}

Status Store::ApplyOne(const LogEntry& entry, std::vector<Outcome>* outcomes) {
  KEEL_CHECK(entry.index == state_.applied.Next())
      << "entry " << entry.index.value() << " after " << state_.applied.value();
  const bool is_command = entry.kind == LogEntry::Kind::kCommand;
  const std::optional<Command> command = is_command ? DecodeCommand(entry.payload) : std::nullopt;
  // Members that understand the command execute it, so skipping it would make the data differ.
  if (is_command && !command.has_value()) return UnknownCommand(entry);
  if (is_command && std::holds_alternative<ExpireKeysOp>(command->operation)) {
    pending_.deadlines().PrepareSearch(entry.stamped_ms);
  }
  // The earlier entries are complete, so the engine may get them before this one.
  const bool needs_engine = is_command && NeedsEngine(*command, state_.auth_enabled);
  if ((needs_engine && !pending_.empty()) || pending_.is_full()) {
    KEEL_RETURN_IF_ERROR(Flush());
  }
  if (is_command) AdvanceClock(entry);
  pending_.effects().clear();
  Outcome outcome;
  if (is_command) {
    KEEL_ASSIGN_OR_RETURN(outcome, ApplyCommand(entry, *command));
  } else if (entry.kind == LogEntry::Kind::kMembership) {
    membership_ = entry.payload;
    pending_.batch().Put(layout::NameKey(Family::kState, kMembershipName), membership_);
  }
  state_.applied = entry.index;
  state_.applied_term = entry.term;
  outcome.revision = outcome.revision.IsNone() ? state_.revision : outcome.revision;
  UpdateChainHash(entry, outcome);
  outcomes->push_back(std::move(outcome));
  return Status::Ok();
}

void Store::AdvanceClock(const LogEntry& entry) {
  auto found = state_.clock.Advance({entry.term, entry.stamped_ms, entry.monotonic_ms});
  if (!found.has_value()) return;
  found->index = state_.applied;
  found->revision = state_.revision;
  auto changed = std::make_shared<TimeJumps>(*time_jumps_);
  changed->Add(*found);
  changed->Save(&pending_.batch());
  time_jumps_ = std::move(changed);
}

Result<Outcome> Store::ApplyCommand(const LogEntry& entry, const Command& command) {
  // This comes first, because any later step may be the one that has stopped the members.
  if (std::holds_alternative<VoidOp>(command.operation)) {
    const Outcome voided{.error = KvError::kVoided, .revision = state_.revision};
    if (sessions_.AwaitsOutcome(command.origin)) {
      sessions_.SaveOutcome(command.origin, voided, SessionScope());
    }
    return voided;
  }
  sessions_.Expire(SessionScope());
  if (command.origin.session.IsNone()) return CheckAndApply(entry, command);
  SessionTable::DuplicateCheck admission = sessions_.CheckDuplicate(command.origin, SessionScope());
  if (admission.answer.has_value()) return std::move(*admission.answer);
  if (admission.refused != KvError::kNone) return Outcome{.error = admission.refused};
  KEEL_ASSIGN_OR_RETURN(Outcome outcome, CheckAndApply(entry, command));
  if (command.is_trial && outcome.error == KvError::kOverBudget) return outcome;
  if (KEEL_MUTANT(kAddRepeated132) && std::holds_alternative<TxnOp>(command.operation))
    return outcome;
  outcome.revision = state_.revision;
  // The few bytes of a delete must not store a large reply on a full disk.
  if (IsFull() && outcome.error == KvError::kNone &&
      EncodeOutcome(outcome).size() > SessionTable::kSmallAnswerBytes) {
    const Outcome dropped{.error = KvError::kSessionAnswerDropped, .revision = outcome.revision};
    sessions_.SaveOutcome(command.origin, dropped, SessionScope());
  } else {
    sessions_.SaveOutcome(command.origin, outcome, SessionScope());
  }
  return outcome;
}

Result<Outcome> Store::CheckAndApply(const LogEntry& entry, const Command& command) {
  if (const KvError bad = ValidateCommand(command, {}); bad != KvError::kNone) {
    return Outcome{.error = bad};
  }
  KEEL_ASSIGN_OR_RETURN(
      const KvError refused,
      AuthoriseCommand(command, {.auth = auth_.get(), .engine = options_.engine}));
  if (refused != KvError::kNone) return Outcome{.error = refused};
  const AllowedStates allowed = TraitsOfCommand(command.operation).allowed;
  if (switchover_.fence() != Fence::kNone && !allowed.fenced)
    return Outcome{.error = KvError::kFenced};
  if (alarms_.IsRaised(AlarmKind::kCorrupt) && !allowed.corrupt)
    return Outcome{.error = KvError::kCorrupt};
  if (standby().has_value() && !allowed.standby) return Outcome{.error = KvError::kStandby};
  if (IsRefusedAsReadOnly(command)) return Outcome{.error = KvError::kReadOnly};
  pending_.BeginCommand(
      {.command = entry.payload, .place = entry.place, .sender = &command.origin});
  Result<Outcome> outcome = ApplyOperation(entry, command);
  if (outcome.ok()) pending_.EndCommand();
  return outcome;
}

Result<Outcome> Store::ApplyKeyOperation(const LogEntry& entry, const Command& command,
                                         const auto& op) {
  // Small replies are kept for clients even when there is no room for large ones.
  uint64_t kept_bytes_max = options_.sessions.answer_bytes_max;
  if (!entry.is_awaited && command.origin.session.IsNone()) kept_bytes_max = 0;
  if (entry.is_awaited && awaited_bytes_ < kAwaitedBytesMax) kept_bytes_max = UINT64_MAX;
  OperationApplier applier({.pending = &pending_,
                            .leases = &leases_,
                            .tables = &tables_,
                            .state = &state_,
                            .no_space = IsFull(),
                            .counts = options_.counts,
                            .budget_bytes = command.budget_bytes,
                            .is_trial = command.is_trial,
                            .kept_bytes_max = kept_bytes_max,
                            .now_ms = entry.stamped_ms});
  Result<Outcome> outcome = applier.Apply(op);
  if (entry.is_awaited && outcome.ok() && outcome->error == KvError::kNone) {
    awaited_bytes_ += applier.reply_bytes();
  }
  return outcome;
}

Result<Outcome> Store::ApplyOperation(const LogEntry& entry, const Command& command) {
  const std::string& user = command.origin.user;
  return MatchVariant<Result<Outcome>>(
      command.operation,
      [&](const OneOfTypes<PutOp, DeleteRangeOp, TxnOp> auto& op) {
        return ApplyKeyOperation(entry, command, op);
      },
      [&](const TableOp& op) { return ChangeTables(op, command.origin); },
      [&](const ExpireKeysOp&) { return ExpireKeys(entry.stamped_ms); },
      [&](const CompactOp& op) { return ToOutcome(Compact(op)); },
      [&](const NewRevisionOp&) {
        if (!standby().has_value()) pending_.EndWithEmptyRevision();
        return Outcome();
      },
      [&](const PurgeOp& op) { return ToOutcome(Purge(op)); },
      [&](const KeepHistoryOp& op) { return KeepHistory(op); },
      [&](const LeaseGrantOp& op) { return GrantLease(op, command.origin); },
      [&](const LeaseRevokeOp& op) { return ToOutcome(MakeLeaseApplier().Revoke(op, entry.term)); },
      [&](const LeaseCheckpointOp& op) {
        MakeLeaseApplier().Checkpoint(op);
        return Outcome();
      },
      [&](const SessionOpenOp& op) {
        return ToOutcome(sessions_.Open(op.id, user, SessionScope()));
      },
      [&](const SessionCloseOp& op) {
        return ToOutcome(sessions_.Close(op.id, user, SessionScope()));
      },
      [&](const AlarmOp& op) {
        alarms_.Apply(op, &pending_.batch());
        return Outcome();
      },
      [&](const SettingsOp& op) { return ChangeSettings(op); },
      [&](const ArchiveRecord& op) {
        RecordArchive(op);
        return Outcome();
      },
      [&](const AuthOp& op) { return ToOutcome(ChangeAuth(op)); },
      [&](const SetupOp& op) { return ToOutcome(ChangeSetup(op)); },
      [&](const VoidOp&) { return ToOutcome(KvError::kVoided); },
      [&](const CopyOp& op) {
        pending_.BeginCommand({});  // the sender is not the author of these changes
        return ToOutcome(standby_.Copy(op, MakeLeaseApplier(), IsFull()));
      },
      [&](const PromoteOp& op) { return Promote(op); },
      [&](const FenceOp& op) {
        return ToOutcome(switchover_.SetFence(op, command.origin, &pending_.batch()));
      },
      [&](const ReleaseLeasesOp&) {
        switchover_.HoldLeases(false, &pending_.batch());
        return Outcome();
      });
}

Result<Outcome> Store::ExpireKeys(uint64_t now_ms) {
  if (KEEL_MUTANT(kKeyExpiresEarly133)) now_ms += 2'000;
  const auto bytes_read = [this](std::string_view key) -> Result<uint64_t> {
    if (tables_.FindIndexedOf(key) == nullptr) return uint64_t{0};
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> head, pending_.FindHead(key));
    return head.value_or(KeyMetadata()).value_bytes;
  };
  KEEL_ASSIGN_OR_RETURN(const auto due, pending_.deadlines().TakeDue(now_ms, bytes_read));
  for (const std::string& key : due) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyMetadata> head, pending_.FindHead(key));
    if (!head.has_value() || head->expires_at_ms == 0 || head->expires_at_ms > now_ms) {
      return DataLoss("the index of deadlines names a key that is not due");
    }
    KEEL_RETURN_IF_ERROR(pending_.Delete(key).status());
  }
  if (options_.counts != nullptr) options_.counts->keys_expired.Add(due.size());
  return Outcome{.answer = DeleteRangeResult{.deleted = due.size()}};
}

LeaseApplier Store::MakeLeaseApplier() {
  return LeaseApplier({.pending = &pending_,
                       .leases = &leases_,
                       .engine = options_.engine,
                       .is_full = IsFull(),
                       .counts = options_.counts,
                       .on_lease = &options_.on_lease});
}

Outcome Store::GrantLease(const LeaseGrantOp& op, const Origin& origin) {
  const bool is_limited = auth_->CheckRoot(origin) != KvError::kNone;
  const uint64_t owner = is_limited ? Checksum(origin.user) | 1 : 0;
  // A user may have as many leases as are still free, which always leaves some to the others.
  if (is_limited && leases_.CountOf(owner) + leases_.leases().size() >= settings_->leases_max()) {
    return Outcome{.error = KvError::kTooManyLeases};
  }
  return MakeLeaseApplier().Grant(op, owner);
}

KvError Store::Compact(const CompactOp& op) {
  if (state_.has_compacted && op.revision <= state_.compacted) return KvError::kCompacted;
  if (op.revision > state_.revision) return KvError::kFutureRevision;
  state_.compacted = op.revision;
  state_.has_compacted = true;
  return KvError::kNone;
}

KvError Store::Purge(const PurgeOp& op) {
  if (op.revision.IsNone()) return KvError::kNone;
  if (Compact({op.revision}) == KvError::kFutureRevision) return KvError::kFutureRevision;
  sessions_.EmptyOutcomesBefore(op.revision, SessionScope());
  return KvError::kNone;
}

Result<Outcome> Store::KeepHistory(const KeepHistoryOp& op) {
  KEEL_ASSIGN_OR_RETURN(const KvError refused,
                        ChangeKeepRules(op, state_.compacted, options_.engine, &pending_.batch()));
  keep_rules_changed_ = state_.applied.Next();
  return Outcome{.error = refused};
}

KvError Store::ChangeAuth(const AuthOp& op) {
  auto changed = std::make_shared<AuthState>(*auth_);
  if (op.action == AuthAction::kRevokeTokens && standby().has_value()) {
    // With an auth revision of its own, a standby would miss the next change at its source.
    changed->RevokeTokenKeys(&pending_.batch());
  } else {
    const KvError refused = changed->Apply(op, &state_, &pending_.batch());
    if (refused != KvError::kNone) return refused;
  }
  auth_ = std::move(changed);
  if (op.action == AuthAction::kUserDelete) sessions_.DropAllOf(op.user, SessionScope());
  return KvError::kNone;
}

KvError Store::ChangeSetup(const SetupOp& op) {
  auto changed = std::make_shared<AuthState>(*auth_);
  const KvError refused = changed->Apply(op, &pending_.batch());
  if (refused == KvError::kNone) auth_ = std::move(changed);
  return refused;
}

void Store::UpdateChainHash(const LogEntry& entry, const Outcome& outcome) {
  std::string& effects = pending_.effects();
  char end[3 * sizeof(uint64_t) + 1];
  EncodeFixed64(end, entry.index.value());
  EncodeFixed64(end + sizeof(uint64_t), entry.term.value());
  EncodeFixed64(end + 2 * sizeof(uint64_t), outcome.revision.value());
  end[3 * sizeof(uint64_t)] = static_cast<char>(outcome.error);
  effects.append(end, sizeof(end));
  state_.chain_hash = Checksum(effects, Checksum(entry.payload, state_.chain_hash));
  const uint64_t index = entry.index.value();
  if (index % kChainEvery != 0) return;
  std::string value;
  AppendFixed64(&value, state_.chain_hash);
  pending_.batch().Put(layout::NumberKey(Family::kChain, index), value);
  if (index > kChainEvery * kChainKept) {
    pending_.batch().Delete(layout::NumberKey(Family::kChain, index - kChainEvery * kChainKept));
  }
}

Result<uint64_t> Store::ChainHashAt(Index index) const {
  std::string value;
  KEEL_ASSIGN_OR_RETURN(
      const bool found,
      options_.engine->Get(layout::NumberKey(Family::kChain, index.value()), &value));
  if (!found || value.size() != 8) {
    return NotFound("no chain hash is kept at index " + std::to_string(index.value()));
  }
  return DecodeFixed64(value.data());
}

}  // namespace keel::kv
