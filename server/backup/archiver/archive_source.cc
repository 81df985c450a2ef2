#include "server/backup/archiver/archive_source.h"

#include <utility>

namespace keel::server {

void NodeArchiveSource::Close() {
  const MutexLock lock(&gate_->mutex);
  gate_->is_open = false;
}

Archiver::Options NodeArchiveSource::WithSettings(Archiver::Options options) const {
  using enum kv::Setting;
  options.address = settings_.TextOr(kArchive, options.address);
  options.has_encryption_at_rest = settings_.has_encryption_at_rest();
  // The value "auto" has the number 0.
  if (const uint64_t interval_ms = settings_.NumberOr(kArchiveInterval, 0))
    options.interval_ms = interval_ms;
  options.base_interval_ms = settings_.NumberOr(kArchiveBaseInterval, options.base_interval_ms);
  options.base_log_bytes = settings_.NumberOr(kArchiveBaseLogBytes, options.base_log_bytes);
  backup::Retention& retention = options.retention;
  retention.retention_ms = settings_.NumberOr(kArchiveRetention, retention.retention_ms);
  retention.daily_bases = settings_.NumberOr(kArchiveDailyBases, retention.daily_bases);
  return options;
}

bool NodeArchiveSource::BelongsTo(const kv::ReadView& view) const {
  return settings_.HasSameArchive(view.settings()) && sealed_ca_ == view.auth().setup().sealed_ca;
}

ArchiveSource::SourceStatus NodeArchiveSource::Poll() {
  const node::NodeStatus status = node_->status();
  const std::shared_ptr<const kv::ReadView> view = node_->view();
  return {.leads = status.role == raft::Role::kLeader,
          .term = status.term,
          .applied = view->applied(),
          .state_hash = view->chain_hash(),
          .log_base = status.log_base,
          .records = view->archive(),
          .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()},
          // A new leader knows the state only when it has applied an entry of its own term.
          .is_ready = !is_paused_ && !(is_replaced_ && is_replaced_()) &&
                      view->applied_term() == status.term && BelongsTo(*view),
          .config = status.config,
          .membership = status.membership,
          .rejected = view->rejected()};
}

void NodeArchiveSource::Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  node_->ReadLog({.first = piece.first, .size_bytes_max = piece.size_bytes_max},
                 [gate = gate_, done = std::move(done)](std::vector<raft::Entry> entries) mutable {
                   const MutexLock lock(&gate->mutex);
                   if (gate->is_open) std::move(done)(std::move(entries));
                 });
}

void NodeArchiveSource::Propose(const kv::ArchiveRecord& record) {
  node_->Propose({.command = Payload::Of(kv::EncodeClusterCommand(record)),
                  .essential = true,
                  .leader_term = node_->term(),
                  .done = [](const node::ProposalOutcome&) {}});
}

}  // namespace keel::server
