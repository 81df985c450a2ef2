// Changes the member record and the stop mark in the data directory while the member runs.
//
// RecordWriter owns the MemberFiles, and uses them only on the WAL role. The node owns it. Its
// public methods are called on the node role and only post tasks; the callbacks run on the node
// role.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/once_callback.h"
#include "base/status.h"
#include "raft/types.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/member_files.h"
#include "server/node/storage/wal_writer.h"

namespace keel::node {

class RecordWriter {
 public:
  struct Options {
    Roles roles;
    WalWriter* log = nullptr;
    uint64_t full_disk_retry_us = 200'000;
    // Called when an entry has become void and that is durable. May be null.
    std::function<void(const raft::Position&)> on_voided;
    std::function<void(const Status&)> on_failed;  // final: the member must stop
  };
  RecordWriter(Options options, std::unique_ptr<MemberFiles> files);

  // Saves the config and then calls `then`, which may delete the log entries that contain it. If
  // the disk is full, the save is retried. If several configs wait, only the newest is saved.
  void SaveConfig(const raft::Position& base, std::string config, Task then);
  // Saves the list before all later writes of the log. If that fails, none of them is made.
  void SaveVoided(std::vector<raft::Position> voided);
  [[nodiscard]] bool is_saving_voided() const { return !after_voided_.empty(); }
  // Calls `then` once the newest list is durable. Requires is_saving_voided().
  void AfterVoided(Task then) { after_voided_.back().push_back(std::move(then)); }
  // These two set the fields of MemberRecord. If the disk is full, the save is retried.
  void SaveArchive(const std::string& address);
  void SaveNeedsArchive(Task then);
  [[nodiscard]] const std::string& archive() const { return archive_; }
  // See MemberFiles::MarkStop. This also works after Shutdown().
  void MarkStop(Index shown, Task done);
  // From now on, the callbacks of saved configs and lists are not called.
  void Shutdown() { is_stopped_ = true; }

 private:
  struct ConfigSave {
    raft::Position base;
    std::string config;
    std::vector<Task> then;
  };
  void BeginSave();
  void TrySave(ConfigSave save);  // on the WAL role
  void OnSaved(ConfigSave* save, const Status& status);
  void OnVoidedSaved();
  void TryChange(std::function<void(MemberRecord*)> change, Task then);  // on the WAL role

  const Options options_;
  const std::unique_ptr<MemberFiles> files_;
  std::string newest_config_;  // saved, or about to be saved
  std::string archive_;        // likewise
  std::optional<ConfigSave> next_save_;
  std::deque<std::vector<Task>> after_voided_;  // for each list that is not durable yet
  bool is_saving_ = false;
  bool is_saving_archive_ = false;
  bool is_stopped_ = false;
};

}  // namespace keel::node
