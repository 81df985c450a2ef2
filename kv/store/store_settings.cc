// The part of Store that applies the commands of operators and of the archive: settings, the
// definitions of tables, and the promotion of a standby.
#include <algorithm>
#include <utility>

#include "kv/command/traits.h"
#include "kv/store/store.h"
#include "kv/store/table_applier.h"
#include "kv/table/skip_ids.h"

namespace keel::kv {

Outcome Store::ChangeSettings(const SettingsOp& op) {
  Settings changed = *settings_;
  if (!changed.Apply(op)) return {.error = KvError::kBadCommand};
  changed.Save(&pending_.batch());
  if (std::ranges::count(op.changes, Setting::kMaxKeptHistoryBytes, &SettingChange::id) > 0) {
    keep_rules_changed_ = state_.applied.Next();
  }
  UseSettings(std::move(changed));
  return {};
}

void Store::UseSettings(Settings settings) {
  sessions_.SetBytesMax(
      settings.NumberOr(Setting::kMaxSessionBytes, options_.sessions.table_bytes_max));
  settings_ = std::make_shared<Settings>(std::move(settings));
}

void Store::RecordArchive(const ArchiveRecord& record) {
  if (!archive_->IsNext(record)) return;
  auto changed = std::make_shared<ArchiveRecords>(*archive_);
  changed->Set(record, &pending_.batch());
  archive_ = std::move(changed);
}

Result<Outcome> Store::ChangeTables(const TableOp& op, const Origin& origin) {
  const bool is_root = auth_->CheckRoot(origin) == KvError::kNone;
  return TableApplier({&tables_, &pending_, &state_, IsFull(), is_root}).Apply(op);
}

Status Store::TakeOverTables(bool rebuilds) {
  KEEL_ASSIGN_OR_RETURN(tables_, LoadTables(key_map_));
  if (!rebuilds) return {};
  // Each table gets a revision, from which its indexes take their new ids.
  for (const auto& [prefix, table] : decltype(tables_.by_prefix)(tables_.by_prefix)) {
    KEEL_RETURN_IF_ERROR(TableApplier({&tables_, &pending_, &state_}).Rebuild(table));
    pending_.EndCommand();
  }
  return {};
}

Result<Outcome> Store::Promote(const PromoteOp& op) {
  const StandbyState old = standby().value_or(StandbyState());
  KEEL_ASSIGN_OR_RETURN(const KvError refused, standby_.Promote(op));
  if (refused != KvError::kNone) return Outcome{.error = refused};
  KEEL_RETURN_IF_ERROR(TakeOverTables(old.is_from_etcd));
  KEEL_ASSIGN_OR_RETURN(const std::vector<PutOp> counters,
                        PlanSkippedIds(TxnKeys(&pending_, state_), op.skipped_ids));
  for (const PutOp& put : counters) KEEL_RETURN_IF_ERROR(pending_.Put(put));
  if (op.bump_revision == 0) switchover_.SetPredecessor(old.source_id, &pending_.batch());
  if (!op.holds_leases) return Outcome();
  switchover_.HoldLeases(true, &pending_.batch());
  // Held leases are renewed without a clock, so no checkpoint may shorten them afterwards.
  LeaseCheckpointOp clearing;
  for (const auto& [id, lease] : leases_.leases()) {
    if (lease.remaining_s != 0) clearing.remainders.push_back({.id = id});
  }
  MakeLeaseApplier().Checkpoint(clearing);
  return Outcome();
}

// Without logins every client is root, so the note tells the operator from the applications.
bool Store::IsRefusedAsReadOnly(const Command& command) const {
  if (settings_->NumberOr(Setting::kReadOnly, 0) == 0) return false;
  // Instances must stay listed, or their callers would fail.
  const auto* const put = std::get_if<PutOp>(&command.operation);
  if (put != nullptr && !put->lease.IsNone() &&
      (put->key.starts_with("services/") || put->key.starts_with("__keel/instances/")))
    return false;
  return AnyPart(TraitsOfCommand(command.operation), &OpTraits::Writes) &&
         !(command.origin.note.starts_with("recovery") &&
           auth_->CheckRoot(command.origin) == KvError::kNone);
}

}  // namespace keel::kv
