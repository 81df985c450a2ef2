#include "tools/keelctl/commands/backup/snapshot_keys.h"

#include <algorithm>
#include <cerrno>
#include <string_view>
#include <utility>

#include "base/fs/posix_file_system.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"

namespace keel::ctl {
namespace {

// Returns whether the command line leaves the choice to the cluster.
bool FollowsCluster(const FlagValues& flags) {
  return !flags.Switch("plain") && !flags.IsSet("key-file");
}

Status RefuseEtcdFormat(const std::string& reason) {
  return FailedPrecondition(
      reason +
      ", but `etcdctl snapshot save` writes etcd's format, which cannot be encrypted: run `keelctl "
      "snapshot save`, or for a file that anybody can read, give --plain and no key");
}

Result<backup::Keys> ChooseKeysOfFlags(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (!flags.Switch("plain")) return KeysOf(context);
  if (!flags.IsSet("key-file") && !flags.IsSet("recovery-key")) return backup::Keys();
  return InvalidArgument("--plain does not go with a key");
}

// The name checks the key, so a wrong recovery key cannot make a file that the right one fails to
// open.
Result<backup::Keys> ChooseCurrentKey(const CommandContext& context,
                                      const restore::MemberKeys& cluster) {
  const bool has_flag = context.flags().IsSet("recovery-key");
  const api::SealedCa sealed = ParseSealedCa(cluster.sealed_ca);
  if (sealed.backup_keys().empty() && has_flag)
    return FailedPrecondition("this cluster has no recovery key: encrypt with --key-file");
  if (sealed.backup_keys().empty() ||
      (cluster.archive == restore::MemberKeys::Archive::kPlain && !has_flag)) {
    return backup::Keys();
  }
  if (RunsAsEtcdctl()) return RefuseEtcdFormat("the backups of this cluster are encrypted");
  const api::SealedCa::KeyName& name = *sealed.backup_keys().rbegin();
  backup::Key key = cluster.keys.Find({name.id(), name.check()});
  if (key.bytes.empty() || has_flag) {
    KEEL_ASSIGN_OR_RETURN(const backup::Keys given, KeysOf(context));
    key = given.Find({name.id(), name.check()});
  }
  if (key.bytes.empty()) {
    return FailedPrecondition(
        has_flag ? "this is not the cluster's recovery key: give the right one"
                 : "the backups of this cluster are encrypted, and their key is not here: run this "
                   "as root on a member's host, give --recovery-key, or add --plain");
  }
  context.terminal().Note("the snapshot is encrypted; the cluster's recovery key opens it");
  const std::string left = FindHostDirectory(context) + "/recovery.key";
  if (ReadRecoveryKey(left).ok()) {
    context.terminal().Note("warning: that key is still in " + left +
                            ": move it to a safe place, or the snapshot is lost with this host");
  }
  backup::Keys keys;
  keys.Use(key);
  return keys;
}

}  // namespace

bool RunsAsEtcdctl() { return std::string_view(program_invocation_short_name) == "etcdctl"; }

Result<backup::Keys> ChooseKeysOfCluster(CommandContext& context) {
  for (const std::string flag : {"key-file", "recovery-key"}) {
    if (RunsAsEtcdctl() && !context.flags().Text(flag).empty())
      return RefuseEtcdFormat("--" + flag + " is set");
  }
  if (!FollowsCluster(context.flags())) return ChooseKeysOfFlags(context);
  // A cluster with its own CA always has TLS.
  const auto is_https = [](const std::string& url) { return url.starts_with("https"); };
  if (!context.calls().options().tls.has_value() &&
      std::ranges::none_of(context.endpoints(), is_https))
    return ChooseCurrentKey(context, {});
  CallsOptions options = context.calls().options();
  options.avoid_fenced = false;
  Calls calls(std::move(options));
  // After this read, the member knows of the last lock-out. Without a majority the read fails, and
  // a snapshot is still worth saving.
  pb::MemberListRequest read;
  read.set_linearizable(true);
  (void)calls.Any<pb::MemberListResponse>(method::kMemberList, read);
  const auto reply =
      calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest(), {.is_idempotent = true});
  const Code code = reply.status().code();
  if (code == Code::kUnimplemented || code == Code::kFailedPrecondition)
    return ChooseCurrentKey(context, {});
  KEEL_RETURN_IF_ERROR(reply.status());
  using enum restore::MemberKeys::Archive;
  return ChooseCurrentKey(context, {.sealed_ca = reply->sealed_ca(),
                                    .archive = reply->has_plain_archive() ? kPlain : kEncrypted});
}

Result<backup::Keys> ChooseKeysOfDirectory(const CommandContext& context,
                                           const std::string& master_key) {
  if (!FollowsCluster(context.flags())) return ChooseKeysOfFlags(context);
  PosixFileSystem disk;
  KEEL_ASSIGN_OR_RETURN(
      const restore::MemberKeys member,
      restore::ReadMemberKeys({&disk, context.flags().Text("data-dir"), master_key}));
  return ChooseCurrentKey(context, member);
}

}  // namespace keel::ctl
