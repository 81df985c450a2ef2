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
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/standby/copier.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

class ClusterInit {
 public:
  ClusterInit(const CommandContext& context, Host* host) : context_(context), host_(host) {}

  Status Start() {
    if (flags_.IsSet("recovery-key")) {
      KEEL_ASSIGN_OR_RETURN(recovery_, ReadRecoveryKey(flags_.Text("recovery-key")));
    }
    KEEL_RETURN_IF_ERROR(host_->ChooseMember(nullptr));
    if (host_->HasData())
      context_.terminal().Note("this host is already a member, and keeps its data");
    if (!host_->HasData()) KEEL_RETURN_IF_ERROR(Found());
    return host_->Start();
  }

  Status Finish() {
    KEEL_RETURN_IF_ERROR(EnableLogins());
    RestoreNote note = host_->ReadRestoreNote();
    // A second recovery key could be mistaken for that of the real cluster, and be kept instead.
    const bool needs_key = !note.is_drill || recovery_.has_value();
    // A read replica follows a replaced CA in this way.
    if (needs_key)
      KEEL_RETURN_IF_ERROR(host_->keys().IsReplica() ? host_->RenewCertificate() : SaveSealedCa());
    note.unfinished.clear();
    KEEL_RETURN_IF_ERROR(host_->WriteRestoreNote(note));
    PrintAdvice(context_, host_->DescribeUse() + "\n");
    if (needs_key && files_.Exists(key_path_).value_or(false)) {
      PrintAdvice(context_, "Move the recovery key " + key_path_ +
                                " to a safe place away from these hosts.\n"
                                "It is all that you must keep: after a disaster, you cannot "
                                "decrypt the backups without it.\n\n");
    }
    return Invite();
  }

 private:
  // A token is as good as root's password, so a cluster that has grown gets one only on request.
  Status Invite() const {
    KEEL_ASSIGN_OR_RETURN(const auto list, host_->calls().Any<pb::MemberListResponse>(
                                               method::kMemberList, pb::MemberListRequest(),
                                               {.is_idempotent = true}));
    const bool only_seals = has_had_data_ && recovery_.has_value();
    if (list.members_size() > 1 || only_seals) {
      PrintAdvice(context_, "To add a host: keelctl token create\n");
      return {};
    }
    KEEL_RETURN_IF_ERROR(PrintInvitation(context_, host_->calls(), {.joins = 2}));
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
    PosixFileSystem data_files;
    data_files.ActAs(host_->DataOwner());
    options.files = &data_files;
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
  Status SetOldKeyAside(const api::SealedCa& current) {
    const Result<std::string> old = ReadRecoveryKey(key_path_);
    if (old.status().code() == Code::kNotFound ||
        (old.ok() && CheckRecoveryKey(current, *old).ok()))
      return {};
    const std::string aside = key_path_ + ".until-" + FormatTimestamp(clock_.WallMs());
    PrintAdvice(context_, "The key of older backups is now in " + aside + ".\n");
    return files_.Rename({.from = key_path_, .to = aside});
  }

  // keeld never sees the recovery key.
  Status SaveSealedCa() {
    Calls& calls = host_->calls();
    KEEL_ASSIGN_OR_RETURN(api::SealedCa sealed, FetchSealedCa(calls));
    KEEL_ASSIGN_OR_RETURN(const auto now,
                          calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest()));
    const bool is_first = !now.is_sealed() && sealed.encrypted().empty();
    std::optional<std::string> key = recovery_;
    if (key.has_value() && !is_first) KEEL_RETURN_IF_ERROR(CheckRecoveryKey(sealed, *key));
    if (is_first ? key != ReadRecoveryKey(key_path_).value_or("") : !sealed.encrypted().empty())
      KEEL_RETURN_IF_ERROR(SetOldKeyAside(sealed));
    if (!key.has_value() && is_first) {
      KEEL_ASSIGN_OR_RETURN(key, CreateRecoveryKey(key_path_));
    } else if (!key.has_value()) {
      if (now.is_sealed() && !now.lacks_backup_key()) return {};
      const Result<std::string> left = ReadRecoveryKey(key_path_);
      if (!left.ok()) {
        context_.terminal().Note(
            std::string("warning: ") +
            (now.is_sealed() ? "this member lacks the backup encryption key"
                             : "new backups lack this CA") +
            ": if `keelctl doctor` says so too, run `keelctl cluster init --recovery-key FILE`");
        return {};
      }
      key = *left;
    }
    // Older backups can replace this cluster only while it keeps their signer.
    if (!now.is_sealed()) {
      const uint64_t serial = sealed.serial();
      KEEL_ASSIGN_OR_RETURN(const api::Ca ca, host_->keys().ReadCa());
      KEEL_ASSIGN_OR_RETURN(sealed, SealCa(ca, *key));
      sealed.set_serial(serial);
    }
    KEEL_RETURN_IF_ERROR(SaveWithNewKey(calls, sealed, *key).status());
    if (!is_first)
      PrintAdvice(context_, "The backups have a new key from the same recovery key.\n");
    return {};
  }

  const CommandContext& context_;
  Host* const host_;
  const bool has_had_data_ = host_->HasData();
  const FlagValues& flags_ = context_.flags();
  const std::string key_path_ = host_->PathOf("recovery.key");
  PosixFileSystem files_;
  const net::SystemClock clock_;
  std::optional<std::string> recovery_;  // never that of a restore, which has chosen its keys
};

Status InitCluster(CommandContext& context) {
  if (context.arguments().before_dashes != 0)
    return InvalidArgument("cluster init takes no arguments: give the address as --address HOST");
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, Host::Open(context));
  ClusterInit init(context, host.get());
  KEEL_RETURN_IF_ERROR(init.Start());
  return init.Finish();
}

ExitCode RunClusterInit(CommandContext& context) { return RunSetupCommand(context, InitCluster); }

constexpr Flag kCaFlags[] = {
    kCertValidityFlag,
    {"recovery-key", 0, FlagKind::kText, "",
     "the file with the cluster's recovery key; a new cluster makes one by default"},
};
const std::vector<Flag> kClusterInitFlags = JoinFlags({kHostFlags, kCaFlags});
constexpr std::string_view kClusterInitDetails =
    "Creates a certificate authority (CA), installs and starts the service, enables\n"
    "authentication, and writes your keelctl profile. Until a second host has joined, it also\n"
    "prints the join command. Flags after -- go to keeld.\n"
    "It is safe to run again: it starts the member, finishes any missing steps, and never\n"
    "replaces data. If you run it again with --recovery-key, it also rotates the backup\n"
    "encryption key.\n\n"
    "  keelctl cluster init --address 10.0.0.1\n"
    "  keelctl cluster init --address 127.0.0.1:4001 --dir a\n";

const Registration kClusterInitCommand(heading::kSetup, 10,
                                       {{"cluster init", "[options] [-- flags of keeld]",
                                         "Starts a secure cluster on this host", RunClusterInit,
                                         kClusterInitDetails, kClusterInitFlags}},
                                       "The cluster as a whole");

}  // namespace

Status FinishRestoredCluster(const CommandContext& context, Host* host) {
  return ClusterInit(context, host).Finish();
}

}  // namespace keel::ctl
