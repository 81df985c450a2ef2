// cluster lock-out: removes a stolen host, changes the key of the backups, and lists what its thief
// may know or have changed.
#include <algorithm>
#include <utility>

#include "api/keel/admin.pb.h"
#include "api/keel/console.pb.h"
#include "api/keel/setup.pb.h"
#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"

namespace keel::ctl {
namespace {

constexpr char kWhatItKnew[] = R"(
The host also knew these secrets:
  all passwords    repeat each `keelctl app add` with --new-password; for others, `user passwd`
                   a standby (role keel-standby) goes on, but needs a new password in the same way
  all data         change the secrets in it; `keelctl history` shows what has changed
  the backups      replace the credentials for S3; it can read what was archived until now
  the CA's key     it can pose as a member to clients that reach it: take its address out of their
                   endpoints, and consider a new CA (docs/reference/security.md)

If the recovery key was on that host, run `keelctl cluster new-recovery-key FILE`.
)";

Result<pb::MemberListResponse> ReadMembers(Calls& calls) {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  return calls.Any<pb::MemberListResponse>(method::kMemberList, request, {.is_idempotent = true});
}

Result<std::string> DescribeAccess(Calls& calls) {
  std::string text = "Members (cluster lock-out; `member remove` leaves them the backups' key):\n";
  KEEL_ASSIGN_OR_RETURN(const auto list, ReadMembers(calls));
  for (const pb::Member& member : list.members()) {
    text += "  " + Printable(member.name().empty() ? Hex(member.id(), 1) : member.name()) + " at " +
            Printable(Join(member.peerurls(), ",") + " and " + Join(member.clienturls(), ",")) +
            "\n";
  }
  text += "Settings (settings set, settings reset):\n";
  KEEL_ASSIGN_OR_RETURN(
      const auto settings,
      calls.Any<api::SettingsResponse>(method::kListSettings, api::ListSettingsRequest()));
  for (const auto& setting : settings.settings()) {
    if (setting.is_stored())
      text += "  " + setting.name() + " = " + Printable(setting.value()) + "\n";
  }
  text += "Users and their roles (user delete):\n";
  KEEL_ASSIGN_OR_RETURN(const auto users, calls.Any<pb::AuthUserListResponse>(
                                              method::kUserList, pb::AuthUserListRequest()));
  for (const std::string& name : users.users()) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    KEEL_ASSIGN_OR_RETURN(const auto user,
                          calls.Any<pb::AuthUserGetResponse>(method::kUserGet, request));
    text += "  " + Printable(name + ": " + Join(user.roles(), ", ")) + "\n";
  }
  text += "Roles and their permissions (role revoke-permission):\n";
  KEEL_ASSIGN_OR_RETURN(const auto roles, calls.Any<pb::AuthRoleListResponse>(
                                              method::kRoleList, pb::AuthRoleListRequest()));
  for (const std::string& name : roles.roles()) {
    if (name == "root") continue;
    pb::AuthRoleGetRequest request;
    request.set_role(name);
    KEEL_ASSIGN_OR_RETURN(const auto role,
                          calls.Any<pb::AuthRoleGetResponse>(method::kRoleGet, request));
    for (const authpb::Permission& held : role.perm()) {
      text += "  " + Printable(name) + ": " + authpb::Permission::Type_Name(held.permtype()) + " " +
              Printable(held.key()) + " to " + Printable(held.range_end()) + "\n";
    }
  }
  return text;
}

// The removal comes first, or the members would hand the new key to the thief.
Status ChangeKeyAfterRemoval(CommandContext& context) {
  if (!context.flags().IsSet("recovery-key")) {
    const std::string open =
        "the host can still read new backups: to end that, run `keelctl cluster init "
        "--recovery-key "
        "FILE` on a member's host";
    KEEL_ASSIGN_OR_RETURN(const auto archive, context.calls().Any<api::ListArchiveResponse>(
                                                  method::kListArchive, api::ListArchiveRequest(),
                                                  {.is_idempotent = true}));
    if (archive.is_encrypted()) return FailedPrecondition(open);
    PrintAdvice(context, "\nNote that " + open + ".\n");
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(const std::string key,
                        ReadRecoveryKey(context.flags().Text("recovery-key")));
  KEEL_RETURN_IF_ERROR(ChangeBackupKey(context.calls(), key));
  PrintAdvice(context,
              "\nThe backups have a new key. Your recovery key opens the old and the new ones.\n");
  return {};
}

Status LockOut(CommandContext& context) {
  if (context.words().size() != 1)
    return InvalidArgument("name one member of `keelctl member list`");
  // The new key goes to the first endpoint, so that member must know of the removal.
  CallsOptions options = context.calls().options();
  if (context.flags().IsSet("recovery-key")) options.endpoints.resize(1);
  Calls calls(std::move(options));
  const std::string& name = context.words()[0];
  // With certificates from outside, a removal revokes nothing, and this call fails.
  KEEL_RETURN_IF_ERROR(calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest()).status());
  KEEL_ASSIGN_OR_RETURN(const auto list, ReadMembers(calls));
  const auto stolen = std::ranges::find_if(list.members(), [&name](const pb::Member& member) {
    return member.name() == name || Hex(member.id(), 1) == name;
  });
  if (stolen != list.members().end()) {
    if (context.flags().IsSet("recovery-key") && stolen->id() == list.header().member_id()) {
      return FailedPrecondition("the first endpoint is " + Printable(name) +
                                " itself: run this command on the host of another member");
    }
    pb::MemberRemoveRequest request;
    request.set_id(stolen->id());
    KEEL_RETURN_IF_ERROR(
        calls.Any<pb::MemberRemoveResponse>(method::kMemberRemove, request).status());
  }
  KEEL_RETURN_IF_ERROR(calls
                           .Any<api::RevokeTokensResponse>(method::kRevokeTokens,
                                                           api::RevokeTokensRequest(),
                                                           {.is_idempotent = true})
                           .status());
  KEEL_ASSIGN_OR_RETURN(const std::string access, DescribeAccess(calls));
  PrintAdvice(context,
              "All clients must log in again. The host was root, so check these lists, and correct "
              "them with the commands in brackets.\n\n" +
                  access + kWhatItKnew);
  if (stolen != list.members().end()) {
    PrintAdvice(context, "\nThe member " + Printable(name) +
                             " is removed, so its key and all join tokens are no longer valid.\n");
  }
  KEEL_RETURN_IF_ERROR(ChangeKeyAfterRemoval(context));
  if (stolen != list.members().end()) return {};
  return NotFound("there is no member " + Printable(name) +
                  ", so none was removed: check that its host is not in the list above");
}

ExitCode RunLockOut(CommandContext& context) { return RunSetupCommand(context, LockOut); }

constexpr Flag kLockOutFlags[] = {
    {"recovery-key", 0, FlagKind::kText, "",
     "the file with the recovery key, from which the backups get a new key"}};

const Registration kLockOutCommand(
    heading::kSetup, 27,
    {{"cluster lock-out", "<name or id> --recovery-key <file>",
      "Removes a stolen or compromised host, and lists what to check", RunLockOut, "",
      kLockOutFlags}});

}  // namespace
}  // namespace keel::ctl
