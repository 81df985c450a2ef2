// member add, remove, update, list, promote.
#include <optional>

#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/member_name.h"
#include "tools/keelctl/commands/cluster/start_command.h"

namespace keel::ctl {
namespace {

// Finds the member whose name or ID is the only argument. If that fails, prints an error, sets
// *code and returns nothing.
std::optional<uint64_t> TakeMember(CommandContext& context, ExitCode* code) {
  if (context.words().size() != 1) {
    *code = context.Fail(ExitCode::kBadArguments, "give the name or the ID of one member");
    return std::nullopt;
  }
  const auto list =
      context.calls().Any<pb::MemberListResponse>(method::kMemberList, pb::MemberListRequest());
  if (!list.ok()) {
    *code = context.Fail(list.status());
    return std::nullopt;
  }
  const auto id = FindMemberId(*list, context.words()[0]);
  if (id.ok()) return *id;
  *code = context.Fail(ExitCode::kBadArguments, id.status().message());
  return std::nullopt;
}

ExitCode RunMemberAdd(CommandContext& context) {
  const auto& words = context.words();
  if (words.empty()) return context.Fail(ExitCode::kBadArguments, "member name not provided");
  if (words.size() > 1) {
    std::string complaint = "too many arguments";
    for (const std::string& word : words) {
      if (word.starts_with("http")) complaint += ", did you mean --peer-urls=" + word;
    }
    return context.Fail(ExitCode::kBadArguments, complaint);
  }
  const std::string& urls = context.flags().Text("peer-urls");
  if (urls.empty()) return context.Fail(ExitCode::kBadArguments, "member peer urls not provided");
  if (const Status allowed = CheckMembersAreAddedByHand(context); !allowed.ok())
    return context.Fail(allowed);
  pb::MemberAddRequest request;
  for (const std::string& url : Split(urls, ',')) request.add_peerurls(url);
  request.set_islearner(context.flags().Switch("learner"));
  const auto answer = context.calls().Any<pb::MemberAddResponse>(method::kMemberAdd, request);
  if (!answer.ok()) return context.Fail(answer.status());
  const ExitCode printed = context.Print(
      PrintMemberAdd(context.style(), {.name = words[0], .peer_urls = urls}, *answer));
  if (context.style().format == Format::kSimple) {
    context.terminal().Note(
        "\nNow start keeld on the new host, with these variables or the flags of the same names.\n"
        "It also needs an empty --data-dir, its own listen and client URLs, and the other\n"
        "members' --initial-cluster-token and flags for TLS, encryption and the archive.");
  }
  return printed;
}

ExitCode RunMemberRemove(CommandContext& context) {
  ExitCode code{};
  const auto id = TakeMember(context, &code);
  if (!id) return code;
  pb::MemberRemoveRequest request;
  request.set_id(*id);
  const auto answer = context.calls().Any<pb::MemberRemoveResponse>(method::kMemberRemove, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintMemberRemove(context.style(), *id, *answer));
}

ExitCode RunMemberUpdate(CommandContext& context) {
  const std::string& urls = context.flags().Text("peer-urls");
  if (urls.empty()) return context.Fail(ExitCode::kBadArguments, "member peer urls not provided");
  ExitCode code{};
  const auto id = TakeMember(context, &code);
  if (!id) return code;
  pb::MemberUpdateRequest request;
  request.set_id(*id);
  for (const std::string& url : Split(urls, ',')) request.add_peerurls(url);
  const auto answer = context.calls().Any<pb::MemberUpdateResponse>(method::kMemberUpdate, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintMemberUpdate(context.style(), *id, *answer));
}

ExitCode RunMemberList(CommandContext& context) {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  const auto answer = context.calls().Any<pb::MemberListResponse>(method::kMemberList, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintMemberList(context.style(), *answer));
}

ExitCode RunMemberPromote(CommandContext& context) {
  ExitCode code{};
  const auto id = TakeMember(context, &code);
  if (!id) return code;
  pb::MemberPromoteRequest request;
  request.set_id(*id);
  const auto answer =
      context.calls().Any<pb::MemberPromoteResponse>(method::kMemberPromote, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintMemberPromote(context.style(), *id, *answer));
}

constexpr Flag kMemberAddFlags[] = {
    {"peer-urls", 0, FlagKind::kText, "", "the peer URLs of the new member, separated by commas"},
    {"learner", 0, FlagKind::kSwitch, "false", "add the member as a learner, which does not vote"},
};
constexpr Flag kMemberUpdateFlags[] = {
    {"peer-urls", 0, FlagKind::kText, "", "the new peer URLs, separated by commas"}};

const Registration kMemberCommands(
    heading::kMembers, 20,
    {{"member add", "<memberName> [options]", "Adds a member to the cluster", RunMemberAdd, "",
      kMemberAddFlags},
     {"member remove", "<member's name or ID>", "Removes a member from the cluster permanently",
      RunMemberRemove},
     {"member update", "<member's name or ID> [options]", "Changes the peer URLs of a member",
      RunMemberUpdate, "", kMemberUpdateFlags},
     {"member list", "", "Lists the members with their names and addresses", RunMemberList,
      "The simple format is ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.\n"},
     {"member promote", "<member's name or ID>", "Promotes a learner to a voter",
      RunMemberPromote}},
    "The members of the cluster");

}  // namespace
}  // namespace keel::ctl
