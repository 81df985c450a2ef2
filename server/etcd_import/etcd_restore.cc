#include "server/etcd_import/etcd_restore.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "base/crypto/crypt.h"
#include "kv/store/store.h"
#include "server/backup/etcd/log_reader.h"
#include "server/backup/restore/parts.h"
#include "server/etcd_import/etcd_request.h"
#include "server/etcd_import/etcd_survey.h"
#include "server/etcd_import/store_image.h"

namespace keel::restore {

namespace {

bool IsEtcdDirectory(FileSystem* files, const std::string& path) {
  const Result<bool> exists = files->Exists(path + kEtcdDatabasePath);
  return exists.ok() && *exists;
}

Status RefuseRunningEtcd(const std::string& path) {
  return FailedPrecondition("etcd is running on " + path +
                            ": stop it, restore a snapshot, or use keelctl migrate");
}

// etcd releases the lock of its database for a moment when it defragments, but never that of its
// log.
bool IsLogLocked(FileSystem* files, const std::string& directory) {
  const auto is_locked = [&directory](const std::string& name) {
    const int file = ::open((directory + "/" + name).c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    struct flock wanted = {.l_type = F_RDLCK};
    const bool is_held = ::fcntl(file, F_OFD_GETLK, &wanted) == 0 && wanted.l_type != F_UNLCK;
    ::close(file);
    return is_held;
  };
  return std::ranges::any_of(files->List(directory).value_or(std::vector<std::string>()),
                             is_locked);
}

// Applies commands to a store without a cluster, and hashes them.
class LocalStore {
 public:
  explicit LocalStore(std::unique_ptr<kv::Store> store) : store_(std::move(store)) {}

  Result<kv::KvError> Apply(const kv::Command& command) {
    const std::string payload = kv::EncodeCommand(command);
    sum_.Add(payload);
    const kv::LogEntry entry{
        .index = store_->state().applied.Next(), .term = Term(1), .payload = payload};
    std::vector<kv::Outcome> outcomes;
    KEEL_RETURN_IF_ERROR(store_->Apply({&entry, 1}, &outcomes));
    return outcomes.front().error;
  }
  Status MustApply(kv::Operation operation) {
    KEEL_ASSIGN_OR_RETURN(const kv::KvError error,
                          Apply({kv::Origin::OfCluster(), std::move(operation)}));
    if (error == kv::KvError::kNone) return {};
    return DataLoss("it is inconsistent after revision " +
                    std::to_string(store_->state().revision.value()) + " (" +
                    std::string(kv::KvErrorText(error)) + "); use another member or snapshot");
  }

  [[nodiscard]] kv::Store& store() { return *store_; }
  [[nodiscard]] std::string Sum() const { return sum_.Finish(); }

 private:
  const std::unique_ptr<kv::Store> store_;
  Sha256 sum_;
};

class EtcdRestoration {
 public:
  explicit EtcdRestoration(const EtcdRestoreOptions& options)
      : options_(options), member_(options.member) {}
  ~EtcdRestoration() {
    if (lock_ >= 0) ::close(lock_);
  }

  Result<RestoredEtcd> Run() {
    KEEL_RETURN_IF_ERROR(CheckInitialCluster(member_));
    KEEL_RETURN_IF_ERROR(Open());
    const bool is_of_keel =
        database_->facts().members.empty() && !IsEtcdDirectory(member_.files, member_.snapshot);
    member_.bump_revision = options_.bump_revision.value_or(is_of_keel ? member_.bump_revision : 0);
    member_.mark_compacted = options_.mark_compacted.value_or(member_.bump_revision != 0);
    KEEL_ASSIGN_OR_RETURN(restored_.member,
                          CreateMember(member_, std::bind_front(&EtcdRestoration::Build, this)));
    return restored_;
  }

 private:
  Status Open() {
    const std::string& path = member_.snapshot;
    const bool is_directory = IsEtcdDirectory(member_.files, path);
    if (is_directory && !options_.is_locked) {
      // FileSystem::Lock needs write access, and the directory may be mounted read-only.
      lock_ = ::open((path + kEtcdDatabasePath).c_str(), O_RDONLY | O_CLOEXEC);
      if (lock_ < 0 || ::flock(lock_, LOCK_SH | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? RefuseRunningEtcd(path)
                                    : ErrnoStatus(errno, "lock " + path + kEtcdDatabasePath);
      }
    }
    if (is_directory && IsLogLocked(member_.files, path + kEtcdLogPath))
      return RefuseRunningEtcd(path);
    KEEL_ASSIGN_OR_RETURN(
        database_,
        backup::EtcdDatabase::Open({.files = member_.files,
                                    .path = is_directory ? path + kEtcdDatabasePath : path,
                                    .requires_sum = !is_directory && !options_.skips_hash_check}));
    if (!is_directory) return {};
    const backup::EtcdDatabase::Facts& facts = database_->facts();
    KEEL_ASSIGN_OR_RETURN(log_,
                          backup::ReadEtcdLog(member_.files, path + kEtcdLogPath, facts.applied));
    // A single member would commit its whole log at its next start.
    if (facts.members.size() == 1 || options_.applies_uncommitted) return {};
    const uint64_t committed = std::max(log_.commit, facts.applied) - facts.applied;
    restored_.uncommitted_entries = log_.entries.size() - committed;
    log_.entries.resize(committed);
    return {};
  }

  Result<OldState> Build(const RestoreOptions& member, const std::string& root) {
    KEEL_RETURN_IF_ERROR(member.files->CreateDirectory(root));
    KEEL_ASSIGN_OR_RETURN(const auto engine, OpenState(member, root));
    KEEL_ASSIGN_OR_RETURN(auto opened, kv::Store::Open({.engine = engine.get()}));
    LocalStore local(std::move(opened));
    const auto apply = [&](kv::SourceUpdate update) {
      update.after = local.store().state().revision;
      update.is_from_etcd = true;
      for (const kv::KeyValue& change : update.changes)
        restored_.key_bytes_max = std::max<uint64_t>(restored_.key_bytes_max, change.key.size());
      kv::CopyOp op = std::move(kv::EncodeUpdate(update, SIZE_MAX).front());
      KEEL_RETURN_IF_ERROR(ReportProgress(op.bytes.size()));
      return local.MustApply(std::move(op));
    };
    KEEL_RETURN_IF_ERROR(LoadImage(*database_, Revision(1), apply));
    KEEL_RETURN_IF_ERROR(local.MustApply(kv::PromoteOp()));
    while (local.store().view()->has_table_work()) {
      KEEL_RETURN_IF_ERROR(ReportProgress(0));
      KEEL_RETURN_IF_ERROR(local.MustApply(kv::TableOp{.action = kv::TableAction::kStep}));
    }
    // The alarms make the store refuse the same writes of the log as etcd. They are cleared later.
    for (const kv::AlarmOp& alarm : database_->facts().alarms) {
      KEEL_RETURN_IF_ERROR(local.MustApply(alarm));
    }
    KEEL_RETURN_IF_ERROR(ApplyLog(&local));
    local.store().CloseValueFiles();
    KEEL_RETURN_IF_ERROR(engine->Sync());
    if (options_.check_state) KEEL_RETURN_IF_ERROR(options_.check_state(&local.store()));
    return OldState{.sum = local.Sum()};
  }

  Status ApplyLog(LocalStore* local) {
    for (const etcdserverpb::RaftEntry& entry : log_.entries) {
      KEEL_RETURN_IF_ERROR(ReportProgress(0));
      KEEL_ASSIGN_OR_RETURN(const auto command, ToCommand(entry, local->store()));
      if (!command.has_value()) continue;
      KEEL_ASSIGN_OR_RETURN(const kv::KvError error, local->Apply(*command));
      ++restored_.applied_entries;
      KEEL_RETURN_IF_ERROR(CheckOutcome(entry, *command, error));
    }
    return {};
  }

  Status ReportProgress(uint64_t more_bytes) {
    done_bytes_ += more_bytes;
    if (!member_.on_progress) return {};
    return member_.on_progress(
        {.done_bytes = done_bytes_, .total_bytes = database_->facts().file_bytes});
  }

  const EtcdRestoreOptions& options_;
  RestoreOptions member_;
  int lock_ = -1;  // a descriptor that keeps etcd from starting
  std::shared_ptr<const backup::EtcdDatabase> database_;
  backup::EtcdLog log_;
  uint64_t done_bytes_ = 0;
  RestoredEtcd restored_;
};

}  // namespace

bool IsEtcdData(FileSystem* files, const std::string& path) {
  return IsEtcdDirectory(files, path) || backup::EtcdDatabase::Recognises(files, path);
}

std::optional<std::string> WarnOfV2Keys(FileSystem* files, const std::string& path) {
  if (!IsEtcdDirectory(files, path)) return std::nullopt;
  const Result<EtcdSurvey> survey = SurveyEtcd(files, path, {});
  if (survey.ok() && survey->v2_keys.empty()) return std::nullopt;
  return "Keel has no v2 API, so the restore lacks " +
         (survey.ok()
              ? survey->DescribeV2Keys()
              : "any keys of it. They cannot be listed: " + std::string(survey.status().message()));
}

Result<RestoredEtcd> RestoreEtcd(const EtcdRestoreOptions& options) {
  return EtcdRestoration(options).Run();
}

}  // namespace keel::restore
