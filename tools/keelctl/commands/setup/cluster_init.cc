// cluster init: starts a cluster on this host (docs/design/cluster_setup.md).
#include <algorithm>
#include <optional>

#include "base/crypto/crypt.h"
#include "base/fs/posix_file_system.h"
#include "base/timestamp.h"
#include "net/io/system_clock.h"
#include "tools/keelctl/calls/accounts.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/standby/copier.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

class ClusterInit {
 public:
  ClusterInit(const CommandContext& context, Host* host, bool is_restored)
      : context_(context), host_(host), is_restored_(is_restored) {}

  Status ReadRecoveryKey() {
    // A drill uses the key only to decrypt.
    if (!flags_.IsSet("recovery-key") || (is_restored_ && flags_.Switch("drill"))) return {};
    KEEL_ASSIGN_OR_RETURN(recovery_, RecoveryFile::Read(flags_.Text("recovery-key")));
    return {};
  }

  Status Start() {
    KEEL_RETURN_IF_ERROR(host_->ChooseMember(nullptr));
    if (host_->HasData())
      context_.terminal().Note("this host is already a member, and keeps its data");
    if (!host_->HasData()) KEEL_RETURN_IF_ERROR(Found());
    return host_->Start();
  }

  Status Finish() {
    KEEL_RETURN_IF_ERROR(EnableLogins());
    // A read replica follows a replaced CA in this way.
    KEEL_RETURN_IF_ERROR(host_->keys().IsReplica() ? host_->RenewCertificate() : SaveSealedCa());
    PrintAdvice(context_, host_->DescribeUse() + "\n");
    if (files_.Exists(key_path_).value_or(false)) {
      PrintAdvice(context_,
                  "Move the recovery key " + key_path_ +
                      " to a safe place away from these hosts.\n"
                      "With it, a cluster that is restored from a backup keeps its clients.\n\n");
    }
    return Invite();
  }

 private:
  // A token is as good as root's password, so a cluster that has grown gets one only on request.
  Status Invite() const {
    KEEL_ASSIGN_OR_RETURN(const auto list, host_->calls().Any<pb::MemberListResponse>(
                                               method::kMemberList, pb::MemberListRequest(),
                                               {.is_idempotent = true}));
    const bool only_seals = has_had_data_ && recovery_.has_value() && !is_restored_;
    if (list.members_size() > 1 || only_seals) {
      PrintAdvice(context_, "To add a host: keelctl token create\n");
      return {};
    }
    KEEL_RETURN_IF_ERROR(PrintInvitation(context_, host_->calls(), {.joins = 2}));
    if (const std::string key = host_->FlagValue("archive-key-file"); !key.empty()) {
      PrintAdvice(context_,
                  "First copy " + key + " to each host, and add: -- --archive-key-file=FILE\n");
    }
    if (flags_.IsSet("dir")) {
      PrintAdvice(
          context_,
          "Without systemd, add --dir DIRECTORY. On this host, also add --address HOST:PORT.\n");
    }
    return {};
  }

  Status Found() {
    if (host_->is_set_up()) {
      return FailedPrecondition(
          "this host was a member, but its data is gone, and this command would start a second, "
          "empty cluster. If the other members run, use `keelctl cluster join` with --replace " +
          host_->member().name +
          ". If all are lost, use `keelctl restore`. To start without data, delete " +
          host_->PathOf("keeld.flags"));
    }
    Host::Cluster cluster;
    KEEL_ASSIGN_OR_RETURN(restore::RestoreOptions options, host_->BeginCluster(&cluster));
    options.files = &files_;
    options.clock = &clock_;
    KEEL_ASSIGN_OR_RETURN(cluster.keys.ca, MakeCa());
    KEEL_RETURN_IF_ERROR(host_->Stage(cluster));
    KEEL_RETURN_IF_ERROR(restore::CreateEmpty(options));
    return host_->Commit();
  }

  // ---- the steps in the running cluster ----

  Status EnableLogins() const {
    Calls& calls = host_->calls();
    KEEL_ASSIGN_OR_RETURN(const auto auth, calls.Any<pb::AuthStatusResponse>(
                                               method::kAuthStatus, pb::AuthStatusRequest()));
    if (auth.enabled()) return {};
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse standby, ReadStandby(calls));
    if (standby.is_standby()) return {};  // it has the users of its source
    KEEL_RETURN_IF_ERROR(CreateRole(calls, {.name = "root"}));
    KEEL_RETURN_IF_ERROR(CreateUser(calls, {.name = "root", .role = "root"}));
    return calls.Any<pb::AuthEnableResponse>(method::kAuthEnable, pb::AuthEnableRequest()).status();
  }

  // Nobody must take it for the current key, but older backups may need it.
  Status SetOldKeyAside() {
    const Result<RecoveryFile> old = RecoveryFile::Read(key_path_);
    if (!old.ok() || old->recovery_key == recovery_->recovery_key) return {};
    const std::string aside = key_path_ + ".until-" + FormatTimestamp(clock_.WallMs());
    PrintAdvice(context_, "The key of older backups is now in " + aside + ".\n");
    return files_.Rename({.from = key_path_, .to = aside});
  }

  // The file is then all that a restore needs besides the backup.
  Status AddArchiveKey(const std::string& path) {
    const std::string key_file = host_->FlagValue("archive-key-file");
    if (key_file.empty()) return {};
    KEEL_ASSIGN_OR_RETURN(const std::string key, ReadKeyFile(&files_, key_file));
    if (recovery_->archive_key == key) return {};
    // Older backups may still need another key.
    if (recovery_->archive_key.empty() &&
        RecoveryFile{recovery_->recovery_key, key}.Write(path).ok()) {
      PrintAdvice(context_, path + " now also has the key of the backups.\n");
    } else {
      context_.terminal().Note("warning: put the key from " + key_file +
                               " into the second line of " + path);
    }
    return {};
  }

  // keeld never sees the recovery key.
  Status SaveSealedCa() {
    Calls& calls = host_->calls();
    KEEL_ASSIGN_OR_RETURN(const auto now,
                          calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest()));
    if (recovery_.has_value()) {
      PrintAdvice(context_,
                  "The recovery key of new backups is " + flags_.Text("recovery-key") + ".\n");
      KEEL_RETURN_IF_ERROR(SetOldKeyAside());
    } else {
      if (now.is_sealed()) return {};
      KEEL_ASSIGN_OR_RETURN(const bool has_key, files_.Exists(key_path_));
      if (!has_key) {
        KEEL_ASSIGN_OR_RETURN(const std::string key, RandomBytes(kKeyBytes));
        KEEL_RETURN_IF_ERROR(RecoveryFile{key}.Write(key_path_));
      }
      KEEL_ASSIGN_OR_RETURN(recovery_, RecoveryFile::Read(key_path_));
    }
    KEEL_RETURN_IF_ERROR(
        AddArchiveKey(flags_.IsSet("recovery-key") ? flags_.Text("recovery-key") : key_path_));
    KEEL_ASSIGN_OR_RETURN(const api::Ca ca, host_->keys().ReadCa());
    // Older backups can replace this cluster only while it keeps their signer. After a restore, the
    // signer has vouched for this host, and must not outlive it.
    if (now.is_sealed() && !is_restored_ && UnsealCa(now.sealed_ca(), recovery_->recovery_key).ok())
      return {};
    api::SaveCaRequest request;
    KEEL_ASSIGN_OR_RETURN(*request.mutable_sealed(), SealCa(ca, recovery_->recovery_key));
    return calls.Any<api::SaveCaResponse>(method::kSaveCa, request, {.is_idempotent = true})
        .status();
  }

  const CommandContext& context_;
  Host* const host_;
  const bool is_restored_;
  const bool has_had_data_ = host_->HasData();
  const FlagValues& flags_ = context_.flags();
  const std::string key_path_ = host_->PathOf("recovery.key");
  PosixFileSystem files_;
  const net::SystemClock clock_;
  std::optional<RecoveryFile> recovery_;
};

Status InitCluster(CommandContext& context) {
  if (context.arguments().before_dashes != 0)
    return InvalidArgument("cluster init takes no arguments: give the address as --address HOST");
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, Host::Open(context));
  ClusterInit init(context, host.get(), /*is_restored=*/false);
  KEEL_RETURN_IF_ERROR(init.ReadRecoveryKey());
  KEEL_RETURN_IF_ERROR(init.Start());
  return init.Finish();
}

ExitCode RunClusterInit(CommandContext& context) { return RunSetupCommand(context, InitCluster); }

constexpr Flag kCaFlags[] = {
    kCertValidityFlag,
    {"recovery-key", 0, FlagKind::kText, "",
     "a file with the key that seals the CA in backups; by default a new key is made"},
};
const std::vector<Flag> kClusterInitFlags = JoinFlags({kHostFlags, kCaFlags});
constexpr std::string_view kClusterInitDetails =
    "Makes the CA, installs and starts the service, switches on logins, writes your profile, and\n"
    "prints the command for the other hosts, unless one has joined. You can repeat it: it starts\n"
    "the member, finishes what is missing, and never replaces data. Flags after -- go to keeld.\n"
    "\n"
    "  keelctl cluster init --address 10.0.0.1\n"
    "  keelctl cluster init --address 127.0.0.1:4001 --dir a\n";

const Registration kClusterInitCommand(heading::kSetup, 10,
                                       {{"cluster init", "[options] [-- flags of keeld]",
                                         "Starts a secure cluster on this host", RunClusterInit,
                                         kClusterInitDetails, kClusterInitFlags}},
                                       "The cluster as a whole");

}  // namespace

Status FinishRestoredCluster(const CommandContext& context, Host* host) {
  ClusterInit init(context, host, /*is_restored=*/true);
  KEEL_RETURN_IF_ERROR(init.ReadRecoveryKey());
  return init.Finish();
}

}  // namespace keel::ctl
