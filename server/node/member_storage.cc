#include "server/node/member_storage.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace keel::node {

// A part may get the address of one that is constructed after it, but uses it only later.
MemberStorage::MemberStorage(Links links, RecoveredMember* member)
    : links_(std::move(links)),
      record_({.roles = environment_.roles,
               .log = &writer_,
               .full_disk_retry_us = options_.full_disk_retry_us,
               .on_voided = environment_.on_voided,
               .on_failed = links_.on_failed},
              std::move(member->files)),
      writer_({.roles = environment_.roles,
               .places = &places_,
               .seal_after_us = options_.seal_after_us,
               .full_disk_retry_us = options_.full_disk_retry_us,
               .on_done = links_.on_persisted,
               .on_failed = links_.on_failed},
              std::move(member->log)),
      retention_(
          {.every_ms = options_.retention_every_ms,
           .kept_bytes_min = options_.log_kept_bytes_min,
           .kept_bytes_max = options_.log_kept_bytes_max,
           .archive_hold_bytes_max = options_.archive_hold_bytes_max,
           .patience_ms = options_.catch_up_patience_ms,
           .lag_bytes_max = std::min(8 * options_.log_kept_bytes_min, options_.log_kept_bytes_max)},
          std::move(member->log_sizes)),
      voided_(std::move(member->voided)),
      apply_({.roles = environment_.roles,
              .clock = environment_.clock,
              .places = &places_,
              .marker = environment_.apply_marker.get(),
              .batch_bytes_max = options_.apply_batch_bytes_max,
              .on_applied = [this](AppliedBatch batch) { OnApplied(std::move(batch)); },
              .on_failed = StoreFailureHandler()},
             std::move(member->machine)),
      apply_times_(options_.slow_apply_ms),
      maintenance_({.roles = environment_.roles,
                    .machine = &apply_.machine(),
                    .on_failed = StoreFailureHandler()}),
      defragmentation_([this](std::string* from) { return apply_.machine().Defragment(from); }),
      sender_(SenderOptions()),
      installation_(InstallationOptions()),
      value_repair_({.self = options_.raft.id,
                     .roles = environment_.roles,
                     .machine = &apply_.machine(),
                     .transport = environment_.transport,
                     .on_damaged = environment_.on_value_damaged,
                     .on_repaired = [this](const ValueName& name) { OnValueRepaired(name); },
                     .on_failed = StoreFailureHandler()}),
      fallback_({.core = &core_,
                 .machine = &apply_.machine(),
                 .record = &record_,
                 .can_rebuild = member->can_rebuild,
                 .last_failure = member->rebuild_failure,
                 .is_archive_complete = environment_.is_archive_complete,
                 .on_failed = links_.on_failed,
                 .on_stuck = environment_.on_store_damage}),
      purge_(PurgeOptions()) {}

std::function<void(const Status&)> MemberStorage::StoreFailureHandler() {
  return [this](const Status& status) { installation_.OnStoreFailed(status); };
}

SnapshotSender::Options MemberStorage::SenderOptions() {
  return {.roles = environment_.roles,
          .clock = environment_.clock,
          .seed = options_.raft.seed,
          .chunk_bytes = options_.snapshot_chunk_bytes,
          .chunks_in_flight_max = options_.snapshot_chunks_in_flight_max,
          .bytes_per_s = options_.snapshot_bytes_per_s,
          .resume_ms = options_.snapshot_resume_ms,
          .give_up_ms = options_.snapshot_give_up_ms,
          .send =
              [this](NodeId to, SnapshotChunk chunk) {
                environment_.transport->Send(to, Traffic::kBulk, std::move(chunk));
              },
          .on_progress = [this](NodeId peer,
                                Index last) { retention_.OnSnapshotProgress(peer, last, NowMs()); },
          .on_arrived =
              [this](NodeId peer, const raft::SnapshotMeta& meta) {
                steps_.Add(raft::SnapshotReady{.peer = peer, .meta = meta});
              },
          .on_failed = [this](const raft::SnapshotFailed& failed) { steps_.Add(failed); }};
}

SnapshotInstallation::Options MemberStorage::InstallationOptions() {
  const auto answer = [this](NodeId to, const SnapshotAck& ack) {
    environment_.transport->Send(to, Traffic::kBulk, ack);
  };
  const auto take_room = [this](uint64_t bytes) {
    return disk_.TakeSnapshotChunk(bytes, core_.state_health() == raft::StateHealth::kDamaged,
                                   NowMs());
  };
  const auto on_state_replaced = [this](const std::string& config_entry, Index last) {
    maintenance_.OnStateReplaced();
    return links_.on_state_replaced(config_entry, last);
  };
  const auto on_installed = [this] {
    disk_.OnSnapshotInstalled();
    links_.on_installed();
  };
  const auto on_damage = [this](const Status& damage) {
    if (!damage.ok()) steps_.Add(raft::StateDamaged{});
    if (environment_.on_store_damage) environment_.on_store_damage(damage);
  };
  return {.receiver = {.roles = environment_.roles,
                       .states = environment_.states,
                       .give_up_ms = options_.snapshot_give_up_ms,
                       .answer = answer,
                       .take_room = take_room},
          .core = &core_,
          .log = &writer_,
          .apply = &apply_,
          .record = &record_,
          .on_state_replaced = on_state_replaced,
          .on_installed = on_installed,
          .on_failed = [this](const Status& status) { fallback_.Fail(status); },
          .on_damage = on_damage};
}

Purge::Options MemberStorage::PurgeOptions() {
  const auto on_replaced = [this] {
    maintenance_.OnStateReplaced();
    sender_.FreeStalled();
  };
  return {
      .rewrite = {.roles = environment_.roles,
                  .states = environment_.states,
                  .apply = &apply_,
                  .log = &writer_,
                  .voided = &voided_,
                  .disk = &disk_,
                  .chunk_bytes = options_.snapshot_chunk_bytes,
                  .bytes_per_s = options_.snapshot_bytes_per_s,
                  .on_replaced = on_replaced,
                  .on_failed = links_.on_failed},
      .maintenance = &maintenance_,
      .installation = &installation_,
      .retention = &retention_,
      .files = environment_.files,
      .directory = options_.directory,
      .is_archived = [this](Index last) { return !HasArchive() || machine().archived() >= last; }};
}

bool MemberStorage::HasArchive() const {
  const auto now = view();
  const kv::SettingValue* const address = now->settings().Find(kv::Setting::kArchive);
  return address == nullptr ? options_.expects_archive : !address->text.empty();
}

bool MemberStorage::TakeMessage(CoreMessage* wrapped) {
  raft::Message& message = wrapped->message;
  if (CarriesVoided(message) && message.term >= core_.term()) {
    const Result<bool> has_changed =
        voided_.Follow(message.term, wrapped->voided, core_.log(), core_.commit());
    if (!has_changed.ok()) {
      links_.on_failed(has_changed.status());
      return false;
    }
    if (*has_changed) record_.SaveVoided(voided_.list());
  }
  if (!wrapped->log_needed_after.IsNone() && message.term >= core_.term()) {
    retention_.SetNeededAfter(wrapped->log_needed_after);
  }
  if (auto* const reply = std::get_if<raft::HeartbeatReply>(&message.body))
    reply->is_full = wrapped->disk.is_full;
  const bool is_heartbeat = std::holds_alternative<raft::HeartbeatRequest>(message.body);
  if (is_heartbeat && message.term >= core_.term()) {
    disk_.SetNeed(wrapped->disk_need);
    if (disk_.MustDropStore(wrapped->disk_need)) installation_.DropStore();
  }
  if (message.from == core_.leader() && !disk_.TakeMessage(&message, retention_.sizes(), NowMs()))
    return false;
  return installation_.MayPassToCore(message);
}

void MemberStorage::LeadVoided() {
  if (voided_.Lead(core_.log())) record_.SaveVoided(voided_.list());
}

void MemberStorage::Write(raft::Persist* persist) {
  retention_.OnWrite(*persist);
  installation_.Write(std::move(*persist));
}

void MemberStorage::Apply(std::vector<raft::Entry>* committed) {
  if (committed->empty()) return;
  apply_times_.OnCommitted(committed->back().index, NowMs());
  ReplaceVoided(voided_.list(), *committed);
  if (!record_.is_saving_voided()) return apply_.Apply(std::move(*committed));
  // A start without the list would think that this member has applied the original commands.
  record_.AfterVoided(
      [this, entries = std::move(*committed)]() mutable { apply_.Apply(std::move(entries)); });
}

void MemberStorage::OnApplied(AppliedBatch batch) {
  steps_.Add(raft::Applied{batch.through});
  const bool is_slow = apply_times_.OnApplied(&batch, NowMs());
  if (is_slow && environment_.on_slow_apply) environment_.on_slow_apply(batch);
  links_.on_applied(std::move(batch));
}

void MemberStorage::OnValueRepaired(const ValueName& name) {
  fallback_.OnPeerHelps();
  if (environment_.on_value_repaired) environment_.on_value_repaired(name);
}

void MemberStorage::StartFetches(const raft::Output& out) {
  for (const raft::EntriesWanted& wanted : out.entries_wanted) {
    // A peer can get a snapshot instead, but only of committed entries.
    const bool is_required = wanted.peer.IsNone() || wanted.first > core_.commit();
    writer_.Read({.first = wanted.first,
                  .size_bytes_max = wanted.size_bytes_max,
                  .is_required = is_required},
                 [this, wanted](std::vector<raft::Entry> entries) {
                   steps_.Add(raft::EntriesFetched{
                       .peer = wanted.peer, .first = wanted.first, .entries = std::move(entries)});
                 });
  }
  for (const raft::SnapshotWanted& wanted : out.snapshots_wanted) sender_.Want(wanted, view());
  sender_.BeginWanted(core_);
}

void MemberStorage::ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  environment_.roles.node->Post([this, piece, done = std::move(done)]() mutable {
    writer_.Read(
        {.first = piece.first, .size_bytes_max = piece.size_bytes_max, .is_required = true},
        [this, done = std::move(done)](std::vector<raft::Entry> entries) mutable {
          ReplaceVoided(voided_.list(), entries);
          std::move(done)(std::move(entries));
        });
  });
}

void MemberStorage::RequestLogCompaction(Index skipped) {
  const Index durable = apply_.machine().durable();
  if (retention_.NeedsSync({.applied = core_.applied(), .durable = durable})) apply_.Sync();
  retention_.TrackArchive(HasArchive() ? apply_.machine().archived() : durable, NowMs());
  const Index target = std::min(retention_.Target(durable, skipped), purge_.needs_log_after());
  if (target > core_.log().base().index) steps_.Add(raft::Compact{target});
}

void MemberStorage::CompactLog(const MembershipManager& members) {
  const raft::Position base = core_.log().base();
  if (!retention_.MoveBase(base.index)) return;
  sender_.OnLogCompacted(base.index);
  record_.SaveConfig(base, core_.configs().At(base.index)->Encode(members.membership()->Encode()),
                     [this, base] {
                       if (!links_.shutdown.is_closed()) writer_.Compact(base);
                     });
}

void MemberStorage::AwaitCompaction(OnceCallback<Status> done) {
  environment_.roles.node->Post(
      [this, done = std::move(done)]() mutable { maintenance_.AwaitCompaction(std::move(done)); });
}

void MemberStorage::Defragment(Executor* executor, OnceCallback<Status> done) {
  environment_.roles.node->Post([this] { sender_.FreeStalled(); });
  auto rewrite = [this, executor, done = std::move(done)](const Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    executor->Post([this, executor, done = std::move(done)]() mutable {
      defragmentation_.Request(executor, std::move(done));
    });
  };
  AwaitCompaction([this, rewrite = std::move(rewrite)](const Status& status) mutable {
    if (!status.ok()) return rewrite(status);
    maintenance_.FreeSpace(std::move(rewrite));
  });
}

void MemberStorage::Maintain() {
  if (installation_.is_store_usable()) maintenance_.Advance();
  maintenance_.FlushWhenIdle(core_.log().last().index);
  value_repair_.RequestDamaged(core_.config());
  fallback_.CheckStore(NowMs());
  purge_.Advance();
}

void MemberStorage::Close(std::function<bool()> is_clean, OnceCallback<Status> done) {
  writer_.Close([this, is_clean, done = std::move(done)](Status log) mutable {
    apply_.Close([this, is_clean, done = std::move(done),
                  log = std::move(log)](const Status& state) mutable {
      if (!log.ok() || !state.ok() || !is_clean()) return std::move(done)(log.ok() ? state : log);
      record_.MarkStop(view()->applied(),
                       [done = std::move(done)]() mutable { std::move(done)(Status()); });
    });
  });
}

}  // namespace keel::node
