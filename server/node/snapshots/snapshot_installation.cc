#include "server/node/snapshots/snapshot_installation.h"

#include <memory>
#include <variant>

#include "base/clock.h"

namespace keel::node {

// A member that has lost its state also needs a snapshot that ends where its log begins.
Index SnapshotInstallation::AppliedOrNone() const {
  return options_.core->state_lost() ? Index() : options_.core->applied();
}

void SnapshotInstallation::OnChunk(NodeId from, SnapshotChunk chunk) {
  receiver_.OnChunk(from, std::move(chunk), AppliedOrNone());
}

void SnapshotInstallation::RunPeriodicTasks(NodeId leader, uint64_t now_ms) {
  receiver_.RunPeriodicTasks({.now_ms = now_ms, .leader = leader, .applied = AppliedOrNone()});
}

bool SnapshotInstallation::MayPassToCore(const raft::Message& message) {
  const auto* install = std::get_if<raft::InstallSnapshot>(&message.body);
  if (install == nullptr) return true;
  // This snapshot is already installed and only its acknowledgement was lost, so let the core send
  // another.
  const raft::Raft& core = *options_.core;
  if (!core.state_lost() && install->meta.last.index <= core.commit()) return true;
  if (!receiver_.Has(install->meta.last)) return false;
  receiver_.Hold();
  return true;
}

void SnapshotInstallation::Write(raft::Persist persist) {
  const bool has_snapshot = persist.snapshot.has_value();
  if (has_snapshot) ++accepted_count_;
  if (accepted_count_ == 0) receiver_.Release();
  if (persist.IsEmpty()) return;
  if (held_.empty() && !has_snapshot) return options_.log->Write(std::move(persist));
  held_.push_back(std::move(persist));
  if (held_.size() == 1) SaveVote();
}

void SnapshotInstallation::SaveVote() {
  options_.log->WriteVote(held_.front().vote, [this] { ReplaceState(); });
}

void SnapshotInstallation::ReplaceState() {
  --accepted_count_;
  receiver_.Finish([this](Result<std::unique_ptr<kv::Engine>> engine) {
    if (!engine.ok()) return options_.on_failed(engine.status());
    options_.apply->Install(std::move(*engine),
                            [this](const std::string& config_entry) { SaveConfig(config_entry); });
  });
}

void SnapshotInstallation::SaveConfig(const std::string& config_entry) {
  if (is_stopped_) return;
  const raft::SnapshotMeta& meta = *held_.front().snapshot;
  const std::string membership = options_.on_state_replaced(config_entry, meta.last.index);
  RemoveOldStateLater();
  options_.record->SaveConfig(meta.last, meta.config->Encode(membership), [this] { RestartLog(); });
}

void SnapshotInstallation::RestartLog() {
  if (is_stopped_) return;
  options_.on_installed();
  do {
    options_.log->Write(std::move(held_.front()));
    held_.pop_front();
  } while (!held_.empty() && !held_.front().snapshot.has_value());
  if (!held_.empty()) SaveVote();
}

// Readers may still use the old state. If it cannot be removed, the next start does that.
void SnapshotInstallation::RemoveOldStateLater() {
  options_.receiver.roles.transfer->PostAfter(kUsPerSecond, [this] {
    const Result<bool> is_removed = options_.receiver.states->RemoveReplaced();
    if (is_removed.ok() && !*is_removed) RemoveOldStateLater();
  });
}

}  // namespace keel::node
