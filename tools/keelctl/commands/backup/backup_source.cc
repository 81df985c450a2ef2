#include "tools/keelctl/commands/backup/backup_source.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/numbers.h"
#include "base/timestamp.h"
#include "server/backup/archive/verify.h"
#include "server/backup/restore/access_changes.h"
#include "server/backup/s3/address.h"
#include "tools/etcd_import/etcd_restore.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

namespace {

// The moment "now" stands for all that the archive has.
restore::Target RestoreTargetAt(const keel::Moment& moment) {
  using Kind = restore::Target::Kind;
  if (moment.time_ms.has_value()) return {.kind = Kind::kTime, .time_ms = *moment.time_ms};
  if (moment.revision.IsNone()) return {};
  return {.kind = Kind::kRevision, .revision = moment.revision};
}

}  // namespace

std::string BackupSource::Outcome::DescribeState() const {
  return "revision " + std::to_string(member.old_revision.value()) +
         (point.has_value() ? " of " + FormatTimestamp(point->at.time_ms) : "");
}

bool BackupSource::IsSnapshot() {
  if (!backup::IsUrl(address_)) return !files_.List(address_).ok();
  // Some servers answer the request for a folder with an empty object.
  const auto object = files_.OpenReadable(address_, AccessPattern::kSequential);
  return object.ok() && (*object)->SizeBytes().value_or(0) > 0;
}

Status BackupSource::Announce() {
  KEEL_ASSIGN_OR_RETURN(key_, KeyOf(context_));
  RecoveryFile recovery;
  if (context_.flags().IsSet("recovery-key")) {
    KEEL_ASSIGN_OR_RETURN(recovery, RecoveryFile::Read(context_.flags().Text("recovery-key")));
    if (!context_.flags().IsSet("key-file")) key_ = recovery.archive_key;
  }
  is_of_etcd_ = restore::IsEtcdData(&files_, address_);
  KEEL_ASSIGN_OR_RETURN(const std::string text,
                        is_of_etcd_ || IsSnapshot() ? PlanSnapshot() : PlanArchive());
  const std::string plan = "This restore brings back " + text + ".";
  if (context_.settings().style.format == Format::kJson) {
    context_.terminal().Note(plan);
  } else {
    context_.Out(plan + "\n");
  }
  for (const std::string& warning : plan_.warnings) context_.terminal().Note("warning: " + warning);
  return recovery.recovery_key.empty() ? Status() : CheckRecoveryKey(recovery.recovery_key);
}

// The CA may have been sealed again after the base. Clients and old members know the newest one.
Status BackupSource::CheckRecoveryKey(const std::string& recovery_key) {
  if (is_of_etcd_) return UnsealCa("", recovery_key).status();
  Progress progress(&context_.terminal(), ProgressInBytes("checking the recovery key"));
  const auto file =
      archive_.has_value()
          ? backup::OpenBase(*archive_, *plan_.bases.front())
          : backup::SnapshotFileReader::Open({.files = &files_, .path = address_, .key = key_});
  const auto sealed = file.ok() ? restore::ReadSealedCa(file->get(), ShowRestoreProgress(&progress))
                                : file.status();
  // A restore can use an older base.
  if (sealed.status().code() == Code::kDataLoss && !context_.flags().Switch("dry-run")) return {};
  KEEL_RETURN_IF_ERROR(sealed.status());
  Status fits = UnsealCa(*sealed, recovery_key).status();
  if (fits.ok()) sealed_ca_ = *sealed;
  if (!archive_.has_value()) return fits;
  const auto visit = [&](const kv::Operation& operation, uint64_t /*time_ms*/) {
    const auto* op = std::get_if<kv::SetupOp>(&operation);
    if (op == nullptr || op->sealed_ca.empty()) return;
    fits = UnsealCa(op->sealed_ca, recovery_key).status();
    if (fits.ok()) sealed_ca_ = op->sealed_ca;
  };
  const auto read = restore::ForEachArchivedOperation(
      *archive_, plan_.bases.front()->at.index, visit,
      [&progress](const auto& /*at*/) { return ShowRestoreProgress(&progress)({}); });
  if (read.status().code() == Code::kCancelled) return read.status();
  if (sealed_ca_.empty()) return read.ok() ? fits : read.status();
  if (!fits.ok())
    context_.terminal().Note("warning: the cluster has later got another recovery key");
  return {};
}

// A restore takes these changes back, so it may revive a password that was stolen.
void BackupSource::WarnOfLaterAccessChanges(Index restored) {
  std::map<std::string, uint64_t> changed;
  const auto visit = [&changed](const kv::Operation& operation, uint64_t time_ms) {
    const auto* op = std::get_if<kv::AuthOp>(&operation);
    if (op == nullptr || op->action >= kv::AuthAction::kAddTokenKey) return;
    const bool is_password = op->action == kv::AuthAction::kUserSetPassword;
    changed[!op->user.empty()   ? (is_password ? "the password of " : "the user ") + Quote(op->user)
            : !op->role.empty() ? "the role " + Quote(op->role)
                                : "whether logins are on"] = time_ms;
  };
  Progress progress(&context_.terminal(),
                    {.what = "looking for later changes of users", .write = HumanCount});
  const auto is_complete =
      restore::ForEachArchivedOperation(*archive_, restored, visit, ShowRestoreProgress(&progress));
  for (const auto& [what, time_ms] : changed) {
    context_.terminal().Note("warning: " + what + " changed at " + FormatTimestamp(time_ms) +
                             ", and the restore has taken that back: repeat the change");
  }
  if (is_complete.value_or(false)) return;
  context_.terminal().Note(
      "warning: the archive does not show all later changes of users, roles and passwords: check "
      "them");
}

Result<std::string> BackupSource::PlanSnapshot() {
  for (const std::string flag : {"to", "cluster-id", "timeline"}) {
    if (context_.flags().IsSet(flag))
      return InvalidArgument("a snapshot has only one moment: leave out --" + flag);
  }
  if (is_of_etcd_) {
    // A directory may end with entries about which only the operator can decide.
    if ((backup::IsUrl(address_) || !files_.List(address_).ok()) && key_.empty())
      return "the snapshot " + address_ + ", which has etcd's format";
    return InvalidArgument(
        "for data of etcd, give a file of `etcdctl snapshot save`, and no --key-file; `keelctl "
        "snapshot restore` takes a data directory too");
  }
  KEEL_ASSIGN_OR_RETURN(const auto file, backup::SnapshotFileReader::Open(
                                             {.files = &files_, .path = address_, .key = key_}));
  return "revision " + std::to_string(file->header().revision.value()) + " of the cluster " +
         HexNumber(file->summary().cluster_id) + ", saved at " +
         FormatTimestamp(file->summary().saved_ms) + ".\nIt needs " +
         DescribeCost({.disk_bytes = file->summary().raw_bytes / 2 * 3});
}

Result<std::string> BackupSource::PlanArchive() {
  KEEL_ASSIGN_OR_RETURN(const keel::Moment moment, MomentOf(context_, "to"));
  KEEL_ASSIGN_OR_RETURN(const backup::Head head, ChooseHeadAt(context_, address_, key_, &heads_));
  KEEL_ASSIGN_OR_RETURN(archive_, backup::OpenHead(head, key_));
  KEEL_ASSIGN_OR_RETURN(plan_, restore::PlanRestore(*archive_, RestoreTargetAt(moment), clock_));
  if (context_.flags().Switch("dry-run")) KEEL_RETURN_IF_ERROR(CheckPlannedObjects(&plan_));
  plan_.skips_hash_check = context_.flags().Switch("skip-hash-check");
  for (const backup::Head& other : heads_) {
    if (!Includes(other.catalogue().replaced, head.catalogue().timelines.back())) continue;
    plan_.warnings.push_back("the cluster " + HexNumber(other.catalogue().cluster_id) +
                             " has replaced this one, and its writes are not restored");
  }
  return "the cluster " + HexNumber(head.catalogue().cluster_id) + " at " + plan_.moment +
         ".\nIts archive is complete until " + FormatTimestamp(archive_->WholeUntilMs()) +
         ".\nThe restore needs " + DescribeCost(plan_.cost);
}

Result<BackupSource::Outcome> BackupSource::Restore(restore::RestoreOptions options) {
  Progress progress(&context_.terminal(), ProgressInBytes("restored"));
  options.files = &files_;
  options.clock = &clock_;
  options.snapshot = address_;
  options.key = key_;
  options.is_alone = true;
  options.is_read_only = context_.flags().Switch("read-only");
  options.replaces = context_.flags().Switch("replace");
  options.heads = heads_;
  options.on_progress = ShowRestoreProgress(&progress);
  Outcome outcome;
  if (is_of_etcd_) {
    KEEL_ASSIGN_OR_RETURN(
        const restore::RestoredEtcd restored,
        restore::RestoreEtcd({.member = options,
                              .bump_revision = options.bump_revision,
                              .skips_hash_check = context_.flags().Switch("skip-hash-check")}));
    outcome.member = restored.member;
  } else if (!archive_.has_value()) {
    KEEL_ASSIGN_OR_RETURN(outcome.member, restore::Restore(options));
    context_.terminal().Note(
        "users, roles and passwords are those of the snapshot: repeat later changes");
  } else {
    restore::RestoredPoint& point = outcome.point.emplace();
    KEEL_ASSIGN_OR_RETURN(outcome.member,
                          restore::CreateMember(options, restore::BuilderOfArchive(plan_, &point)));
    for (const std::string& damage : point.damaged_bases) {
      context_.terminal().Note("restored from an older base, because a newer one is damaged: " +
                               damage);
    }
    WarnOfLaterAccessChanges(point.at.index);
  }
  return outcome;
}

}  // namespace keel::ctl
