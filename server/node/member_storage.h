// Everything that a member keeps on its disk: the file `member`, the log and the store. It writes
// and applies what the core hands out, shortens the log, sends and installs snapshots, and repairs
// damaged values. It gives the results to the core as inputs.
//
// The node owns it. It belongs to the node role, unless a method or a part says otherwise.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "raft/raft.h"
#include "server/node/apply/apply_loop.h"
#include "server/node/apply/apply_times.h"
#include "server/node/apply/defragmentation.h"
#include "server/node/apply/maintenance.h"
#include "server/node/apply/voided_entries.h"
#include "server/node/environment.h"
#include "server/node/integrity/value_repair.h"
#include "server/node/member_recovery.h"
#include "server/node/options.h"
#include "server/node/purge.h"
#include "server/node/shutdown.h"
#include "server/node/snapshots/archive_fallback.h"
#include "server/node/snapshots/snapshot_installation.h"
#include "server/node/snapshots/snapshot_sender.h"
#include "server/node/step_queue.h"
#include "server/node/storage/log_retention.h"
#include "server/node/storage/own_disk.h"
#include "server/node/storage/record_writer.h"
#include "server/node/storage/wal_writer.h"

namespace keel::node {

struct LogPiece {
  Index first;
  size_t size_bytes_max = 0;
};

class MemberStorage {
 public:
  struct Links {
    const NodeOptions& options;
    const NodeEnvironment& environment;
    const raft::Raft& core;
    StepQueue& steps;
    const Shutdown& shutdown;
    std::function<void(raft::PersistId)> on_persisted;
    std::function<void(AppliedBatch)> on_applied;
    // These two are those of SnapshotInstallation::Options.
    std::function<std::string(const std::string& config_entry, Index last)> on_state_replaced;
    std::function<void()> on_installed;
    std::function<void(const Status&)> on_failed;
  };
  // Takes the files, the log and the store out of `member`.
  MemberStorage(Links links, RecoveredMember* member);

  // Notes what a leader says about the log and the disks. Returns whether the message, which may
  // have lost entries that do not fit, goes to the core.
  [[nodiscard]] bool TakeMessage(CoreMessage* wrapped);

  // These carry out the core's output.
  void Write(raft::Persist* persist);
  void Apply(std::vector<raft::Entry>* committed);
  void StartFetches(const raft::Output& out);
  // Deletes on disk what the core has dropped from the log, after saving the config that is valid
  // at the new base.
  void CompactLog(const MembershipManager& members);
  // Called on the leader before Write().
  void LeadVoided();

  // Asks the core to drop the entries that nobody needs; see LogRetention::Target.
  void RequestLogCompaction(Index skipped);
  // Called periodically. Frees the store's space, flushes it, and sees to its damage.
  void Maintain();

  // Makes everything durable. If that succeeds and `is_clean` then holds, the file `member` records
  // that the next start may serve the store at once.
  void Close(std::function<bool()> is_clean, OnceCallback<Status> done);

  // Any thread may call these four. Node describes them.
  void ReadLog(const LogPiece& piece, OnceCallback<std::vector<raft::Entry>> done);
  void AwaitCompaction(OnceCallback<Status> done);
  void Defragment(Executor* executor, OnceCallback<Status> done);
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const { return apply_.machine().view(); }

  [[nodiscard]] RecordWriter& record() { return record_; }
  [[nodiscard]] WalWriter& log() { return writer_; }
  [[nodiscard]] LogRetention& retention() { return retention_; }
  [[nodiscard]] OwnDisk& disk() { return disk_; }
  [[nodiscard]] const VoidedEntries& voided() const { return voided_; }
  [[nodiscard]] ApplyLoop& apply() { return apply_; }
  [[nodiscard]] const StateMachine& machine() const { return apply_.machine(); }
  [[nodiscard]] const ApplyTimes& apply_times() const { return apply_times_; }
  [[nodiscard]] MaintenanceLoop& maintenance() { return maintenance_; }
  [[nodiscard]] SnapshotSender& sender() { return sender_; }
  [[nodiscard]] const SnapshotSender& sender() const { return sender_; }
  [[nodiscard]] SnapshotInstallation& installation() { return installation_; }
  [[nodiscard]] const SnapshotInstallation& installation() const { return installation_; }
  [[nodiscard]] ArchiveFallback& fallback() { return fallback_; }
  [[nodiscard]] ValueRepair& value_repair() { return value_repair_; }
  [[nodiscard]] Purge& purge() { return purge_; }

  // Any role may call it; see Node::CheckInvariants.
  void CheckInvariants() const;

 private:
  [[nodiscard]] std::function<void(const Status&)> StoreFailureHandler();
  [[nodiscard]] SnapshotSender::Options SenderOptions();
  [[nodiscard]] SnapshotInstallation::Options InstallationOptions();
  [[nodiscard]] Purge::Options PurgeOptions();
  [[nodiscard]] bool HasArchive() const;
  void OnApplied(AppliedBatch batch);
  void OnValueRepaired(const ValueName& name);
  [[nodiscard]] uint64_t NowMs() const { return steps_.NowMs(); }

  const Links links_;
  const NodeOptions& options_ = links_.options;
  const NodeEnvironment& environment_ = links_.environment;
  const raft::Raft& core_ = links_.core;
  StepQueue& steps_ = links_.steps;

  RecordWriter record_;
  LogPlaces places_;
  WalWriter writer_;
  LogRetention retention_;
  OwnDisk disk_;
  VoidedEntries voided_;
  ApplyLoop apply_;
  ApplyTimes apply_times_;
  MaintenanceLoop maintenance_;
  Defragmentation defragmentation_;
  SnapshotSender sender_;
  SnapshotInstallation installation_;
  ValueRepair value_repair_;
  ArchiveFallback fallback_;
  Purge purge_;
};

}  // namespace keel::node
