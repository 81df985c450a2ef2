#include "tools/keelctl/commands/cluster/start_command.h"

#include <algorithm>
#include <vector>

#include "api/keel/admin.pb.h"
#include "api/keel/setup.pb.h"
#include "base/text.h"
#include "net/io/resolve.h"
#include "net/io/url.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// etcd reports no token, and ignores that of a member that joins.
std::string ReadClusterToken(CommandContext& context) {
  const auto reply = context.calls().Any<api::GetClusterTokenResponse>(
      method::kClusterToken, api::GetClusterTokenRequest(), {.is_idempotent = true});
  if (reply.ok()) return reply->token();
  if (reply.status().code() == Code::kUnimplemented) return "keel-cluster";
  context.terminal().Note(
      "the cluster token cannot be read (" + DescribeFailure(reply.status()) +
      "): in the command below, replace TOKEN by the --initial-cluster-token of the other members");
  return "TOKEN";
}

std::string ChooseClientUrls(const CommandContext& context, const NewMember& added) {
  if (context.flags().IsSet("client-url")) return context.flags().Text("client-url");
  const etcdserverpb::Member* const old = added.replaces_at_same_address;
  if (old != nullptr && !old->clienturls().empty()) {
    return Join({old->clienturls().begin(), old->clienturls().end()}, ",");
  }
  // This follows the usual pair of ports, 2379 and 2380.
  const auto peer = net::ParseUrl(added.peer_url);
  return added.peer_url.substr(0, added.peer_url.rfind(':') + 1) +
         std::to_string(peer.ok() ? peer->port - 1 : 2379);
}

bool IsPlainBeyondLoopback(const std::string& url) {
  const auto address = net::ParseUrl(url);
  return address.ok() && address->tls == net::Address::Tls::kOff && address->path.empty() &&
         address->host != "localhost" && address->host != "::1" &&
         !address->host.starts_with("127.");
}

// keeld listens only on addresses, so a URL with a name becomes one for all addresses of its host.
std::string ListenUrlsFor(const std::string& advertised) {
  std::vector<std::string> urls;
  for (std::string url : Split(advertised, ',')) {
    const auto address = net::ParseUrl(url);
    if (address.ok() && address->path.empty() && address->host != "localhost" &&
        !net::IsNumericHost(address->host)) {
      url = url.substr(0, url.find("://")) + "://0.0.0.0:" + std::to_string(address->port);
    }
    if (std::ranges::count(urls, url) == 0) urls.push_back(url);
  }
  return Join(urls, ",");
}

std::string InitialClusterWith(const etcdserverpb::MemberListResponse& list,
                               const NewMember& added) {
  std::vector<std::string> cluster = {added.name + "=" + added.peer_url};
  for (const etcdserverpb::Member& member : list.members()) {
    // Other members that have not started yet have no name.
    if (member.name().empty() || member.id() == added.id) continue;
    for (const std::string& peer : member.peerurls()) cluster.push_back(member.name() + "=" + peer);
  }
  return Join(cluster, ",");
}

}  // namespace

Status CheckMembersAreAddedByHand(CommandContext& context) {
  Calls& calls = context.calls();
  if (!calls.options().tls.has_value() ||
      !calls.Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest()).ok())
    return {};
  return FailedPrecondition(
      "hosts join this cluster by themselves: run `keelctl token create`, and on the new host the "
      "command that it prints; add --replace NAME there to replace a lost member");
}

std::string ExplainStart(CommandContext& context, const etcdserverpb::MemberListResponse& list,
                         const NewMember& added) {
  const std::string clients = ChooseClientUrls(context, added);
  const std::vector<std::string> urls = Split(clients + "," + added.peer_url, ',');
  const std::string& data_dir = context.flags().Text("data-dir");
  const std::vector<std::string> lines = {
      "  keeld --name=" + ShellQuote(added.name) +
          " --data-dir=" + ShellQuote(data_dir.empty() ? added.name + ".keel" : data_dir) +
          (std::ranges::any_of(urls, IsPlainBeyondLoopback) ? " --insecure" : ""),
      "--listen-peer-urls=" + ShellQuote(ListenUrlsFor(added.peer_url)) +
          " --initial-advertise-peer-urls=" + ShellQuote(added.peer_url),
      "--listen-client-urls=" + ShellQuote(ListenUrlsFor(clients)) +
          " --advertise-client-urls=" + ShellQuote(clients),
      "--initial-cluster-state=existing --initial-cluster-token=" +
          ShellQuote(ReadClusterToken(context)),
      "--initial-cluster=" + ShellQuote(InitialClusterWith(list, added))};
  return "with this command (add the flags and variables for TLS, encryption and the archive if "
         "the other members have "
         "them):\n" +
         Join(lines, " \\\n    ") + "\n";
}

}  // namespace keel::ctl
