#include "server/process/start/takeover.h"

#include <filesystem>
#include <memory>
#include <set>
#include <vector>

#include "base/log_throttle.h"
#include "base/text.h"
#include "server/backup/restore/staging_directory.h"
#include "server/etcd_import/etcd_restore.h"
#include "server/etcd_import/etcd_survey.h"
#include "server/log/log.h"
#include "server/node/storage/member_files.h"
#include "server/storage/disk_space.h"

namespace keel::server {

namespace {

using node::kEtcdGuardName;

constexpr char kTakeoverName[] = "keel-takeover";
constexpr char kEtcdGuardText[] =
    "Keel has taken over from etcd. The files `proxy` and `member` keep etcd from starting here\n"
    "with old data or none. Do not delete them. To go back to etcd with all writes, start Keel,\n"
    "run `etcdctl snapshot save`, and restore that file with etcd: see "
    "docs/guides/replace_etcd.md.\n";

std::string KeptMember() { return std::string(node::kOldEtcdName) + "/member"; }
std::string KeptGuard() { return std::string(node::kOldEtcdName) + "/" + kEtcdGuardName; }

Status CheckSurvey(const restore::EtcdSurvey& survey) {
  if (survey.members != std::set{survey.own_id}) {
    return FailedPrecondition(
        "this member is not the only one of its cluster. Start etcd again, and move the whole "
        "cluster with `keelctl migrate` (docs/guides/migration.md)");
  }
  if (survey.v2_keys.empty()) return {};
  return FailedPrecondition(
      "etcd has " + survey.DescribeV2Keys() +
      ", and Keel has no v2 API. Move their clients to v3. Then start etcd with --enable-v2, and "
      "delete each topmost key or directory with `ETCDCTL_API=2 etcdctl rm --recursive /NAME`, "
      "even if it has expired");
}

Status CheckNotCorrupt(const kv::Store& store) {
  if (!store.alarms().IsRaised(kv::AlarmKind::kCorrupt)) return {};
  return FailedPrecondition(
      "etcd has the alarm CORRUPT, so its data is in doubt, or `keelctl migrate` has moved its "
      "clients elsewhere. If this is the data that you want, start etcd, and run `etcdctl alarm "
      "disarm`");
}

}  // namespace

Takeover::Takeover(const Config& config, FileSystem* disk) : config_(config), disk_(disk) {}

std::string Takeover::PathOf(const std::string& name) const {
  return config_.data_dir + "/" + name;
}

bool Takeover::Has(const std::string& name) const {
  return disk_->Exists(PathOf(name)).value_or(false);
}

// Keel's `member` is a plain file. Another user's directory exists, but cannot be listed.
bool Takeover::FindsEtcd() const {
  const Status listed = disk_->List(PathOf("member")).status();
  return listed.ok() || (listed.code() == Code::kPermissionDenied && Has("member"));
}

bool Takeover::IsUnfinished() const {
  return Has(kTakeoverName) && Has(KeptMember()) && !FindsEtcd();
}

Status Takeover::Refuse(const Status& why) const {
  if (why.ok() || why.code() == Code::kCancelled) return why;
  return why.WithContext("Keel has not taken over etcd's data in " + config_.data_dir +
                         ", and has changed none of it");
}

Status Takeover::Check() const { return Refuse(LockAndCheck().status()); }

Status Takeover::Run(const RunOptions& options) {
  const auto etcd_lock = LockAndCheck();
  KEEL_RETURN_IF_ERROR(Refuse(etcd_lock.status()));
  KEEL_LOG(kInfo, "takeover_begins").Word("path", config_.data_dir);
  // etcd may have run since an earlier attempt.
  Status done = Discard();
  if (done.ok()) done = Build(options);
  if (done.ok()) done = Commit();
  if (done.ok()) return Finish();
  if (!FindsEtcd()) return done;
  (void)Discard();
  return Refuse(done);
}

Result<std::unique_ptr<FileLock>> Takeover::LockAndCheck() const {
  KEEL_RETURN_IF_ERROR(CheckIsOnlyCopy());
  if (Has(kEtcdGuardName) && !Has(kTakeoverName)) {
    return FailedPrecondition(
        "it is from before an earlier takeover, and lacks all later writes: correct --data-dir. To "
        "give those writes up, delete " +
        PathOf(kEtcdGuardName));
  }
  if (!config_.takes_over) {
    return FailedPrecondition(
        "to convert it in place, stop etcd, and run `keeld --take-over` with the same flags; in "
        "Keel's image, `command: etcd` does that too (docs/guides/replace_etcd.md)");
  }
  if (std::error_code error; std::filesystem::is_symlink(PathOf("member"), error)) {
    return FailedPrecondition(PathOf("member") +
                              " is a symbolic link, so etcd's files cannot be set aside: put the "
                              "directory itself there");
  }
  const std::string path = config_.data_dir + restore::kEtcdDatabasePath;
  // A lock would create the file.
  KEEL_RETURN_IF_ERROR(disk_->SizeBytes(path).status());
  Result<std::unique_ptr<FileLock>> lock = disk_->Lock(path);
  if (lock.status().code() == Code::kUnavailable)
    return FailedPrecondition("etcd is running there, or another keeld: stop it first");
  KEEL_RETURN_IF_ERROR(lock.status());
  KEEL_ASSIGN_OR_RETURN(
      const auto database,
      backup::EtcdDatabase::Open({.files = disk_, .path = path, .requires_sum = false}));
  KEEL_ASSIGN_OR_RETURN(const restore::EtcdSurvey survey,
                        restore::SurveyEtcd(disk_, config_.data_dir, database->facts()));
  KEEL_RETURN_IF_ERROR(CheckSurvey(survey));
  return lock;
}

Status Takeover::CheckIsOnlyCopy() const {
  std::vector<std::string> others = {"VERSION", "vote", "kv", "wal", "keys"};
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, disk_->List(config_.data_dir));
  for (const std::string& name : names) {
    if (name == kTakeoverName) continue;
    if (Has(name + "/vote") || Has(name + "/member")) others.push_back(name);
  }
  std::erase_if(others, [this](const std::string& name) { return !Has(name); });
  if (others.empty()) return {};
  return FailedPrecondition(
      "the directory also contains " + Join(others, ", ") +
      ", which may have later writes. Find out which copy has served last, and move the others "
      "out of the directory");
}

Status Takeover::CheckNotGivenBack() const {
  if (!config_.takes_over && !Has(kEtcdGuardName)) return {};
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, disk_->List(config_.data_dir));
  std::vector<std::string> later;
  for (const std::string& name : names) {
    // After a second takeover, Keel's files are there.
    const bool was_etcds = Has(name + restore::kEtcdLogPath) || Has(name + "/" + kEtcdGuardName);
    if (was_etcds && name != node::kOldEtcdName && !name.starts_with(node::kSetAsidePrefix))
      later.push_back(PathOf(name));
  }
  if (later.empty()) return {};
  return FailedPrecondition(
      "etcd has had a data directory in " + Join(later, " and in ") + ", so Keel's data in " +
      config_.data_dir +
      " may be out of date. If etcd has served your data there, set --data-dir to the one that it "
      "has used last. If etcd started empty there, or never ran, move it elsewhere");
}

// The new member must not begin with a disk that is nearly full, and its log comes on top.
Status Takeover::CheckSpace(kv::Store* store) const {
  KEEL_ASSIGN_OR_RETURN(const DiskSpace space, disk_->Space(config_.data_dir));
  KEEL_ASSIGN_OR_RETURN(
      const DiskRoom room,
      FindScarcestDisk(disk_, {config_.data_dir}, store == nullptr ? nullptr : &store->engine()));
  const uint64_t free_bytes_min =
      room.free_bytes_min + 2 * ShareDisk(space.total_bytes).segment_bytes;
  if (room.available_bytes >= free_bytes_min) return {};
  return ResourceExhausted("the disk has too little space for a second copy of the data and " +
                           std::to_string((free_bytes_min >> 20) + 1) +
                           " MiB that must stay free: free some space, or enlarge the disk");
}

Status Takeover::Build(const RunOptions& options) {
  std::vector<std::string> cluster;
  for (const std::string& url : config_.initial_advertise_peer_urls)
    cluster.push_back(config_.name + "=" + url);
  LogThrottle throttle;
  const auto on_progress = [&](const restore::RestoreOptions::Progress& at) {
    if (throttle.Allow(options.clock->MonotonicUs()).has_value()) {
      KEEL_LOG(kInfo, "taking_over")
          .Number("done_bytes", at.done_bytes)
          .Number("total_bytes", at.total_bytes);
    }
    return options.must_stop() ? Cancelled("the process was asked to stop") : CheckSpace(nullptr);
  };
  const auto check_state = [this](kv::Store* store) {
    KEEL_RETURN_IF_ERROR(CheckNotCorrupt(*store));
    return CheckSpace(store);
  };
  KEEL_ASSIGN_OR_RETURN(
      const restore::RestoredEtcd restored,
      restore::RestoreEtcd({.member = {.files = disk_,
                                       .clock = options.clock,
                                       .snapshot = config_.data_dir,
                                       .name = config_.name,
                                       .data_dir = PathOf(kTakeoverName),
                                       .initial_cluster = Join(cluster, ","),
                                       .token = config_.token,
                                       .encryption_key = options.encryption_key,
                                       .version_max = config_.program_version.version_max,
                                       .engine = EngineLimitsOf(config_.limits),
                                       .on_progress = on_progress},
                            .applies_uncommitted = true,
                            .is_locked = true,
                            .check_state = check_state}));
  KEEL_LOG(kInfo, "takeover_converted")
      .Number("revision", restored.member.revision)
      .Number("requests_from_log", restored.applied_entries);
  if (restored.key_bytes_max > config_.key_bytes_max) {
    KEEL_LOG(kWarning, "long_keys")
        .Text("reason", "etcd has had a key of " + std::to_string(restored.key_bytes_max) +
                            " bytes. To let clients write such keys, run `keelctl settings set "
                            "max-key-bytes` with a higher limit");
  }
  return {};
}

Status Takeover::Commit() {
  KEEL_RETURN_IF_ERROR(disk_->CreateDirectory(PathOf(node::kOldEtcdName)));
  for (const std::string& name : {KeptGuard(), std::string(kEtcdGuardName)}) {
    KEEL_ASSIGN_OR_RETURN(const auto guard,
                          disk_->OpenAppendable(PathOf(name), OpenMode::kCreateNew));
    KEEL_RETURN_IF_ERROR(guard->Append(kEtcdGuardText));
    KEEL_RETURN_IF_ERROR(guard->Sync());
    KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(DirectoryOf(PathOf(name))));
  }
  return disk_->Rename({.from = PathOf("member"), .to = PathOf(KeptMember())});
}

// Requires the lock of etcd's database, and that it is still in its place.
Status Takeover::Discard() {
  for (const std::string& name : {KeptGuard(), std::string(kEtcdGuardName)}) {
    if (Has(name)) KEEL_RETURN_IF_ERROR(disk_->Remove(PathOf(name)));
  }
  if (Has(node::kOldEtcdName))
    KEEL_RETURN_IF_ERROR(disk_->RemoveDirectory(PathOf(node::kOldEtcdName)));
  // A guard that outlasted the new member would look like that of a finished takeover.
  KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(config_.data_dir));
  restore::RemoveTree(disk_, PathOf(kTakeoverName));
  return {};
}

Status Takeover::Finish() {
  const auto lock = disk_->Lock(PathOf("LOCK"));
  KEEL_RETURN_IF_ERROR(lock.status());
  KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(PathOf(node::kOldEtcdName)));
  KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(config_.data_dir));
  if (!Has("VERSION")) KEEL_RETURN_IF_ERROR(MoveMemberIn());
  restore::RemoveTree(disk_, PathOf(kTakeoverName));
  KEEL_LOG(kInfo, "takeover_done")
      .Text("msg", "etcd no longer starts here. Its files are in " + PathOf(node::kOldEtcdName) +
                       ", and are out of date from now on: delete them once you have a backup");
  return {};
}

Status Takeover::MoveMemberIn() {
  const auto move = [this](const std::string& name) {
    KEEL_RETURN_IF_ERROR(
        disk_->Rename({.from = PathOf(kTakeoverName) + "/" + name, .to = PathOf(name)}));
    KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(config_.data_dir));
    return disk_->SyncDirectory(PathOf(kTakeoverName));
  };
  // A program that embeds etcd does not look for the guard, so this comes first.
  if (!Has("member")) KEEL_RETURN_IF_ERROR(move("member"));
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, disk_->List(PathOf(kTakeoverName)));
  for (const std::string& name : names) {
    if (name != "VERSION" && name != "LOCK" && name != node::kRestoringName)
      KEEL_RETURN_IF_ERROR(move(name));
  }
  return move("VERSION");
}

}  // namespace keel::server
