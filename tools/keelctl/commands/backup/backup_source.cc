#include "tools/keelctl/commands/backup/backup_source.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "server/backup/archive/verify.h"
#include "server/backup/restore/access_changes.h"
#include "server/backup/s3/address.h"
#include "server/etcd_import/etcd_restore.h"
#include "tools/keelctl/commands/backup/archive_words.h"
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

// Returns a text that changes with each object that a cluster of the archive's family stores.
std::string DescribeGrowth(const backup::Archive& archive, std::span<const backup::Head> heads) {
  const backup::Catalogue& own = archive.catalogue();
  std::set<std::string> ends = {own.runs.empty() ? ""
                                                 : HexNumber(own.runs.back().end.index.value())};
  for (const backup::Head& head : heads) {
    if (head.catalogue().family_id == own.family_id)
      ends.insert(backup::ManifestId{head.catalogue().timelines.back()}.Name());
  }
  return Join(ends, " ");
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

Status BackupSource::Open() {
  is_of_etcd_ = restore::IsEtcdData(&files_, address_);
  if (is_of_etcd_ || IsSnapshot()) return OpenSnapshot();
  KEEL_ASSIGN_OR_RETURN(const backup::Head head, ChooseHeadAt(context_, address_, keys_, &heads_));
  KEEL_ASSIGN_OR_RETURN(archive_, backup::OpenHead(head, keys_));
  return {};
}

Status BackupSource::OpenSnapshot() {
  if (is_of_etcd_) {
    // A directory may end with entries about which only the operator can decide.
    if ((backup::IsUrl(address_) || !files_.List(address_).ok()) && !keys_.encrypts()) return {};
    return InvalidArgument(
        "for data of etcd, give a file of `etcdctl snapshot save`, and no --key-file; `keelctl "
        "snapshot restore` takes a data directory too");
  }
  KEEL_ASSIGN_OR_RETURN(const auto file, backup::SnapshotFileReader::Open(
                                             {.files = &files_, .path = address_, .keys = keys_}));
  summary_ = file->summary();
  header_ = file->header();
  return {};
}

RestoreSource BackupSource::Describe() const {
  if (!is_archive()) {
    return {.kind = RestoreSource::Kind::kSnapshot,
            .name = address_,
            .cluster_id = summary_.cluster_id,
            .last = {header_.applied, header_.applied_term},
            .revision = header_.revision};
  }
  const backup::Catalogue& catalogue = archive_->catalogue();
  const backup::BasePosition end = catalogue.End();
  RestoreSource source{.kind = RestoreSource::Kind::kArchive,
                       .name = address_,
                       .cluster_id = catalogue.cluster_id,
                       .last = {end.index, end.term},
                       .revision = end.revision,
                       .problem = catalogue.bases.empty() ? "it contains no full snapshot yet" : "",
                       .catalogue = catalogue};
  for (const backup::Ancestor& one : catalogue.ancestors) source.replaces.insert(one.cluster_id);
  for (const backup::Head& head : heads_) {
    const backup::Catalogue& other = head.catalogue();
    if (other.cluster_id != catalogue.cluster_id &&
        Includes(catalogue.replaced, other.timelines.back())) {
      source.replaces.insert(other.cluster_id);
    } else if (other.family_id == catalogue.family_id) {
      // A successor may run, even if it has no base yet.
      std::ranges::copy(ListMembers(node::DecodeConfigEntry(head.manifest->config)),
                        std::back_inserter(source.members));
    }
  }
  return source;
}

std::string BackupSource::DescribeEnd() const {
  if (is_of_etcd_) return "a snapshot in etcd's format";
  const backup::BasePosition end =
      is_archive()
          ? archive_->catalogue().End()
          : backup::BasePosition{.revision = header_.revision, .time_ms = summary_.saved_ms};
  return "revision " + std::to_string(end.revision.value()) + " of " + FormatTimestamp(end.time_ms);
}

Result<bool> BackupSource::HasGrown() const {
  std::vector<backup::Head> heads;
  const Result<backup::Head> head = ChooseHeadAt(context_, address_, keys_, &heads);
  // A new leader, or a cluster that has gone on, can make the earlier choice fail.
  if (!heads.empty() && DescribeGrowth(*archive_, heads) != DescribeGrowth(*archive_, heads_))
    return true;
  KEEL_RETURN_IF_ERROR(head.status());
  KEEL_ASSIGN_OR_RETURN(const backup::Archive now, backup::OpenHead(*head, keys_));
  return DescribeGrowth(now, heads) != DescribeGrowth(*archive_, heads_);
}

Result<std::string> BackupSource::Plan() {
  KEEL_ASSIGN_OR_RETURN(const std::string text, is_archive() ? PlanArchive() : PlanSnapshot());
  for (const std::string& warning : plan_.warnings) context_.terminal().Note("warning: " + warning);
  const bool is_plain = is_archive() ? archive_->catalogue().key.IsNone() : !summary_.is_encrypted;
  if (!context_.flags().IsSet("recovery-key")) {
    if (!is_plain && context_.flags().Switch("drill") && !context_.flags().IsSet("key-file")) {
      context_.terminal().Note(
          "warning: this drill opens the backup with the key of a member on this host, so it does "
          "not prove that you have the recovery key");
    }
    return text;
  }
  if (is_plain) {
    context_.terminal().Note("warning: " + address_ +
                             " is not encrypted, so the recovery key cannot prove that your "
                             "cluster has written it");
  }
  // A drill uses the key only to decrypt.
  if (context_.flags().Switch("drill")) return text;
  KEEL_ASSIGN_OR_RETURN(const std::string key,
                        ReadRecoveryKey(context_.flags().Text("recovery-key")));
  KEEL_RETURN_IF_ERROR(CheckRecoveryKey(key));
  return text;
}

// The CA may have been sealed again after the base. Clients and old members know the newest one.
Status BackupSource::CheckRecoveryKey(const std::string& recovery_key) {
  if (is_of_etcd_) return UnsealCa("", recovery_key).status();
  Progress progress(&context_.terminal(), ProgressInBytes("checking the recovery key"));
  const auto file =
      archive_.has_value()
          ? backup::OpenBase(*archive_, *plan_.bases.front())
          : backup::SnapshotFileReader::Open({.files = &files_, .path = address_, .keys = keys_});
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
    context_.terminal().Note("warning: the cluster's recovery key was replaced after this backup");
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

// The operator may name the snapshot's own revision and cluster, to prefer it to a newer source.
Result<std::string> BackupSource::PlanSnapshot() {
  const FlagValues& flags = context_.flags();
  const std::string revision = std::to_string(header_.revision.value());
  const std::pair<std::string, std::string> own_values[] = {
      {"to", revision}, {"cluster-id", HexNumber(summary_.cluster_id)}, {"timeline", ""}};
  for (const auto& [flag, value] : own_values) {
    if (flags.IsSet(flag) && flags.Text(flag) != value)
      return InvalidArgument("a snapshot holds only one point in time: leave out --" + flag);
  }
  if (is_of_etcd_) return "the snapshot " + address_ + ", which has etcd's format";
  return "revision " + revision + " of the cluster " + HexNumber(summary_.cluster_id) +
         ", saved at " + FormatTimestamp(summary_.saved_ms) + ".\nIt needs " +
         DescribeCost({.disk_bytes = summary_.raw_bytes / 2 * 3});
}

Result<std::string> BackupSource::PlanArchive() {
  KEEL_ASSIGN_OR_RETURN(const keel::Moment moment, MomentOf(context_, "to"));
  const backup::Catalogue& catalogue = archive_->catalogue();
  KEEL_ASSIGN_OR_RETURN(plan_, restore::PlanRestore(*archive_, RestoreTargetAt(moment), clock_));
  if (context_.flags().Switch("dry-run")) KEEL_RETURN_IF_ERROR(CheckPlannedObjects(&plan_));
  plan_.skips_hash_check = context_.flags().Switch("skip-hash-check");
  for (const backup::Head& other : heads_) {
    if (!Includes(other.catalogue().replaced, catalogue.timelines.back())) continue;
    plan_.warnings.push_back("the cluster " + HexNumber(other.catalogue().cluster_id) +
                             " has replaced this one, and its writes are not restored");
  }
  return "the cluster " + HexNumber(catalogue.cluster_id) + " at " + plan_.moment +
         ".\nIts archive is complete until " + FormatTimestamp(archive_->WholeUntilMs()) +
         ".\nThe restore needs " + DescribeCost(plan_.cost);
}

Result<BackupSource::Outcome> BackupSource::Restore(restore::RestoreOptions options,
                                                    const FileOwner& owner) {
  files_.ActAs(owner);
  options.files = &files_;
  options.snapshot = address_;
  options.keys = keys_;
  Outcome outcome;
  if (is_of_etcd_) {
    KEEL_ASSIGN_OR_RETURN(
        const restore::RestoredEtcd restored,
        restore::RestoreEtcd({.member = options,
                              .bump_revision = options.bump_revision,
                              .skips_hash_check = context_.flags().Switch("skip-hash-check")}));
    outcome.member = restored.member;
    if (const auto warning = restore::WarnOfV2Keys(&files_, address_))
      context_.terminal().Note(*warning);
  } else if (!archive_.has_value()) {
    KEEL_ASSIGN_OR_RETURN(outcome.member, restore::Restore(options));
    context_.terminal().Note(
        "users, roles and passwords are those of the snapshot: repeat later changes");
  } else {
    restore::RestoredPoint& point = outcome.point.emplace();
    KEEL_ASSIGN_OR_RETURN(outcome.member,
                          restore::CreateMember(options, restore::BuilderOfArchive(plan_, &point)));
    for (const std::string& damage : point.damaged_bases) {
      context_.terminal().Note(
          "restored from an older full snapshot, because a newer one is damaged: " + damage);
    }
    WarnOfLaterAccessChanges(point.at.index);
  }
  return outcome;
}

}  // namespace keel::ctl
