#include "server/archive/archive_source.h"

#include <utility>

#include "base/mutant.h"

namespace keel::server {

ArchiveSource::SourceStatus NodeArchiveSource::Poll() {
  const node::NodeStatus status = node_->status();
  const std::shared_ptr<const kv::ReadView> view = node_->view();
  return {.leads = status.role == raft::Role::kLeader,
          .term = status.term,
          .applied = view->applied(),
          .applied_term = view->applied_term(),
          .revision = view->revision(),
          .log_base = status.log_base,
          .marked = status.archived,
          .owner = view->archive_owner(),
          .is_idle = status.last == view->applied(),
          .time_ms = node_->TimeMs(),
          .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()}};
}

void NodeArchiveSource::Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  node_->ReadLog({.first = piece.first, .size_bytes_max = piece.size_bytes_max}, std::move(done));
}

// Runs on the apply role, so that the view and the numbers of the state belong to the same moment.
// The position comes from the view, because the state is ahead of the view while the member's disk
// is full.
void NodeArchiveSource::ReadState(OnceCallback<State> done) {
  node_->RunOnApply([done = std::move(done)](const node::StateMachine& machine) mutable {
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
