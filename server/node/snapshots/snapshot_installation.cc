#include "server/node/snapshots/snapshot_installation.h"

#include <memory>
#include <variant>

#include "base/clock.h"
#include "kv/engine/sstable_files.h"

namespace keel::node {

namespace {

// A member with an unusable store stops if no part of a snapshot arrives for this long. All stores
// may be damaged, and then a restart at least serves clients until the damage is met again.
constexpr uint64_t kNewStoreTimeoutMs = 30'000;

}  // namespace

// The report of the damage may still be on its way to the core.
bool SnapshotInstallation::NeedsNewState() const {
  return has_reported_damage_ || !options_.core->IsStateIntact();
}

void SnapshotInstallation::OnStoreFailed(const Status& status) {
  const raft::Raft& core = *options_.core;
  if (!kv::IsStoreDamage(status) || !core.config().HasVoterBesides(core.id())) {
    return options_.on_failed(status);
  }
  // The failure may come from a store that has been replaced meanwhile.
  if (options_.apply->machine().damage().ok()) return;
  if (is_store_usable_.exchange(false)) store_failure_ = status;
}

void SnapshotInstallation::CheckStore(uint64_t now_ms) {
  if (is_running()) return;
  const Status damage = options_.apply->machine().damage();
  if (damage.ok()) return;
  if (!has_reported_damage_ || options_.core->IsStateIntact()) options_.on_damage(damage);
  has_reported_damage_ = true;
  if (options_.core->state_lost()) OnStoreFailed(damage);
  if (is_store_usable_) return;
  if (give_up_ms_ == 0) give_up_ms_ = now_ms + kNewStoreTimeoutMs;
  if (now_ms < give_up_ms_) return;
  std::string advice =
      "no leader has sent a new store; start this member again when a healthy one runs, or run "
      "keelctl restore if there is none";
  if (options_.core->log().base().index.IsNone()) {
    advice +=
        ". Or move kv/ out of its data directory first, because its log still has every write";
  }
  options_.on_failed(store_failure_.WithContext(advice));
}

// A member that needs a new state also takes a snapshot that is no newer than its old one.
Index SnapshotInstallation::AppliedOrNone() const {
  return NeedsNewState() ? Index() : options_.core->applied();
}

void SnapshotInstallation::DropStore() {
  const StateMachine& machine = options_.apply->machine();
  const bool is_empty = machine.view()->applied().IsNone() && machine.damage().ok();
  if (is_empty || is_dropping_ || is_lent_ || receiver_.is_held() || is_running() ||
      has_replaced_state_)
    return;
  is_dropping_ = true;
  receiver_.ActivateEmptyState([this](const Status& status) {
    options_.on_failed(status.ok() ? StoreWasDropped() : status);
  });
}

bool SnapshotInstallation::Lend() {
  is_lent_ =
      receiver_.is_idle() && !is_running() && !is_dropping_ && is_store_usable_ && !NeedsNewState();
  return is_lent_;
}

void SnapshotInstallation::OnChunk(NodeId from, SnapshotChunk chunk) {
  give_up_ms_ = 0;
  if (!is_dropping_ && !is_lent_) receiver_.OnChunk(from, std::move(chunk), AppliedOrNone());
}

void SnapshotInstallation::RunPeriodicTasks(NodeId leader, uint64_t now_ms) {
  receiver_.RunPeriodicTasks({.now_ms = now_ms, .leader = leader, .applied = AppliedOrNone()});
  CheckStore(now_ms);
}

bool SnapshotInstallation::MayPassToCore(const raft::Message& message) {
  const auto* install = std::get_if<raft::InstallSnapshot>(&message.body);
  if (install == nullptr) return true;
  // This snapshot is already installed and only its acknowledgement was lost, so let the core send
  // another.
  if (!NeedsNewState() && install->meta.last.index <= options_.core->commit()) return true;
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
  is_store_usable_ = true;
  give_up_ms_ = 0;
  if (std::exchange(has_reported_damage_, false)) options_.on_damage(Status());
  has_replaced_state_ = true;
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
    has_replaced_state_ = is_removed.ok() && !*is_removed;
    if (has_replaced_state_) RemoveOldStateLater();
  });
}

}  // namespace keel::node
