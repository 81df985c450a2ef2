// cluster recover and cluster move: bring the member on this host back after the loss of a majority
// or of its address (docs/design/cluster_setup.md).
#include <algorithm>
#include <ctime>
#include <filesystem>
#include <map>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "server/node/members/membership.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/standby/copier.h"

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

// ---- cluster recover ----

// keeld itself refuses if a majority answers, or if another member has gone on alone. The flag
// expires, because this command may be killed, and a later start must not force a cluster.
Status ForceNewCluster(Host* host) {
  constexpr int64_t kStartWithinSeconds = 60;
  const std::string flag = "force-new-cluster-until";
  KEEL_RETURN_IF_ERROR(host->Stop());
  const std::string mark = host->data_dir() + "/forced";
  std::error_code ignored;  // keeld reports a mark that is left
  std::filesystem::remove(mark, ignored);
  KEEL_RETURN_IF_ERROR(
      host->ReplaceFlags({{flag, std::to_string(std::time(nullptr) + kStartWithinSeconds)}}));
  const Status forced = host->Start();
  KEEL_RETURN_IF_ERROR(host->ReplaceFlags({{flag, ""}}));
  if (!forced.ok()) {
    // The mark holds the reason of a refusal, without keeld's advice about its flag.
    const std::string refusal = ReadFile(mark).value_or("");
    // The member takes part in its cluster again.
    (void)host->Start(Host::Until::kItAnswers);
    if (refusal.empty()) return forced;
    return FailedPrecondition("nothing has changed: the recovery was refused, because " + refusal);
  }
  // keelctl on this host must not call the old members.
  std::filesystem::remove(host->data_dir() + "/endpoints", ignored);
  return host->WriteProfile({});
}

Status Recover(CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, OpenMember(context));
  if (host->keys().IsReplica()) {
    return FailedPrecondition(
        "a read replica lacks the key of the CA, so no host could join it. Recover from a voter if "
        "`keelctl survivor` shows the same term and index for it. Otherwise stop keeld, run "
        "`keelctl "
        "snapshot save FILE --data-dir " +
        host->data_dir() +
        "`, move that directory away, and run `keelctl restore FILE --replace` with "
        "--recovery-key");
  }
  KEEL_RETURN_IF_ERROR(ForceNewCluster(host.get()));
  KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse state, ReadStandby(host->calls()));
  if (state.fence() != api::FENCE_NONE) {
    return FailedPrecondition(
        "the member runs alone, but it is fenced, because another cluster had taken over. If that "
        "one and its backups are lost, run `keelctl switchover undo`, and repeat this command");
  }
  PrintAdvice(
      context,
      host->DescribeUse() +
          "It is the only member of a new cluster, and has all the writes that it had "
          "received.\nSwitch off the old members: only a majority that reaches it stops by itself. "
          "On an old\nhost, stop keeld and move its data directory away before it joins.\n\n");
  return PrintInvitation(context, host->calls(), {.joins = 2, .url = host->member().client_url()});
}

ExitCode RunClusterRecover(CommandContext& context) {
  if (!context.words().empty())
    return context.Fail(ExitCode::kBadArguments, "cluster recover takes no arguments");
  if (!context.flags().Switch("yes")) {
    const ExitCode answer = Confirm(
        context,
        "This ends the old cluster, and drops the writes that only other members have. Is the "
        "majority lost for good, and has `keelctl survivor` named this member?");
    if (answer != ExitCode::kSuccess) return answer;
  }
  return RunSetupCommand(context, Recover);
}

// ---- cluster move ----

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

constexpr Flag kClusterRecoverFlags[] = {
    kHostDirFlag, kHostTimeoutFlag, {"yes", 'y', FlagKind::kSwitch, "false", "do not ask"}};
constexpr Flag kClusterMoveFlags[] = {kHostDirFlag, kHostTimeoutFlag, kHostListenFlag};
constexpr std::string_view kClusterRecoverDetails =
    "Run it on the host that `keelctl survivor` names. The member keeps its data, leases, CA and\n"
    "archive, and becomes the only one of a new cluster. It refuses if a majority still answers.\n"
    "An old majority that returns and reaches the new cluster is fenced: it keeps its data, but\n"
    "refuses writes.\n";
constexpr std::string_view kClusterMoveDetails =
    "Name all members whose addresses have changed, and run the same command on each of their\n"
    "hosts. It restarts the member, which keeps its data and its ports.\n"
    "\n"
    "  keelctl cluster move a=10.0.1.1 b=10.0.1.2 c=10.0.1.3\n";

const Registration kClusterRepairCommands(
    heading::kSetup, 25,
    {{"cluster recover", "[options]", "Continues from this member after the loss of a majority",
      RunClusterRecover, kClusterRecoverDetails, kClusterRecoverFlags},
     {"cluster move", "<name>=<host>... [options]", "Tells this member of new addresses",
      RunClusterMove, kClusterMoveDetails, kClusterMoveFlags}});

}  // namespace
}  // namespace keel::ctl
