#include "kv/store/standby.h"

#include <algorithm>
#include <limits>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "base/coding.h"
#include "kv/index/kept_history.h"
#include "kv/index/layout.h"

namespace keel::kv {

namespace {

// Clients get revisions as signed numbers, and the cluster needs room for further ones.
constexpr uint64_t kCopiedRevisionMax = std::numeric_limits<int64_t>::max() / 2;

// Returns whether `next` may follow `old`, which has version 0 if the key does not exist.
bool Continues(const KeyMetadata& old, const KeyValue& next, Revision compacted) {
  if (next.key.empty() || next.mod == old.mod) return false;
  // A transaction of etcd can delete a key and create it again.
  if (next.version == 1) return next.create == next.mod;
  if (old.version != 0) {
    return next.version == 0 || (next.version == old.version + 1 && next.create == old.create);
  }
  return next.mod <= compacted && next.create < next.mod;
}

// `keelctl cluster init` leaves a user that only a certificate opens. Such a cluster stays closed
// even if its source has no logins.
bool HasOnlyFirstUser(const AuthState& auth) {
  return !auth.setup().sealed_ca.empty() && auth.users().size() == 1 &&
         auth.users().begin()->second.password_hash.empty();
}

}  // namespace

std::string Standby::NameKey(std::string_view rest) const {
  return layout::NameKey(Family::kState, kStandbyName).append(rest);
}

Status Standby::Load() {
  std::string record;
  KEEL_ASSIGN_OR_RETURN(const bool found, parts_.engine->Get(NameKey(), &record));
  if (!found) return {};
  ByteReader reader(record);
  uint64_t numbers[6] = {};
  for (uint64_t& number : numbers) reader.ReadVarint64(&number);
  state_ = {.source_id = numbers[0],
            .is_loading = numbers[1] != 0,
            .compacted = Revision(numbers[2]),
            .source_revision = Revision(numbers[3]),
            .complete_at_ms = numbers[4],
            .is_from_etcd = numbers[5] != 0};
  return reader.AtEnd() ? Status() : UndecodableRecord(NameKey());
}

// With two senders, an update may be older than the previous one. But a time far in the future came
// from a wrong clock, and must not make all later updates seem old.
bool Standby::IsOutdated(const SourceUpdate& update) const {
  const uint64_t now_ms = std::max(parts_.store->clock.time_ms, update.complete_at_ms);
  return state_.has_value() && update.complete_at_ms < state_->complete_at_ms &&
         state_->complete_at_ms <= now_ms + kCallerSkewMsMax;
}

Status Standby::SaveState(const SourceUpdate& update) {
  const StandbyState old = state_.value_or(StandbyState());
  state_ = {
      .source_id = update.source_id,
      .is_loading = update.is_loading,
      .compacted = std::max(old.compacted, update.compacted),
      .source_revision = std::max({old.source_revision, update.source_revision, update.through}),
      .complete_at_ms = IsOutdated(update) ? old.complete_at_ms : update.complete_at_ms,
      .is_from_etcd = old.is_from_etcd || update.is_from_etcd};
  std::string record;
  for (const uint64_t number :
       {state_->source_id, uint64_t{state_->is_loading}, state_->compacted.value(),
        state_->source_revision.value(), state_->complete_at_ms, uint64_t{state_->is_from_etcd}}) {
    AppendVarint64(&record, number);
  }
  parts_.pending->batch().Put(NameKey(), record);
  // The compacted revision of a store is never above its current one.
  StoreState& store = *parts_.store;
  store.compacted = std::max(store.compacted, std::min(state_->compacted, store.revision));
  store.has_compacted |= !store.compacted.IsNone();
  if (!old.is_loading && !update.is_loading) return {};
  // The first copy lacks the changes that its source has compacted.
  return RaiseKeepRules(store.compacted, parts_.engine, &parts_.pending->batch());
}

Result<std::string> Standby::TakeParts(uint64_t count) {
  const std::string prefix = NameKey("-part");
  const auto iterator = parts_.engine->Iterate({.fill_cache = false});
  std::string bytes;
  for (iterator->Seek(prefix); iterator->Valid() && iterator->key().starts_with(prefix);
       iterator->Next()) {
    if (DecodeBigEndian64(iterator->key().substr(prefix.size())) < count)
      bytes += iterator->value();
    parts_.pending->batch().Delete(iterator->key());
  }
  KEEL_RETURN_IF_ERROR(iterator->status());
  return bytes;
}

Result<KvError> Standby::Copy(const CopyOp& op, LeaseApplier leases, bool is_full) {
  if (op.part >= op.parts) return KvError::kBadCommand;
  if (op.parts > 1 && !state_.has_value()) return KvError::kNotStandby;
  if (op.part + 1 < op.parts) {
    if (is_full) return KvError::kNoSpace;
    std::string key = NameKey("-part");
    AppendBigEndian64(&key, op.part);
    parts_.pending->batch().Put(key, op.bytes);
    return KvError::kNone;
  }
  std::string bytes;
  if (op.parts > 1) {
    KEEL_ASSIGN_OR_RETURN(bytes, TakeParts(op.part));
  }
  // Two senders may have mixed their parts.
  if (Checksum(bytes.append(op.bytes)) != op.checksum) return KvError::kStandbyHasMoved;
  std::optional<SourceUpdate> update = DecodeUpdate(bytes);
  if (!update.has_value()) return KvError::kBadCommand;
  // An update without changes is still true if another sender has moved the standby on.
  if (state_.has_value() && !state_->is_loading && !update->is_loading &&
      update->through == update->after) {
    update->after = update->through = std::max(update->after, parts_.store->revision);
  }
  if (const KvError bad = CheckPosition(*update, is_full); bad != KvError::kNone) return bad;
  KEEL_ASSIGN_OR_RETURN(const bool continues, ContinuesHistory(*update));
  if (!continues) return KvError::kUpdateDoesNotFit;
  if (IsOutdated(*update)) update->has_all_leases = false;
  const bool replaces_first_user =
      update->is_loading && !update->auth.revision.IsNone() && HasOnlyFirstUser(**parts_.auth);
  if (replaces_first_user || update->auth.revision >= (*parts_.auth)->revision()) {
    std::optional<AuthState> auth = (*parts_.auth)->MakeSuccessor(update->auth);
    if (!auth.has_value()) return KvError::kInvalidAuthManagement;
    auth->SaveOver(**parts_.auth, parts_.store, &parts_.pending->batch());
    *parts_.auth = std::make_shared<const AuthState>(std::move(*auth));
  }
  KEEL_RETURN_IF_ERROR(CopyLeases(*update, &leases));
  KEEL_RETURN_IF_ERROR(CopyChanges(&*update, &leases));
  KEEL_RETURN_IF_ERROR(SaveState(*update));
  return KvError::kNone;
}

bool Standby::IsStoreNew() const {
  return parts_.store->revision == Revision(1) &&
         ((*parts_.auth)->users().empty() || HasOnlyFirstUser(**parts_.auth)) &&
         parts_.leases->leases().empty();
}

KvError Standby::CheckPosition(const SourceUpdate& update, bool is_full) {
  if (!state_.has_value() && !(IsStoreNew() && update.is_loading)) return KvError::kNotStandby;
  if (state_.has_value() && state_->source_id != update.source_id) return KvError::kOtherSource;
  if (update.after != parts_.store->revision) return KvError::kStandbyHasMoved;
  if (update.through < update.after || update.through.value() > kCopiedRevisionMax) {
    return KvError::kBadCommand;
  }
  for (const CopiedLease& lease : update.leases) {
    if (lease.id.IsNone() || lease.ttl_s == 0 || lease.ttl_s > kLeaseTtlMax) {
      return KvError::kBadCommand;
    }
  }
  const auto is_put = [](const KeyValue& change) { return change.version != 0; };
  return is_full && std::ranges::any_of(update.changes, is_put) ? KvError::kNoSpace
                                                                : KvError::kNone;
}

Result<bool> Standby::ContinuesHistory(const SourceUpdate& update) {
  const Revision compacted = update.is_loading ? update.compacted : Revision();
  std::unordered_map<std::string_view, KeyMetadata> heads;
  Revision lowest = update.after.Next();
  for (const KeyValue& change : update.changes) {
    if (change.mod < lowest || change.mod > update.through) return false;
    lowest = change.mod;
    const auto [head, is_first] = heads.try_emplace(change.key);
    if (is_first) {
      KEEL_ASSIGN_OR_RETURN(const auto stored, parts_.pending->FindHead(change.key));
      head->second = stored.value_or(KeyMetadata());
    }
    if (!Continues(head->second, change, compacted)) return false;
    head->second = {.mod = change.mod, .create = change.create, .version = change.version};
  }
  return true;
}

Status Standby::CopyLeases(const SourceUpdate& update, LeaseApplier* leases) {
  const std::map<LeaseId, Lease>& table = parts_.leases->leases();
  std::set<LeaseId> listed;
  for (const CopiedLease& copy : update.leases) {
    listed.insert(copy.id);
    const Lease lease{.ttl_s = copy.ttl_s, .remaining_s = std::min(copy.remaining_s, copy.ttl_s)};
    const auto old = table.find(copy.id);
    if (old == table.end() || old->second != lease) leases->Set(copy.id, lease);
  }
  if (!update.has_all_leases) return {};
  std::vector<LeaseId> others;
  for (const auto& [id, lease] : table) {
    if (!listed.contains(id)) others.push_back(id);
  }
  for (const LeaseId id : others) {
    KEEL_ASSIGN_OR_RETURN(const auto keys, AttachedKeys(parts_.engine, id));
    if (keys.empty()) leases->Remove(id);
  }
  return {};
}

Status Standby::CopyChanges(SourceUpdate* update, LeaseApplier* leases) {
  PendingWrites& pending = *parts_.pending;
  for (const KeyValue& change : update->changes) {
    if (!pending.changed() || change.mod != pending.revision()) {
      pending.EndCommand();
      pending.SkipTo(change.mod.Prev());
    }
    // Old versions name leases that have ended. If a current one does, its key stays, as in etcd.
    if (change.version != 0 && !change.lease.IsNone() && !parts_.leases->Contains(change.lease)) {
      leases->Set(change.lease, {.ttl_s = kLeaseTtlMax});
    }
    KEEL_RETURN_IF_ERROR(pending.Copy(change));
  }
  pending.EndCommand();
  pending.SkipTo(update->through);
  return {};
}

Result<KvError> Standby::Promote(const PromoteOp& op) {
  if (!state_.has_value()) return KvError::kNotStandby;
  if (state_->is_loading) return KvError::kStandbyIsLoading;
  if (op.bump_revision > kCopiedRevisionMax / 2) return KvError::kBadCommand;
  KEEL_RETURN_IF_ERROR(TakeParts(0).status());
  parts_.pending->batch().Delete(NameKey());
  state_.reset();
  if (op.bump_revision == 0) return KvError::kNone;
  // Clients may have seen later revisions of the source, which must not stand for other data here.
  StoreState& store = *parts_.store;
  parts_.pending->SkipTo(store.revision + op.bump_revision);
  store.compacted = store.restored = store.revision;
  store.has_compacted = true;
  return KvError::kNone;
}

}  // namespace keel::kv
