#include "server/archive/archive_source.h"

#include <utility>

#include "base/mutant.h"

namespace keel::server {

void NodeArchiveSource::Close() {
  const MutexLock lock(&gate_->mutex);
  gate_->is_open = false;
}

template <class Value>
OnceCallback<Value> NodeArchiveSource::UnlessClosed(OnceCallback<Value> done) const {
  return [gate = gate_, done = std::move(done)](Value value) mutable {
    const MutexLock lock(&gate->mutex);
    if (gate->is_open) std::move(done)(std::move(value));
  };
}

Archiver::Options NodeArchiveSource::WithSettings(Archiver::Options options) const {
  using enum kv::Setting;
  // The value "auto" has the number 0.
  if (const uint64_t interval_ms = settings_.NumberOr(kArchiveInterval, 0))
    options.interval_ms = interval_ms;
  options.base_interval_ms = settings_.NumberOr(kArchiveBaseInterval, options.base_interval_ms);
  options.retention_ms = settings_.NumberOr(kArchiveRetention, options.retention_ms);
  options.daily_bases = settings_.NumberOr(kArchiveDailyBases, options.daily_bases);
  return options;
}

ArchiveSource::SourceStatus NodeArchiveSource::Poll() {
  const node::NodeStatus status = node_->status();
  const std::shared_ptr<const kv::ReadView> view = node_->view();
  const kv::SettingValue* const address = settings_.Find(kv::Setting::kArchive);
  const bool is_mark_of_old_address = address != nullptr && status.archived < address->since;
  return {.leads = status.role == raft::Role::kLeader,
          .term = status.term,
          .applied = view->applied(),
          .applied_term = view->applied_term(),
          .revision = view->revision(),
          .log_base = status.log_base,
          .marked = is_mark_of_old_address ? Index() : status.archived,
          .owner = view->archive_owner(),
          .is_idle = status.last == view->applied(),
          .time_ms = node_->TimeMs(),
          .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()},
          // A new leader knows the settings only when it has applied an entry of its own term.
          .has_current_settings = !is_paused_ && view->applied_term() == status.term &&
                                  settings_.HasSameArchive(view->settings())};
}

void NodeArchiveSource::Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  node_->ReadLog({.first = piece.first, .size_bytes_max = piece.size_bytes_max},
                 UnlessClosed(std::move(done)));
}

// Runs on the apply role, so that the view and the numbers of the state belong to the same moment.
// The position comes from the view, because the state is ahead of the view while the member's disk
// is full.
void NodeArchiveSource::ReadState(OnceCallback<State> done) {
  node_->RunOnApply(
      [done = UnlessClosed(std::move(done))](const node::StateMachine& machine) mutable {
        auto view = machine.view();
        const backup::BasePosition place{
            .index = KEEL_MUTANT(kArchiveBaseAhead) ? view->applied().Next() : view->applied(),
            .term = view->applied_term(),
            .revision = view->revision(),
            .time_ms = view->clock().time_ms};
        std::move(done)({.view = std::move(view), .place = place});
      });
}

void NodeArchiveSource::Mark(const kv::ArchiveMarkOp& mark) {
  node_->Propose({.command = Payload::Of(kv::EncodeClusterCommand(mark)),
                  .essential = true,
                  .leader_term = node_->term(),
                  .done = [](const node::ProposalOutcome&) {}});
}

}  // namespace keel::server
