#include "server/node/snapshots/snapshot_receiver.h"

#include <utility>

#include "base/check.h"

namespace keel::node {

void SnapshotReceiver::OnChunk(NodeId from, SnapshotChunk chunk, Index applied) {
  const bool is_known = transfer_ != 0 && chunk.transfer == transfer_ && from == from_;
  if (is_known) silent_since_ms_.reset();
  if (chunk.bytes.empty()) {
    // A progress request arrives after the chunks that were sent before it.
    SnapshotAck ack = ProgressOf(chunk.transfer);
    ack.misses_chunks = ack.received_count < chunk.number;
    return options_.answer(from, ack);
  }
  if (!is_known) {
    const bool begins = chunk.number == 0 && chunk.transfer != 0;
    if (!begins || held_ || finishing_) return options_.answer(from, ProgressOf(chunk.transfer));
    Begin(from, chunk, applied);
  }
  const bool is_next = !complete_ && chunk.number == count_ + queue_.size();
  if (!is_next || queue_.size() >= options_.chunks_queued_max) {
    return options_.answer(from, ProgressOf(chunk.transfer));
  }
  queue_.push_back(std::move(chunk.bytes));
  AddNext();
}

void SnapshotReceiver::Begin(NodeId from, const SnapshotChunk& chunk, Index applied) {
  from_ = from;
  transfer_ = chunk.transfer;
  last_ = chunk.last;
  count_ = 0;
  complete_ = false;
  adding_ = false;
  silent_since_ms_.reset();
  queue_.clear();
  // Destroy the previous engine on the transfer role, where it was used.
  options_.roles.transfer->Post([before = std::move(incoming_)]() mutable { before.reset(); });
  incoming_ = std::make_shared<Incoming>();
  incoming_->applied = applied;
}

// A transfer survives a long network failure, so silence alone means little.
void SnapshotReceiver::RunPeriodicTasks(const Now& now) {
  if (transfer_ == 0 || held_ || adding_) return;
  if (!silent_since_ms_.has_value()) silent_since_ms_ = now.now_ms;
  const bool has_moved_on =
      (!now.leader.IsNone() && now.leader != from_) || now.applied >= last_.index;
  const uint64_t patience_ms = has_moved_on ? options_.abandoned_ms : options_.give_up_ms;
  if (now.now_ms >= *silent_since_ms_ + patience_ms) Discard();
}

// If the removal fails, the next snapshot or the next start repeats it.
void SnapshotReceiver::Discard() {
  transfer_ = 0;
  queue_.clear();
  options_.roles.transfer->Post([this, incoming = std::move(incoming_)] {
    if (incoming != nullptr) incoming->installer.reset();
    (void)options_.states->RemoveIncoming();
  });
}

void SnapshotReceiver::ActivateEmptyState(OnceCallback<Status> done) {
  Discard();
  options_.roles.transfer->Post([this, done = std::move(done)]() mutable {
    const Result<std::unique_ptr<kv::Engine>> empty = options_.states->OpenIncoming();
    Status status = empty.ok() ? (*empty)->Sync() : empty.status();
    if (status.ok()) status = options_.states->ActivateIncoming();
    options_.roles.node->Post(
        [status, done = std::move(done)]() mutable { std::move(done)(status); });
  });
}

// A chunk stays at the front of the queue until it has been written, because the receiver must not
// report it as written earlier.
void SnapshotReceiver::AddNext() {
  if (adding_ || queue_.empty()) return;
  if (!options_.take_room(queue_.front().size())) {
    return OnAdded(transfer_, ResourceExhausted("the disk has no room"), /*complete=*/false);
  }
  adding_ = true;
  options_.roles.transfer->Post(
      [this, transfer = transfer_, incoming = incoming_, bytes = queue_.front()] {
        Status status;
        if (incoming->installer == nullptr) {
          Result<std::unique_ptr<kv::Engine>> engine = options_.states->OpenIncoming();
          status = engine.status();
          if (engine.ok()) {
            kv::SnapshotInstaller::Options options;
            options.engine = std::move(*engine);
            options.applied = incoming->applied;
            options.activate = [states = options_.states] { return states->ActivateIncoming(); };
            incoming->installer = std::make_unique<kv::SnapshotInstaller>(std::move(options));
          }
        }
        if (status.ok()) status = incoming->installer->Add(bytes.view());
        const bool complete = status.ok() && incoming->installer->complete();
        options_.roles.node->Post(
            [this, transfer, status, complete] { OnAdded(transfer, status, complete); });
      });
}

void SnapshotReceiver::OnAdded(uint64_t transfer, const Status& status, bool complete) {
  if (transfer != transfer_) return;
  adding_ = false;
  if (!status.ok()) {
    // The chunk is damaged, the disk is full, or the snapshot is older than this member's state.
    // The sender must start again.
    Discard();
    return options_.answer(from_, {.transfer = transfer, .refused = true});
  }
  queue_.pop_front();
  ++count_;
  complete_ = complete;
  options_.answer(from_, ProgressOf(transfer));
  AddNext();
}

SnapshotAck SnapshotReceiver::ProgressOf(uint64_t transfer) const {
  if (transfer != transfer_) return {.transfer = transfer};
  return {.transfer = transfer,
          .chunk_count = count_,
          .complete = complete_,
          .received_count = count_ + queue_.size()};
}

void SnapshotReceiver::Finish(OnceCallback<Result<std::unique_ptr<kv::Engine>>> done) {
  KEEL_CHECK(complete_ && transfer_ != 0) << "Finish() needs a complete snapshot";
  finishing_ = true;
  held_ = false;
  transfer_ = 0;
  options_.roles.transfer->Post([this, incoming = std::move(incoming_),
                                 done = std::move(done)]() mutable {
    Result<std::unique_ptr<kv::Engine>> engine = incoming->installer->Finish();
    incoming.reset();
    options_.roles.node->Post([this, engine = std::move(engine), done = std::move(done)]() mutable {
      finishing_ = false;
      std::move(done)(std::move(engine));
    });
  });
}

}  // namespace keel::node
