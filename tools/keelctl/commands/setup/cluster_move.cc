// cluster move: brings the member on this host back after a change of addresses
// (docs/design/cluster_setup.md).

#include <algorithm>
#include <map>

#include "base/text.h"
#include "server/node/members/membership.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/setup/host.h"

namespace keel::ctl {
namespace {

Result<std::unique_ptr<Host>> OpenMember(const CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<Host> host, Host::Open(context));
  if (host->HasData()) return host;
  return FailedPrecondition(
      "this host has no member in " + host->data_dir() +
      ": run the command on a host that has one, or give its --dir. If all data is lost, use "
      "`keelctl restore`");
}

Status Move(CommandContext& context) {
  if (context.words().empty() || context.words().size() != context.arguments().before_dashes)
    return InvalidArgument("name each member that has a new address, as in a=10.0.1.1 b=10.0.1.2");
  KEEL_ASSIGN_OR_RETURN(const auto moves, node::ParseMovedMembers(Join(context.words(), ",")));
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, OpenMember(context));
  // The members of an earlier command may not have reported their addresses yet.
  KEEL_ASSIGN_OR_RETURN(auto all, node::ParseMovedMembers(host->FlagValue("moved-members")));
  for (const auto& [name, address] : moves) all[name] = address;
  const bool has_moved = moves.contains(host->member().name);
  if (has_moved) KEEL_RETURN_IF_ERROR(host->MoveTo(moves.at(host->member().name)));
  std::vector<std::string> pairs;
  for (const auto& [name, address] : all) pairs.push_back(name + "=" + address);
  KEEL_RETURN_IF_ERROR(host->ReplaceFlags({{"moved-members", Join(pairs, ",")}}));
  KEEL_RETURN_IF_ERROR(host->Stop());
  const bool is_alone = has_moved && moves.size() == 1;
  KEEL_RETURN_IF_ERROR(host->Start(is_alone ? Host::Until::kItServes : Host::Until::kItAnswers));
  if (has_moved && host->keys().IsReplica()) {
    KEEL_RETURN_IF_ERROR(host->RenewCertificate().WithContext(
        "this read replica needs a certificate for its new address, so repeat the command when the "
        "voters serve"));
  }
  // A read replica answers only once it has reached the others.
  const auto list = host->calls().Any<pb::MemberListResponse>(
      method::kMemberList, pb::MemberListRequest(), {.is_idempotent = true});
  for (const auto& [name, address] : moves) {
    if (!list.ok() || std::ranges::count(list->members(), name, &pb::Member::name) > 0) continue;
    // The list is only this member's, which may be old.
    context.terminal().Note("warning: this host knows no member " + name +
                            ": check the name with `keelctl member list`");
  }
  PrintAdvice(context, "The member " + host->member().name + " runs at " +
                           host->member().client_url() +
                           (is_alone ? ", and tells the others.\n"
                                     : ". Run the same command on each moved host; the cluster "
                                       "serves once a majority runs.\n") +
                           "Give the new addresses to your applications and to Prometheus.\n");
  return {};
}

ExitCode RunClusterMove(CommandContext& context) { return RunSetupCommand(context, Move); }

constexpr Flag kClusterMoveFlags[] = {kHostDirFlag, kHostTimeoutFlag, kHostListenFlag};
constexpr std::string_view kClusterMoveDetails =
    "Name all members whose addresses have changed, and run the same command on each of their\n"
    "hosts. It restarts the member, which keeps its data and its ports.\n"
    "\n"
    "  keelctl cluster move a=10.0.1.1 b=10.0.1.2 c=10.0.1.3\n";

const Registration kClusterMoveCommand(
    heading::kSetup, 25,
    {{"cluster move", "<name>=<host>... [options]",
      "Updates the addresses of members after their IP addresses change", RunClusterMove,
      kClusterMoveDetails, kClusterMoveFlags}});

}  // namespace
}  // namespace keel::ctl
