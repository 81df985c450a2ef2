// cluster lock-out: removes a stolen host, and lists what its thief may know or have changed.
#include <algorithm>

#include "api/keel/admin.pb.h"
#include "api/keel/setup.pb.h"
#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {
namespace {

constexpr char kWhatItKnew[] = R"(
The host also knew these secrets:
  all passwords    run `keelctl app add NAME --new-password` and `keelctl user passwd` for each user
  all data         change the secrets in it; `keelctl history` shows what has changed
  the backups      replace the credentials for S3, and the key of the archive if it has one
  the CA's key     unless it was a read replica, it can pose as a member to clients that reach it:
                   take its address out of their endpoints, and replace the CA (docs/reference/security.md)
)";

Result<pb::MemberListResponse> ReadMembers(Calls& calls) {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  return calls.Any<pb::MemberListResponse>(method::kMemberList, request, {.is_idempotent = true});
}

Result<std::string> DescribeAccess(Calls& calls) {
  std::string text = "Members (member remove):\n";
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
  text += "Users and their roles (user delete; role get shows the permissions):\n";
  KEEL_ASSIGN_OR_RETURN(const auto users, calls.Any<pb::AuthUserListResponse>(
                                              method::kUserList, pb::AuthUserListRequest()));
  for (const std::string& name : users.users()) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    KEEL_ASSIGN_OR_RETURN(const auto user,
                          calls.Any<pb::AuthUserGetResponse>(method::kUserGet, request));
    text += "  " + Printable(name + ": " + Join(user.roles(), ", ")) + "\n";
  }
  return text;
}

Status LockOut(CommandContext& context) {
  if (context.words().size() != 1)
    return InvalidArgument("name one member of `keelctl member list`");
  Calls& calls = context.calls();
  const std::string& name = context.words()[0];
  // With certificates from outside, a removal revokes nothing, and this call fails.
  KEEL_RETURN_IF_ERROR(calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest()).status());
  KEEL_ASSIGN_OR_RETURN(const auto list, ReadMembers(calls));
  const auto stolen = std::ranges::find(list.members(), name, &pb::Member::name);
  if (stolen != list.members().end()) {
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
  PrintAdvice(context, (stolen == list.members().end()
                            ? "There is no member " + Printable(name) +
                                  "; check that its host is not listed below under another name."
                            : "The member " + name +
                                  " is removed, so its key and all join tokens no longer count.") +
                           "\nAll clients must log in again. The host was root, so check these "
                           "lists, and correct them with the commands in brackets.\n\n" +
                           access + kWhatItKnew);
  return {};
}

ExitCode RunLockOut(CommandContext& context) { return RunSetupCommand(context, LockOut); }

const Registration kLockOutCommand(heading::kSetup, 27,
                                   {{"cluster lock-out", "<member name>",
                                     "Removes a stolen host, and lists what to check",
                                     RunLockOut}});

}  // namespace
}  // namespace keel::ctl
