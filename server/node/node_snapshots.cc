// Sends snapshots to members that the log can no longer bring up to date, and installs received
// ones.
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "server/node/node.h"

namespace keel::node {

SnapshotSender::Options Node::SenderOptions() {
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
                environment_.transport->Send(to, Lane::kBulk, std::move(chunk));
              },
          .on_arrived =
              [this](NodeId peer, const raft::SnapshotMeta& meta) {
                Feed(raft::SnapshotReady{.peer = peer, .meta = meta});
              },
          .on_failed = [this](NodeId peer) { Feed(raft::SnapshotFailed{peer}); }};
}

SnapshotReceiver::Options Node::ReceiverOptions() {
  return {.roles = environment_.roles,
          .states = environment_.states,
          .give_up_ms = options_.snapshot_give_up_ms,
          .answer = [this](NodeId to, const SnapshotAck& ack) {
            environment_.transport->Send(to, Lane::kBulk, ack);
          }};
}

// The apply role may be ahead of what the core knows to be applied. The view then waits until the
// core has caught up.
void Node::WantSnapshot(const raft::SnapshotWanted& wanted) {
  if (sender_.IsSendingTo(wanted.peer) || snapshots_wanted_.contains(wanted.peer)) return;
  auto view = this->view();
  if (view->applied().IsNone() || view->applied() < wanted.at_least) {
    return Feed(raft::SnapshotFailed{wanted.peer});
  }
  snapshots_wanted_.emplace(wanted.peer, std::move(view));
}

void Node::BeginSnapshots() {
  for (auto it = snapshots_wanted_.begin(); it != snapshots_wanted_.end();) {
    const Index at = it->second->applied();
    if (at > core_->applied()) {
      ++it;
      continue;
    }
    if (at < core_->log().base().index) {
      Feed(raft::SnapshotFailed{it->first});
    } else {
      sender_.Begin(it->first, core_->MetaAt(at), std::move(it->second));
    }
    it = snapshots_wanted_.erase(it);
  }
}

// The core may handle an InstallSnapshot message only once the snapshot's data has arrived. The
// data must then stay until the core has decided whether to accept it.
bool Node::MayPassToCore(const raft::Message& message) {
  const auto* install = std::get_if<raft::InstallSnapshot>(&message.body);
  if (install == nullptr) return true;
  // This snapshot is already installed and only its acknowledgement was lost, so let the core send
  // another.
  if (!core_->state_lost() && install->meta.last.index <= core_->commit()) return true;
  if (!receiver_.Has(install->meta.last)) return false;
  receiver_.Hold();
  return true;
}

// Saves the vote first, because the snapshot may come from a newer term, then the state, then the
// config in the member record. Only then does the log restart after the snapshot. Other writes of
// the core wait meanwhile.
void Node::BeginInstall() {
  installing_ = true;
  writer_->WriteVote(held_persists_.front().vote, [this] { Install(); });
}

void Node::Install() {
  --installs_due_;
  receiver_.Finish([this](Result<std::unique_ptr<kv::Engine>> engine) {
    if (!engine.ok()) return OnFailed(engine.status());
    apply_.Install(std::move(*engine),
                   [this](const std::string& membership) { FinishInstall(membership); });
  });
}

void Node::FinishInstall(const std::string& membership) {
  if (shutdown_.is_closed()) return;
  const raft::SnapshotMeta& meta = *held_persists_.front().snapshot;
  members_->Update(membership, meta.last.index);
  compaction_.Reset();
  RemoveOldStateLater();
  corruption_checker_.ForgetOwn();
  SaveConfig(meta.last, meta.config->Encode(members_->membership()->Encode()),
             [this] { EndInstall(); });
}

// Readers may still use the old state. If it cannot be removed, the next start does that.
void Node::RemoveOldStateLater() {
  environment_.roles.pool->PostAfter(kUsPerSecond, [this] {
    const Result<bool> is_removed = environment_.states->RemoveReplaced();
    if (is_removed.ok() && !*is_removed) RemoveOldStateLater();
  });
}

void Node::EndInstall() {
  if (shutdown_.is_closed()) return;
  pending_.OnSnapshotInstalled();
  reads_.OnApplied(view(), NowMs());
  installing_ = false;
  do {
    writer_->Write(std::move(held_persists_.front()));
    held_persists_.pop_front();
  } while (!held_persists_.empty() && !held_persists_.front().snapshot.has_value());
  if (!held_persists_.empty()) BeginInstall();
}

// Saves the config in the member record and then calls `then`, which may delete the log entries
// that contain it. If the disk is full, the save is retried. If several configs wait, only the
// newest is saved.
void Node::SaveConfig(const raft::Position& base, std::string config, OnceCallback<> then) {
  if (KEEL_MUTANT(kMembersForgotten)) return std::move(then)();
  const bool is_saved = config == config_saved_;
  if (is_saved && !saving_config_ && !config_wanted_.has_value()) return std::move(then)();
  config_saved_ = config;
  if (!config_wanted_.has_value()) config_wanted_.emplace();
  config_wanted_->base = base;
  config_wanted_->config = std::move(config);
  config_wanted_->then.push_back(std::move(then));
  if (!saving_config_) BeginSave();
}

void Node::BeginSave() {
  saving_config_ = true;
  auto save = std::make_shared<ConfigSave>(std::move(*config_wanted_));
  config_wanted_.reset();
  writer_->Run([this, save = std::move(save)]() mutable { TrySave(std::move(save)); });
}

// Runs on the WAL role.
void Node::TrySave(std::shared_ptr<ConfigSave> save) {
  MemberRecord record = files_->record();
  record.base = save->base;
  record.config = save->config;
  const Status status = files_->Save(record);
  if (status.code() == Code::kResourceExhausted) {
    environment_.roles.wal->PostAfter(
        options_.full_disk_retry_us,
        [this, save = std::move(save)]() mutable { TrySave(std::move(save)); });
    return;
  }
  environment_.roles.node->Post(
      [this, save = std::move(save), status] { OnSaved(save.get(), status); });
}

void Node::OnSaved(ConfigSave* save, const Status& status) {
  saving_config_ = false;
  if (shutdown_.is_closed()) return;
  if (!status.ok()) return OnFailed(status);
  for (OnceCallback<>& then : save->then) std::move(then)();
  if (config_wanted_.has_value() && !saving_config_) BeginSave();
}

}  // namespace keel::node
