#include "tools/keelctl/commands/backup/host_restore.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/crypto/crypt.h"
#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/backup/restore/data_exchange.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/backup/key_file.h"
#include "tools/keelctl/commands/backup/restorer.h"
#include "tools/keelctl/commands/backup/running_members.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

namespace {

using OldCluster = restore::RestoreOptions::OldCluster;

// Two commands with the same text ask for the same restore.
std::string DescribeRequest(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  std::string text = context.arguments().before_dashes > 0 ? Quote(context.words().front()) : "-";
  for (const std::string flag : {"to", "cluster-id", "timeline"})
    text += " " + Quote(flags.Text(flag));
  for (const std::string flag : {"drill", "read-only", "drop-encryption"})
    text += flags.Switch(flag) ? " " + flag : "";
  if (flags.IsSet("skip-ids")) text += " skip-ids=" + std::to_string(flags.Integer("skip-ids"));
  return text + (flags.IsSet("recovery-key") ? " recovery-key" : "");
}

Result<RestoreSite> SiteOf(const Host& host) {
  RestoreSite site{.data_dir = host.data_dir(),
                   .owner = host.DataOwner(),
                   .former_urls = host.ReadFormerEndpoints(),
                   .is_drill = host.ReadRestoreNote().is_drill};
  KEEL_ASSIGN_OR_RETURN(site.encryption_key, host.LoadEncryptionKey());
  // The profile of a drill lists only members of that drill.
  if (site.is_drill) site.former_urls = {host.member().client_url()};
  return site;
}

// Takes the service's settings for S3, unless the operator has set some. No thread may run yet.
void UseServiceVariables(const CommandContext& context, const Host& host) {
  const auto is_for_s3 = [](std::string_view name) { return name.starts_with("AWS_"); };
  for (const auto& [name, value] : context.environment()) {
    if (is_for_s3(name)) return;
  }
  for (const std::string& line : Split(ReadFile(host.PathOf("keeld.env")).value_or(""), '\n')) {
    const size_t equals = line.find('=');
    if (!is_for_s3(line) || equals == std::string::npos) continue;
    std::string value(Trim(line.substr(equals + 1)));
    if (value.size() >= 2 && (value[0] == '"' || value[0] == '\'') && value.back() == value[0])
      value = value.substr(1, value.size() - 2);
    setenv(line.substr(0, equals).c_str(), value.c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
  }
}

class HostRestore {
 public:
  HostRestore(const CommandContext& context, Host* host) : context_(context), host_(host) {}

  Status Run() {
    if (flags_.IsSet("recovery-key")) {
      KEEL_ASSIGN_OR_RETURN(recovery_, ReadRecoveryKey(flags_.Text("recovery-key")));
    }
    if (host_->HasData() && note_.unfinished == DescribeRequest(context_)) {
      context_.terminal().Note("finishing the interrupted restore of " + note_.state);
      KEEL_RETURN_IF_ERROR(host_->ChooseMember(nullptr));
    } else {
      KEEL_RETURN_IF_ERROR(MakeMember());
    }
    KEEL_RETURN_IF_ERROR(host_->Start());
    if (const Status alone = CheckHasNoRival(); !alone.ok()) {
      KEEL_RETURN_IF_ERROR(host_->Stop());
      return alone;
    }
    return FinishRestoredCluster(context_, host_);
  }

 private:
  // Two hosts can pass all checks at the same time. The one that serves later sees the other here.
  Status CheckHasNoRival() const {
    if (flags_.Switch("force")) return {};
    KEEL_ASSIGN_OR_RETURN(const auto own, host_->calls().Any<api::GetCaResponse>(
                                              method::kGetCa, api::GetCaRequest()));
    const std::vector<std::string> urls = host_->ReadRestoreNote().former_urls;
    for (const RestoreSource& other : MemberProbe(context_.settings().calls).Ask(urls).answers) {
      if (!other.can_commit || other.is_fenced || other.cluster_id == own.header().cluster_id() ||
          std::ranges::count(own.replaced(), other.cluster_id) > 0) {
        continue;
      }
      return FailedPrecondition(
          other.name + " has started the cluster " + HexNumber(other.cluster_id) +
          " meanwhile, and only one host may restore. This host's member is stopped: let it join "
          "that cluster, or stop that one and repeat this command");
    }
    return {};
  }

  // After a failure, the old member takes part in its cluster again.
  Status MakeMember() {
    if (is_drill_ && restore::HoldsMember(host_->data_dir()) && !note_.is_drill) {
      return FailedPrecondition("this host has the member " + host_->member().name +
                                ", which a drill never touches: use another host, or add --dir "
                                "DIRECTORY and --address HOST:PORT");
    }
    KEEL_ASSIGN_OR_RETURN(RestoreSite site, SiteOf(*host_));
    KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(context_));
    if (!is_drill_) KEEL_RETURN_IF_ERROR(Evidence(context_, site, keys).CheckMayStop());
    const bool was_meant_to_run = host_->IsMeantToRun();
    const Status made = StopAndRestore(std::move(site), keys);
    if (made.ok() || !was_meant_to_run) return made;
    if (const Status started = host_->StartAgain(); !started.ok())
      context_.terminal().Note("warning: the member is stopped: " + std::string(started.message()));
    return made;
  }

  Status StopAndRestore(RestoreSite site, const backup::Keys& keys) {
    KEEL_RETURN_IF_ERROR(host_->ChooseNewMember());
    // If the new member listens on its advertised address, no old member can still run there.
    if (host_->member().listen_host == host_->member().host)
      site.own_url = host_->member().client_url();
    KEEL_RETURN_IF_ERROR(restorer_.emplace(context_, site, keys).Choose());
    KEEL_RETURN_IF_ERROR(CheckMayFound());
    KEEL_ASSIGN_OR_RETURN(restore::RestoreOptions options, host_->BeginCluster(&cluster_));
    options.encryption_key = site.encryption_key;
    options.on_verified = [this](const OldCluster& old) { return Stage(old); };
    options.choose_keys = [this](const OldCluster& old) { return ChooseKeys(old); };
    KEEL_ASSIGN_OR_RETURN(const BackupSource::Outcome outcome, restorer_->Restore(options));
    KEEL_RETURN_IF_ERROR(host_->Commit());
    PrintAdvice(context_, "Restored " + outcome.DescribeState() + ". " + about_ca_ + "\n" +
                              restorer_->DescribeEffects(outcome) + DescribeRole());
    return {};
  }

  Status CheckMayFound() const {
    if (is_drill_ || flags_.Switch("force")) return {};
    if (host_->keys().IsReplica() && !recovery_.has_value()) {
      return FailedPrecondition(
          "a read replica lacks the key of the CA: add --recovery-key FILE. With --force, the "
          "cluster gets a new CA instead");
    }
    // Neither the backup nor this host knows the members that have joined since.
    if (restore::HoldsMember(host_->data_dir()) || note_.is_drill || note_.state.empty() ||
        note_.source_cluster_id != restorer_->chosen().cluster_id) {
      return {};
    }
    return FailedPrecondition(
        "this host has replaced that cluster before, so this command could start a second "
        "successor. If other members run, use `keelctl cluster join` with --replace " +
        host_->member().name + ". If none does, add --force");
  }

  // Returns the key that vouches for the new member. Old members believe it if they trust that key.
  Result<std::optional<net::tls::KeyPair>> ChooseCa(const OldCluster& old) {
    api::Ca& ca = cluster_.keys.ca;
    const Result<api::Ca> own = host_->keys().ReadCa();
    const bool has_ca =
        own.ok() && !own->key().empty() && host_->is_set_up() &&
        (!note_.is_drill || restorer_->chosen().kind == RestoreSource::Kind::kThisHost);
    if (is_drill_ || (!recovery_.has_value() && !has_ca)) {
      KEEL_ASSIGN_OR_RETURN(ca, MakeCa());
      return std::optional<net::tls::KeyPair>();
    }
    const Result<net::tls::KeyPair> member = host_->keys().ReadMemberKey();
    if (!recovery_.has_value()) {
      ca = *own;
      return member.ok() ? std::optional(*member) : std::nullopt;
    }
    const std::string newest = restorer_->sealed_ca();
    KEEL_ASSIGN_OR_RETURN(const auto contents,
                          UnsealCa(newest.empty() ? old.sealed_ca : newest, *recovery_));
    if (has_ca && own->key() != contents.ca().key() && !flags_.IsSet("cluster-id")) {
      return FailedPrecondition(
          "this host has another CA than the backup. If you have replaced the CA since, leave out "
          "--recovery-key to keep the new one. To get that of the backup, add --cluster-id=" +
          HexNumber(restorer_->chosen().cluster_id));
    }
    ca = contents.ca();
    net::tls::KeyPair sponsor{contents.signer().certificate(), contents.signer().key()};
    if (!has_ca || !member.ok()) return std::optional(sponsor);
    // This host's cluster may be a successor of the backup's, which trusts only the member's key.
    KEEL_ASSIGN_OR_RETURN(sponsor.certificate, net::tls::Vouch(sponsor, "former", member->key));
    sponsor.key = member->key;
    return std::optional(sponsor);
  }

  // A cluster without a sealed CA gets a recovery key of its own after its start. Requires Stage().
  Result<restore::MemberKeys> ChooseKeys(const OldCluster& old) const {
    if (is_drill_) return restore::MemberKeys();
    // Without its file, the member says that it lacks the key, and archives nothing.
    const auto own = ReadHostKeys(host_->PathOf(".")).value_or(restore::MemberKeys());
    if (recovery_.has_value()) {
      if (!own.sealed_ca.empty() && !note_.is_drill && !UnsealCa(own.sealed_ca, *recovery_).ok()) {
        context_.terminal().Note(
            "warning: this host knows another recovery key, but new backups will need the one that "
            "you have given. If that is the older one, run `keelctl cluster new-recovery-key "
            "FILE`");
      }
      return MakeSuccessorKeys(cluster_.keys.ca, *recovery_, sponsor_.value());
    }
    if (host_->keys().ReadCa().value_or(api::Ca()).key() != cluster_.keys.ca.key())
      return restore::MemberKeys();
    if (flags_.Switch("force")) {
      context_.terminal().Note(
          "warning: the old hosts can read the new backups. If a thief has one, run `keelctl "
          "cluster init --recovery-key FILE` before applications write");
    }
    return InheritKeys(own, old.sealed_ca);
  }

  [[nodiscard]] std::string DescribeRole() const {
    if (is_drill_)
      return "This is a drill: the new cluster has no archive, and the old one may go on.\n";
    return "The new cluster replaces the old one, and " +
           (archive_.empty() ? "has no archive" : "archives to " + archive_) +
           ".\nOld members stop only once they reach it or its archive, so switch them off or "
           "let them join.\nIf you have a standby, make a new one, because the old one cannot "
           "follow this cluster.\nLet the other hosts join before applications write, or their "
           "writes are on one disk.\n";
  }

  Status Stage(const OldCluster& old) {
    HostKeys::Contents& keys = cluster_.keys;
    archive_ = restorer_->newest_archive().value_or(restore::ArchiveSetting{old.archive}).address;
    KEEL_ASSIGN_OR_RETURN(sponsor_, ChooseCa(old));
    if (sponsor_.has_value()) {
      KEEL_ASSIGN_OR_RETURN(keys.member.certificate,
                            net::tls::Vouch(*sponsor_, "founder", keys.member.key));
    }
    api::SealedCa sealed;
    (void)sealed.ParseFromString(old.sealed_ca);
    const bool is_old_ca = (sponsor_.has_value() && recovery_.has_value()) ||
                           Sha256Of(keys.ca.SerializeAsString()) == sealed.fingerprint();
    about_ca_ = is_old_ca ? "The cluster keeps its CA, so its clients trust it."
                          : "The CA differs from that of the backup, so give its clients " +
                                host_->PathOf("ca.pem") +
                                (is_drill_ ? "." : ". It cannot fence old members.");
    cluster_.restore = {.is_drill = is_drill_,
                        .source_cluster_id = restorer_->chosen().cluster_id,
                        .state = Quote(restorer_->chosen().name),
                        .unfinished = DescribeRequest(context_),
                        .former_urls = restorer_->ListedUrls()};
    return host_->Stage(cluster_);
  }

  const CommandContext& context_;
  Host* const host_;
  const FlagValues& flags_ = context_.flags();
  const bool is_drill_ = flags_.Switch("drill");
  const RestoreNote note_ = host_->ReadRestoreNote();  // of an earlier restore
  std::optional<std::string> recovery_;
  std::optional<Restorer> restorer_;
  Host::Cluster cluster_;
  std::optional<net::tls::KeyPair> sponsor_;
  std::string about_ca_;
  std::string archive_;
};

}  // namespace

Status RestoreOnHost(const CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, Host::Open(context));
  UseServiceVariables(context, *host);
  return HostRestore(context, host.get()).Run();
}

Status ShowPlanForHost(const CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, Host::OpenToRead(context));
  UseServiceVariables(context, *host);
  KEEL_ASSIGN_OR_RETURN(RestoreSite site, SiteOf(*host));
  if (site.encryption_key.empty()) {
    KEEL_ASSIGN_OR_RETURN(site.encryption_key, MemberKeyOf(context));
  }
  KEEL_ASSIGN_OR_RETURN(const backup::Keys keys, KeysOf(context));
  return Restorer(context, std::move(site), keys).ShowPlan();
}

}  // namespace keel::ctl
