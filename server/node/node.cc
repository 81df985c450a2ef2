// Requests to a node, and its shutdown.
#include "server/node/node.h"

#include <utility>

namespace keel::node {

void Node::Start() {
  environment_.roles.node->Post([this] {
    Feed(raft::Tick{});
    CatchUp();
    SchedulePeriodicTasks();
  });
}

void Node::Propose(Request request, ProposalDone done) {
  PendingProposals::Proposal proposal{.command = Payload::Of(std::move(request.command)),
                                      .essential = request.essential,
                                      .leader_term = request.leader_term,
                                      .done = std::move(done),
                                      .check = request.check};
  Post([this, proposal = std::move(proposal)]() mutable { TakeProposals({&proposal, 1}); });
}

void Node::Read(ReadDone done) {
  environment_.roles.node->Post(
      [this, done = std::move(done)]() mutable { TakeRead(std::move(done)); });
}

void Node::Submit(RequestBatch batch) {
  environment_.roles.node->Defer([this, batch = std::move(batch)]() mutable {
    TakeProposals(batch.proposals);
    for (ReadDone& done : batch.reads) TakeRead(std::move(done));
  });
}

void Node::TakeRead(ReadDone done, ReadWait wait) {
  if (shutdown_.is_closed()) return std::move(done)(raft::ReadRefusal::kNoLeader, {});
  const std::optional<raft::ReadId> id = reads_.Add(std::move(done), NowMs(), wait);
  if (!id.has_value()) return;
  // Reads that are requested between two steps share one event. It has the time of the last one,
  // because the leader's lease may have ended since the first.
  auto* last = inputs_.empty() ? nullptr : std::get_if<raft::ReadRequest>(&inputs_.back().event);
  if (last != nullptr) {
    last->ids.push_back(*id);
    inputs_.back().now = raft::Instant(NowMs());
  } else {
    Feed(raft::ReadRequest{{*id}});
  }
}

// Any linearizable read proves that the state is complete.
void Node::CatchUp() {
  if (holds_state() || reads_.size() > 0 || shutdown_.has_begun()) return;
  TakeRead([](const ReadOutcome&, const ReadTimes&) {});
}

// The leader may hold back entries for this member. A read makes it send them, and tells it about
// the watcher.
void Node::OnFirstWatcher() {
  environment_.roles.node->Post([this] {
    if (!leading_ && !leader_.IsNone()) TakeRead([](const ReadOutcome&, const ReadTimes&) {});
  });
}

void Node::ChangeMembers(MemberChange change, ProposalDone done) {
  environment_.roles.node->Post(
      [this, change = std::move(change), done = std::move(done)]() mutable {
        members_->Change(std::move(change), std::move(done));
      });
}

void Node::TransferLeadership(NodeId target, OnceCallback<raft::TransferOutcome> done) {
  environment_.roles.node->Post([this, target, done = std::move(done)]() mutable {
    transfers_.push_back(std::move(done));
    Feed(raft::TransferLeadership{target});
  });
}

void Node::ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done) {
  environment_.roles.node->Post([this, piece, done = std::move(done)]() mutable {
    writer_->Read({.first = piece.first, .size_bytes_max = piece.size_bytes_max},
                  [this, done = std::move(done)](std::vector<raft::Entry> entries) mutable {
                    ReplaceVoided(voided_.list(), entries);
                    std::move(done)(std::move(entries));
                  });
  });
}

void Node::AwaitCompaction(OnceCallback<Status> done) {
  environment_.roles.node->Post([this, done = std::move(done)]() mutable {
    compaction_.Await(&apply_.machine(), std::move(done));
  });
}

void Node::Defragment(Executor* executor, OnceCallback<Status> done) {
  environment_.roles.node->Post([this] { sender_.FreeStalled(Index(UINT64_MAX)); });
  auto rewrite = [this, executor, done = std::move(done)](const Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    executor->Post([this, executor, done = std::move(done)]() mutable {
      defragmentation_.Request(executor, std::move(done));
    });
  };
  AwaitCompaction([this, rewrite = std::move(rewrite)](const Status& status) mutable {
    if (!status.ok()) return rewrite(status);
    maintenance_.FreeSpace(&apply_.machine(), std::move(rewrite));
  });
}

NodeStatus Node::status() const {
  const std::lock_guard lock(status_mutex_);
  return status_;
}

void Node::OnPeerLost(const Loss& loss) {
  environment_.roles.node->Post([this, loss] {
    pending_.OnLeaderLost(loss.peer, UnknownReason::kLinkLost, NowMs());
    members_->OnLeaderLost(loss.peer, UnknownReason::kLinkLost);
    members_->ForgetVersionMax(loss.peer);
    lease_requests_.OnLost(loss.peer);
    pacer_.OnPeerLost(loss.peer);
    if (loss.refused) shutdown_.OnConnectionRefused(loss.peer);
    Feed(raft::PeerLost{.peer = loss.peer, .refused = loss.refused});
  });
}

void Node::OnPeerMessage(NodeId from, PeerMessage message) {
  // The message is on the heap because g++ 12 wrongly reports a variant that is moved within a
  // lambda as uninitialised.
  auto boxed = std::make_unique<PeerMessage>(std::move(message));
  environment_.roles.node->Post([this, from, boxed = std::move(boxed)]() mutable {
    if (shutdown_.is_closed()) {
      // The sender may not know the new leader yet. The refusal proves that its proposals were not
      // executed, so it can send them there.
      if (const auto* forward = std::get_if<Forward>(boxed.get())) RefuseForward(from, *forward);
      return;
    }
    shutdown_.OnMessage(from);
    struct Visitor {
      Node& node;
      NodeId from;
      void operator()(CoreMessage& m) const {
        if (m.wall_ms != 0) {
          node.cluster_clock_.Note(from, m.wall_ms, node.NowMs());
          node.pacer_.SetUnwatched(from, m.is_unwatched);
          node.members_->SetVersionMax(from, m.version_max);
        }
        // A peer may send only its own messages, not those of other members.
        if (m.message.from == from && node.AdoptVoided(m) && node.MayPassToCore(m.message))
          node.Feed(std::move(m.message));
      }
      void operator()(const Forward& m) const { node.OnForward(from, m); }
      void operator()(const ForwardReply& m) const { node.OnForwardReply(from, m); }
      void operator()(SnapshotChunk& m) const {
        // A member that has lost its state also needs a snapshot that ends where its log begins.
        const Index applied = node.core_->state_lost() ? Index() : node.core_->applied();
        node.receiver_.OnChunk(from, std::move(m), applied);
      }
      void operator()(const SnapshotAck& m) const { node.sender_.OnAck(from, m); }
      void operator()(const LeaseRequest& m) const { node.OnLeaseRequest(from, m); }
      void operator()(const LeaseReply& m) const { node.lease_requests_.OnReply(from, m); }
      void operator()(const MemberChangeRequest& m) const { node.members_->OnRequest(from, m); }
      void operator()(const MemberChangeReply& m) const { node.members_->OnReply(m); }
      void operator()(const ChainHashes& m) const { node.OnChainHashes(from, m); }
      void operator()(ValueRequest& m) const { node.OnValueRequest(from, std::move(m)); }
      void operator()(ValueReply& m) const { node.OnValueReply(std::move(m)); }
    };
    std::visit(Visitor{*this, from}, *boxed);
  });
}

// ---- the end ----

void Node::Stop(OnceCallback<Status> done) {
  environment_.roles.node->Post(
      [this, done = std::move(done)]() mutable { BeginStop(std::move(done)); });
}

// Requests that arrive during the transfer are held, forwarded to the new leader, and answered here
// once they are applied.
void Node::BeginStop(OnceCallback<Status> done) {
  shutdown_.Begin({.is_leader = leading_, .now_ms = NowMs()}, std::move(done));
  members_->StopAccepting();
  if (leading_) Feed(raft::TransferLeadership{});
  MaybeFinishStop();
}

void Node::MaybeFinishStop() {
  if (!shutdown_.has_begun() || shutdown_.is_closed()) return;
  const bool has_requests = pending_.size() > 0 || reads_.size() > 0;
  const bool must_wait = shutdown_.MustWait(
      core_->config(), {.is_leader = leading_, .has_requests = has_requests, .now_ms = NowMs()});
  if (!must_wait) FinishStop();
}

void Node::FinishStop() {
  if (shutdown_.is_closed()) return;
  shutdown_.Close();
  pacer_.Reset();
  leases_.SetTerm(Term());
  pending_.Shutdown();
  reads_.Shutdown();
  lease_requests_.Shutdown();
  compaction_.Shutdown();
  maintenance_.Shutdown();
  members_->Shutdown();
  inputs_.clear();
  deferred_messages_.clear();
  writer_->Close([this](Status log) {
    apply_.Close([this, log = std::move(log)](const Status& state) {
      if (log.ok() && state.ok() && shutdown_.has_begun() && holds_state()) return MarkCleanStop();
      shutdown_.Finish(log.ok() ? state : log);
    });
  });
}

// If the mark cannot be written, the next start only has to wait for a leader.
void Node::MarkCleanStop() {
  environment_.roles.wal->Post([this, shown = view()->applied()] {
    (void)files_->MarkStop(shown);
    Post([this] { shutdown_.Finish({}); });
  });
}

}  // namespace keel::node
