// auth enable, disable, status, revoke-tokens.
#include <unistd.h>

#include <algorithm>

#include "api/errors/list.h"
#include "api/keel/admin.pb.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// Returns a warning if the caller will no longer be able to manage the cluster, otherwise "".
std::string WarnOfLockout(CommandContext& context) {
  const std::string user = context.UserName();
  if (user.empty() || user == "root") return "";
  const auto get = [&context](const std::string& name) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    return context.calls().Any<pb::AuthUserGetResponse>(method::kUserGet, request);
  };
  // Without the user root, the cluster refuses to enable authentication.
  if (!get("root").ok()) return "";
  const auto own = get(user);
  if (own.ok() && std::ranges::count(own->roles(), "root") > 0) return "";
  const std::string who =
      "warning: with authentication you are the user " + Quote(user) +
      (context.settings().calls.user.empty() ? " (the common name of --cert)" : "");
  const std::string grant = "keelctl user grant-role " + ShellQuote(user) + " root";
  if (own.ok()) {
    return who +
           ", which lacks the role root and cannot manage the cluster. To change that, run as "
           "root: " +
           grant;
  }
  return who +
         ", which does not exist, so your requests will be denied. To change that, run as root: "
         "keelctl user add " +
         ShellQuote(user) + " --no-password && " + grant;
}

ExitCode RunAuthEnable(CommandContext& context) {
  if (const std::string warning = WarnOfLockout(context); !warning.empty()) {
    context.terminal().Note(warning);
    // A script for etcdctl must go on, and may well log in as root afterwards.
    const bool asks = isatty(STDIN_FILENO) == 1 && context.terminal().is_terminal() &&
                      !context.flags().Switch("yes");
    const ExitCode answer =
        asks ? Confirm(context, "Enable authentication anyway?") : ExitCode::kSuccess;
    if (answer != ExitCode::kSuccess) return answer;
  }
  auto answer =
      context.calls().Any<pb::AuthEnableResponse>(method::kAuthEnable, pb::AuthEnableRequest());
  // Like etcdctl, create the role "root" if necessary and grant it to the user.
  if (HasReason(answer.status(), ApiError::kRootRoleNotExist)) {
    pb::AuthRoleAddRequest role;
    role.set_name("root");
    const auto added = context.calls().Any<pb::AuthRoleAddResponse>(method::kRoleAdd, role);
    if (!added.ok() && !HasReason(added.status(), ApiError::kRoleExists)) {
      return context.Fail(added.status());
    }
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    const auto granted =
        context.calls().Any<pb::AuthUserGrantRoleResponse>(method::kUserGrantRole, grant);
    if (!granted.ok()) return context.Fail(granted.status());
    answer =
        context.calls().Any<pb::AuthEnableResponse>(method::kAuthEnable, pb::AuthEnableRequest());
  }
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("Authentication Enabled\n");
  return ExitCode::kSuccess;
}

ExitCode RunAuthDisable(CommandContext& context) {
  const auto answer =
      context.calls().Any<pb::AuthDisableResponse>(method::kAuthDisable, pb::AuthDisableRequest());
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("Authentication Disabled\n");
  return ExitCode::kSuccess;
}

ExitCode RunAuthStatus(CommandContext& context) {
  const auto answer =
      context.calls().Any<pb::AuthStatusResponse>(method::kAuthStatus, pb::AuthStatusRequest());
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintAuthStatus(context.style(), *answer));
}

ExitCode RunAuthRevokeTokens(CommandContext& context) {
  if (!context.words().empty()) {
    return context.Fail(
        ExitCode::kBadArguments,
        "auth revoke-tokens takes no argument; user passwd ends the tokens of one user");
  }
  const auto answer = context.calls().Any<api::RevokeTokensResponse>(method::kRevokeTokens,
                                                                     api::RevokeTokensRequest());
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("All tokens revoked\n");
  return ExitCode::kSuccess;
}

constexpr Flag kAuthEnableFlags[] = {
    {"yes", 'y', FlagKind::kSwitch, "false", "do not ask, even if it locks you out"}};
constexpr std::string_view kAuthEnableDetails =
    "The user root must exist. A client certificate then stands for the user with its common "
    "name.\n"
    "If your own user is missing or lacks the role root, keelctl warns, and asks at a terminal.\n";

const Registration kAuthCommands(
    heading::kAuth, 20,
    {{"auth enable", "[options]", "Enables authentication", RunAuthEnable, kAuthEnableDetails,
      kAuthEnableFlags},
     {"auth disable", "", "Disables authentication", RunAuthDisable},
     {"auth status", "", "Shows whether authentication is enabled", RunAuthStatus},
     {"auth revoke-tokens", "", "Revokes the login tokens of all users", RunAuthRevokeTokens}},
    "Enable or disable authentication");

}  // namespace
}  // namespace keel::ctl
