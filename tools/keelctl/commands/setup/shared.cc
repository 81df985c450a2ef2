#include "tools/keelctl/commands/setup/shared.h"

#include <algorithm>

#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {

Status PrintInvitation(const CommandContext& context, Calls& calls, const Invitation& invitation) {
  api::CreateTokenRequest request;
  request.set_for_ms(invitation.ttl_us / 1000);
  request.set_joins(static_cast<uint32_t>(std::clamp<int64_t>(invitation.joins, 0, UINT32_MAX)));
  KEEL_ASSIGN_OR_RETURN(
      const auto created,
      calls.Any<api::CreateTokenResponse>(method::kCreateToken, request, {.is_idempotent = true}));
  KEEL_ASSIGN_OR_RETURN(const auto list,
                        calls.Any<pb::MemberListResponse>(
                            method::kMemberList, pb::MemberListRequest(), {.is_idempotent = true}));
  std::string url = calls.options().endpoints.front();
  // Only a voter can admit a host. The one that has answered surely runs.
  for (const pb::Member& member : list.members()) {
    if (member.islearner() || member.clienturls().empty()) continue;
    url = member.clienturls(0);
    if (member.id() == list.header().member_id()) break;
  }
  if (!invitation.url.empty()) url = invitation.url;
  const std::string token = JoinToken::Of(created).ToString();
  const std::string expiry = FormatTimestamp(created.token().expires_at_ms());
  JsonObject json;
  json.Text("id", created.token().id()).Text("expires", expiry).Text("address", url);
  std::string command = "keelctl cluster join " + ShellQuote(url);
  if (invitation.token_file.empty()) {
    json.Text("token", token);
    // The shell runs echo itself, so the token shows in no list of processes.
    command = "echo " + ShellQuote(token) + " | " + command;
  } else {
    KEEL_RETURN_IF_ERROR(WriteFile(invitation.token_file, token + "\n"));
    command += " --token-file " + ShellQuote(invitation.token_file);
  }
  context.Out(context.settings().style.format == Format::kJson
                  ? json.End() + "\n"
                  : "Run this on " +
                        (invitation.joins == 1
                             ? "one new host"
                             : "up to " + std::to_string(invitation.joins) + " new hosts") +
                        " before " + expiry + " (token " + created.token().id() + "):\n\n  " +
                        command + "\n\n");
  return {};
}

ExitCode RunSetupCommand(CommandContext& context,
                         const std::function<Status(CommandContext&)>& work) {
  if (const Printed known = CheckSimpleOrJson(context.style()); !known.ok())
    return context.Print(known);
  const Status status = work(context);
  if (status.ok()) return ExitCode::kSuccess;
  if (status.code() != Code::kInvalidArgument) return context.Fail(status);
  return context.Fail(ExitCode::kBadArguments, status.message());
}

void PrintAdvice(const CommandContext& context, const std::string& text) {
  if (context.settings().style.format != Format::kJson) return context.Out(text);
  context.terminal().Note(std::string(Trim(text)));
}

}  // namespace keel::ctl
