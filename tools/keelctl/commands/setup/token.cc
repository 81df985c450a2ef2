// token create, token list and token revoke.
#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/timestamp.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/setup/ca.h"

namespace keel::ctl {
namespace {

constexpr size_t kTokenIdDigits = 8;

Status CreateToken(CommandContext& context) {
  return PrintInvitation(context, context.calls(),
                         {.ttl_us = context.flags().DurationUs("ttl"),
                          .joins = context.flags().Integer("joins"),
                          .token_file = context.flags().Text("token-file")});
}

Status RevokeToken(CommandContext& context) {
  if (context.words().size() != 1)
    return InvalidArgument("name one token, or its id from `keelctl token list`");
  // The id goes into the audit log, so it must never be a part of a token.
  std::string id = context.words()[0];
  if (id.size() > kTokenIdDigits) {
    KEEL_ASSIGN_OR_RETURN(const JoinToken token, JoinToken::Parse(id));
    id = keel::Hex(Sha256Of(token.secret)).substr(0, kTokenIdDigits);
  }
  api::RevokeTokenRequest request;
  request.set_token_id(id);
  KEEL_RETURN_IF_ERROR(
      context.calls().Any<api::RevokeTokenResponse>(method::kRevokeToken, request).status());
  PrintAdvice(context,
              "Token " + id + " is revoked. Hosts that have joined with it remain members.\n");
  return {};
}

ExitCode RunTokenCreate(CommandContext& context) { return RunSetupCommand(context, CreateToken); }
ExitCode RunTokenRevoke(CommandContext& context) { return RunSetupCommand(context, RevokeToken); }

ExitCode RunTokenList(CommandContext& context) {
  const auto list = context.calls().Any<api::ListTokensResponse>(
      method::kListTokens, api::ListTokensRequest(), {.is_idempotent = true});
  if (!list.ok()) return context.Fail(list.status());
  Table table{.heading = {"ID", "EXPIRES", "JOINS LEFT"}};
  JsonArray json;
  for (const api::JoinToken& token : list->tokens()) {
    const std::string expiry = FormatTimestamp(token.expires_at_ms());
    table.rows.push_back({token.id(), expiry, std::to_string(token.joins_left())});
    json.Add(JsonObject()
                 .Text("id", token.id())
                 .Text("expires", expiry)
                 .Unsigned("joinsLeft", token.joins_left())
                 .End());
  }
  return context.Print(Show(context.style(), {.simple = [&] { return table.DrawPlain(); },
                                              .json = [&] { return json.End() + "\n"; },
                                              .table = [&] { return table.Draw(); }}));
}

constexpr Flag kTokenCreateFlags[] = {
    {"ttl", 0, FlagKind::kDuration, "1h", "how long the token is valid, at most a year"},
    {"joins", 0, FlagKind::kInteger, "1", "how many hosts can join with it, at most 100"},
    {"token-file", 0, FlagKind::kText, "", "write the token to this file instead of printing it"},
};
constexpr std::string_view kTokenCreateDetails =
    "A member has access to everything, so keep the token as secret as the password of root.\n"
    "Removing or replacing a member revokes all tokens.\n";

const Registration kTokenCommands(
    heading::kSetup, 30,
    {{"token create", "[options]", "Creates a join token, and prints the command for the new host",
      RunTokenCreate, kTokenCreateDetails, kTokenCreateFlags},
     {"token list", "", "Lists the valid join tokens", RunTokenList},
     {"token revoke", "<token or its id>", "Revokes a join token", RunTokenRevoke}},
    "Join tokens, which let new hosts join the cluster");

}  // namespace
}  // namespace keel::ctl
