#include "server/process/start/data_directory.h"

#include <chrono>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "base/log_throttle.h"
#include "server/log/log.h"
#include "server/process/start/start_check.h"
#include "server/process/start/takeover.h"
#include "server/storage/disk_space.h"

namespace keel::server {

DataDirectory::DataDirectory(const Config& config, const Clock* clock)
    : config_(config),
      clock_(clock),
      wal_measured_({.base = &encrypted_,
                     .clock = clock,
                     .prefix = config.data_dir + "/wal/",
                     .syncs = &wal_syncs_,
                     .written_bytes = &wal_written_bytes_}),
      files_({.base = &wal_measured_,
              .clock = clock,
              .prefix = config.data_dir + "/kv/",
              .syncs = &state_syncs_}) {}

Result<encryption::DirectoryOptions> DataDirectory::Prepare(Inbox* inbox) {
  std::error_code error;
  const std::filesystem::path directory(config_.data_dir);
  existed_ = std::filesystem::exists(directory, error);
  if (existed_ && !std::filesystem::is_directory(directory)) {
    return FailedPrecondition("--data-dir " + config_.data_dir +
                              " is a file: choose a directory; keeld creates it if necessary");
  }
  KEEL_RETURN_IF_ERROR(CheckDirectoryAccess(config_));
  const auto must_stop = [inbox] { return inbox->TakeFor({}).has_value(); };
  // The keys can be checked only once the files are in their places.
  Takeover takeover(config_, &disk_);
  if (takeover.IsUnfinished()) KEEL_RETURN_IF_ERROR(takeover.Finish());
  KEEL_ASSIGN_OR_RETURN(encryption::DirectoryOptions keys, LoadDirectoryKeys(config_, must_stop));
  if (takeover.FindsEtcd()) {
    KEEL_RETURN_IF_ERROR(
        takeover.Run({.clock = clock_, .encryption_key = keys.key, .must_stop = must_stop}));
  }
  KEEL_ASSIGN_OR_RETURN(const bool is_made, IsMade());
  KEEL_RETURN_IF_ERROR(is_made ? takeover.CheckNotGivenBack() : InspectMember(config_).status());
  error.clear();
  if (directory.has_parent_path())
    std::filesystem::create_directories(directory.parent_path(), error);
  if (error) {
    return FailedPrecondition("--data-dir " + config_.data_dir +
                              " cannot be created: " + error.message());
  }
  return keys;
}

Result<bool> DataDirectory::IsMade() { return files_.Exists(config_.data_dir + "/VERSION"); }

Status DataDirectory::Open(NodeId new_id) {
  KEEL_ASSIGN_OR_RETURN(const bool is_made, IsMade());
  const auto open = [&] {
    return node::MemberFiles::Open(&files_, {.directory = config_.data_dir,
                                             .cluster_token = config_.token,
                                             .random = new_id.value(),
                                             .wall_ms = clock_->WallMs()});
  };
  auto opened = open();
  // Opening writes the vote file, which needs free space on a copy-on-write file system.
  const bool lacks_space = is_made && opened.status().code() == Code::kResourceExhausted;
  if (opened.ok() || lacks_space) KEEL_RETURN_IF_ERROR(MakeRoomToStart());
  KEEL_ASSIGN_OR_RETURN(member_files_, lacks_space ? open() : std::move(opened));
  KEEL_LOG(kInfo, "directory_open")
      .Word("path", config_.data_dir)
      .Id("member", member_files_->record().member)
      .Number("boot", member_files_->vote().boot)
      .Number("phase", static_cast<int>(member_files_->record().phase));
  return {};
}

Status DataDirectory::MakeRoomToStart() {
  KEEL_ASSIGN_OR_RETURN(const bool is_full, UseStartReserve(&files_, config_.data_dir));
  if (is_full) {
    KEEL_LOG(kWarning, "start_reserve_used")
        .Word("directory", config_.data_dir)
        .Text("reason",
              "the disk is nearly full, so the space that was reserved for a start is used: delete "
              "keys or other files, or enlarge the disk");
  }
  return {};
}

void DataDirectory::EraseIfNew() {
  if (member_files_->record().phase != node::MemberPhase::kNew) return;
  const Status erased = member_files_->Erase();
  if (!erased.ok()) {
    KEEL_LOG(kWarning, "not_erased").Text("reason", erased.message());
  }
  std::error_code error;
  if (!existed_) std::filesystem::remove(config_.data_dir, error);
}

Status DataDirectory::StartEncryption(const encryption::DirectoryOptions& keys, Inbox* inbox) {
  if (keys.key.empty()) return {};
  LogThrottle throttle;
  const auto on_progress = [&](const encryption::Progress& progress) -> Status {
    if (throttle.Allow(clock_->MonotonicUs()).has_value()) {
      KEEL_LOG(kInfo, "encrypting_directory")
          .Number("done_bytes", progress.done_bytes)
          .Number("total_bytes", progress.total_bytes);
    }
    const std::optional<Event> event = inbox->TakeFor(std::chrono::milliseconds(0));
    if (!event.has_value()) return {};
    if (!event->status.ok()) return event->status;
    return Cancelled("the process was asked to stop while it encrypted the data directory");
  };
  KEEL_ASSIGN_OR_RETURN(encryption::PreparedDirectory prepared,
                        encryption::PrepareDirectory(&disk_, keys, on_progress));
  if (prepared.has_rotated) {
    KEEL_LOG(kInfo, "encryption_key_rotated")
        .Text("msg", "this member no longer needs the previous key");
  }
  KEEL_LOG(kInfo, "encryption_on")
      .Id("data_key_id", prepared.ring.keys.back().id)
      .Number("data_keys", prepared.ring.keys.size());
  encrypted_.Enable(std::move(prepared.ring), encryption::EncryptedDirectories(config_.data_dir));
  return {};
}

std::unique_ptr<node::MemberFiles> DataDirectory::TakeMemberFiles() {
  record_ = member_files_->record();
  boot_ = raft::BootId(member_files_->vote().boot);
  return std::move(member_files_);
}

Status DataDirectory::CheckName(const node::NodeStatus& status) const {
  return status.membership == nullptr
             ? Status()
             : CheckMemberName(config_, status.membership->Find(status.id));
}

std::string DataDirectory::AbsolutePath() const {
  std::error_code error;
  const std::string path = std::filesystem::absolute(config_.data_dir, error);
  return error ? config_.data_dir : path;
}

// The wal directory may be the mount point of a separate disk.
std::vector<std::string> DataDirectory::DiskDirectories() const {
  return {config_.data_dir, config_.data_dir + "/wal"};
}

}  // namespace keel::server
