#include "server/process/start/forced_cluster.h"

#include <memory>
#include <utility>
#include <vector>

#include "base/text.h"
#include "server/backup/restore/data_exchange.h"
#include "server/backup/restore/stopped_member.h"
#include "server/config/machine.h"
#include "server/log/log.h"

namespace keel::server {
namespace {

using OldCluster = restore::RestoreOptions::OldCluster;

Status RefuseToForce(const std::string& reason) {
  return FailedPrecondition("--force-new-cluster: " + reason +
                            " (docs/reference/etcd_restores.md). Nothing was changed");
}

Status RefuseDamagedMember(std::string_view problem) {
  return RefuseToForce("this member cannot be used, because " + std::string(problem) +
                       ": use another member or a backup, or save what is left with keelctl "
                       "snapshot save --accept-damage, and restore that");
}

// The new cluster would take writes beside the one that is in charge.
Status CheckIsInCharge(const OldCluster& old) {
  if (old.fenced_by == 0 && !old.is_standby) return {};
  return RefuseToForce(
      std::string("this cluster is ") + (old.is_standby ? "a standby" : "fenced") +
      ", so another one takes the writes: if that is lost too, use keelctl restore");
}

restore::RestoreOptions OptionsOfSurvivor(const Config& config,
                                          const restore::StoppedMember& member) {
  // A member that has only just joined is not listed by its name yet.
  node::MemberInfo self{.name = config.name, .peer_urls = config.initial_advertise_peer_urls};
  const auto& members = member.cluster.membership;
  const node::MemberInfo* const listed = members.has_value() ? members->Find(member.id) : nullptr;
  if (listed != nullptr && !listed->name.empty()) self = *listed;
  return {.name = self.name,
          .initial_cluster = self.name + "=" + Join(self.peer_urls, "," + self.name + "="),
          .token = restore::ReadMemberRecord(config.data_dir).cluster_token,
          .is_alone = true,
          .own_id = member.id,
          .bump_revision = 0,
          .mark_compacted = false,
          .replaces = true,
          .inherited_ring = member.ring,
          .version_max = config.program_version.version_max,
          .engine = EngineLimitsOf(config.limits),
          .on_verified = CheckIsInCharge};
}

// Returns the folder of the old files.
Result<std::string> RestoreOwnDirectory(const restore::StoppedMemberOptions& directory,
                                        restore::RestoreOptions options) {
  options.choose_keys = [&](const OldCluster& old) -> Result<restore::MemberKeys> {
    KEEL_ASSIGN_OR_RETURN(
        restore::MemberKeys keys,
        restore::ReadMemberKeys({options.files, directory.data_dir, directory.encryption_key}));
    keys.sealed_ca = old.sealed_ca;
    return keys;
  };
  KEEL_ASSIGN_OR_RETURN(const auto exchange, restore::DataExchange::Begin(directory.data_dir));
  options.data_dir = exchange->next();
  const auto on_damage = [](const Status& damage) { return RefuseDamagedMember(damage.message()); };
  KEEL_RETURN_IF_ERROR(
      restore::CreateMember(options, restore::BuilderOfStoppedMember(directory, on_damage))
          .status());
  return exchange->Commit(*options.clock);
}

}  // namespace

Status ForcedCluster::ReplaceMember() {
  if (!config_.repairs.force_new_cluster) return {};
  KEEL_RETURN_IF_ERROR(restore::DataExchange::Finish(config_.data_dir));
  // Flags stay in files and charts, so only the first start with this one counts.
  KEEL_ASSIGN_OR_RETURN(is_marked_,
                        node::MemberFiles::ReadForceMark(environment_.disk, config_.data_dir));
  return is_marked_ || !restore::HoldsMember(config_.data_dir) ? Status() : ReplaceIfLost();
}

Status ForcedCluster::ReplaceIfLost() {
  const restore::StoppedMemberOptions directory{.clock = environment_.clock,
                                                .data_dir = config_.data_dir,
                                                .encryption_key = environment_.encryption_key,
                                                .scratch_parent = config_.data_dir};
  KEEL_ASSIGN_OR_RETURN(const auto member, restore::InspectStoppedMember(directory));
  // For a member that has just joined or was restored, the flag is left from an earlier disaster.
  if (!member.has_run) return {};
  if (!member.problem.empty()) return RefuseDamagedMember(member.problem);
  const raft::Config& roles = *member.cluster.config;
  if (roles.members().size() == 1 && roles.IsVoter(member.id) && !roles.IsJoint()) return {};
  refusal_ =
      environment_.check_is_lost(restore::ReadMemberRecord(config_.data_dir), member.cluster);
  if (!refusal_.ok()) return {};

  restore::RestoreOptions options = OptionsOfSurvivor(config_, member);
  options.files = environment_.disk;
  options.clock = environment_.clock;
  options.encryption_key = environment_.encryption_key;
  options.drops_encryption = true;  // the member keeps its files as they are
  options.on_progress = [this](const auto& /*at*/) {
    return environment_.inbox->HasEvents() ? Cancelled("the process was asked to stop") : Status();
  };
  KEEL_LOG(kInfo, "restore_begins").Text("from", config_.data_dir);
  KEEL_ASSIGN_OR_RETURN(const std::string aside, RestoreOwnDirectory(directory, options));
  has_replaced_ = true;
  KEEL_LOG(kWarning, "new_cluster")
      .Id("cluster", restore::ReadMemberRecord(config_.data_dir).cluster_id)
      .Id("previous", member.cluster_id)
      .Text("old_files", aside)
      .Text("reason", "--force-new-cluster has removed all other members");
  return {};
}

Status ForcedCluster::Finish(node::MemberFiles* files) const {
  if (!config_.repairs.force_new_cluster) return files->RemoveForceMark();
  // A refusal is recorded. Otherwise a service manager would repeat the start until the other
  // members happen to be out of reach.
  if (!is_marked_) KEEL_RETURN_IF_ERROR(files->SaveForceMark(refusal_));
  KEEL_RETURN_IF_ERROR(files->ReadForceMark().status());
  if (has_replaced_) return {};
  KEEL_LOG(kWarning, "flag_note")
      .Text("note",
            "--force-new-cluster has changed nothing, because the last start had it too, or this "
            "member is new or the only one. If the majority is lost again, delete " +
                config_.data_dir + "/forced and restart");
  return {};
}

}  // namespace keel::server
