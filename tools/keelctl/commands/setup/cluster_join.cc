// cluster join: makes this host a member of a running cluster (docs/design/cluster_setup.md).
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <set>

#include "api/errors/errors.h"
#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "server/backup/restore/restore.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/setup/host.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

// The leader needs two election timeouts to notice that a member is lost.
constexpr std::chrono::seconds kJoinRetryTime(15);
constexpr std::chrono::milliseconds kJoinRetryInterval(200);

Result<JoinToken> ReadJoinToken(const FlagValues& flags) {
  if (flags.IsSet("token") && flags.IsSet("token-file"))
    return InvalidArgument("give either --token or --token-file");
  if (flags.IsSet("token")) return JoinToken::Parse(flags.Text("token"));
  std::string text;
  if (flags.IsSet("token-file")) {
    KEEL_ASSIGN_OR_RETURN(text, ReadFile(flags.Text("token-file")));
  } else if (isatty(STDIN_FILENO) != 0 || !std::getline(std::cin, text)) {
    return InvalidArgument(
        "give a token on standard input, or --token-file; `keelctl token create` makes one");
  }
  return JoinToken::Parse(text);
}

Status RefuseFalseCluster(const std::string& url) {
  return FailedPrecondition("the server at " + url +
                            " is not the cluster that has made this token, so it did not get the "
                            "secret: check the address and the token");
}

// Returns the file of the CA, after it has been compared with the token.
Result<std::string> FetchCa(const CommandContext& context, const Host& host, const std::string& url,
                            const JoinToken& token) {
  const Result<api::GetCaResponse> there = FetchUnverifiedCa(context, url);
  if (!there.ok()) {
    return there.status().WithContext("cannot join at " + url +
                                      ", which must be the client address of a running member");
  }
  if (!token.IsFor(there->ca())) return RefuseFalseCluster(url);
  KEEL_RETURN_IF_ERROR(WriteFile(host.PathOf("ca.pem"), there->ca(), 0644));
  return host.PathOf("ca.pem");
}

// Anybody can send the CA's certificate, so this asks again, and verifies the server.
Result<std::set<uint64_t>> FetchReplacedIds(const CommandContext& context, const Host& host,
                                            const std::string& url, const std::string& ca) {
  const std::string ca_file = host.PathOf("join-ca.pem");
  KEEL_RETURN_IF_ERROR(WriteFile(ca_file, ca));
  Calls calls(OptionsAt(context, url, {.trusted_ca_file = ca_file, .server_name = "localhost"}));
  const auto there = calls.At<api::GetCaResponse>(url, method::kGetCa, api::GetCaRequest());
  unlink(ca_file.c_str());
  KEEL_RETURN_IF_ERROR(there.status());
  return std::set<uint64_t>(there->replaced().begin(), there->replaced().end());
}

// A member that has joined before needs neither a valid secret nor a cluster that answers. Other
// data makes way only if it is known to be outdated.
Status KeepDataOrSetItAside(const CommandContext& context, Host* host, const std::string& url,
                            const JoinToken& token) {
  KEEL_ASSIGN_OR_RETURN(const api::Ca ca, host->keys().ReadCa());
  const Result<api::GetCaResponse> there = FetchUnverifiedCa(context, url);
  const uint64_t own_id = restore::ReadClusterId(host->data_dir());
  // A restored cluster has the old CA but a new id, and a cluster with a new CA keeps its id.
  const bool knows_ids = there.ok() && own_id != 0;
  if (knows_ids ? there->header().cluster_id() == own_id : token.IsFor(ca.certificate())) return {};
  if (!there.ok()) {
    return FailedPrecondition(url +
                              " does not answer, and the token is not for this host's CA: to "
                              "start the member that this host has, use `keelctl cluster init`");
  }
  if (!token.IsFor(there->ca())) return RefuseFalseCluster(url);
  KEEL_ASSIGN_OR_RETURN(const auto replaced, FetchReplacedIds(context, *host, url, there->ca()));
  // A drill of the old cluster is outdated too. So is the loser of two restores at the same time.
  const RestoreNote note = host->ReadRestoreNote();
  const bool is_copy = note.is_drill || !note.unfinished.empty();
  if (!replaced.contains(own_id) && !(is_copy && replaced.contains(note.source_cluster_id))) {
    return FailedPrecondition(
        "this host has the data of the cluster " + HexNumber(own_id) + ", which the one at " + url +
        " has not replaced: if you no longer need that member, stop keeld, move " +
        host->data_dir() + " away, and repeat the command");
  }
  KEEL_ASSIGN_OR_RETURN(const std::string aside, host->SetDataAside());
  context.terminal().Note("the old data is now in " + aside +
                          "; delete it once all members are healthy");
  return {};
}

// The key stays until the member has data, so that a repeated command counts as the same join.
Result<net::tls::KeyPair> OpenJoinKey(const std::string& path) {
  if (const Result<std::string> key = ReadFile(path); key.ok())
    return net::tls::IssueCertificate({.common_name = "joiner", .key = *key});
  KEEL_ASSIGN_OR_RETURN(const net::tls::KeyPair pair, MakeMemberKey());
  KEEL_RETURN_IF_ERROR(WriteFile(path, pair.key));
  return pair;
}

Result<api::JoinResponse> RequestJoin(const CommandContext& context, const Host& host,
                                      const std::string& url, const JoinToken& token,
                                      const std::string& public_key) {
  KEEL_ASSIGN_OR_RETURN(const std::string ca_file, FetchCa(context, host, url, token));
  // Every member's certificate has this name, and no client's has. So any way to a member will do.
  Calls calls(OptionsAt(context, url, {.trusted_ca_file = ca_file, .server_name = "localhost"}));
  api::JoinRequest request;
  request.set_secret(token.secret);
  request.set_public_key(public_key);
  request.set_name(host.member().name);
  request.add_peerurls(host.member().peer_url());
  request.set_replaces(context.flags().Text("replace"));
  request.set_read_replica(context.flags().Switch("read-replica"));
  request.set_has_encryption_key(!host.FlagValue("encryption-key-file").empty() ||
                                 !host.FlagValue("encryption-key-command").empty());
  request.set_drops_encryption(context.flags().Switch("drop-encryption"));
  const std::chrono::microseconds timeout(context.flags().DurationUs("timeout"));
  const auto deadline = std::chrono::steady_clock::now() +
                        std::min<std::chrono::microseconds>(timeout, kJoinRetryTime);
  while (true) {
    Result<api::JoinResponse> joined = calls.At<api::JoinResponse>(url, method::kJoin, request);
    if (DetailsOf(joined.status()).reason == kUntrustedCa) return RefuseFalseCluster(url);
    const Code code = joined.status().code();
    const bool has_no_reply =
        code == Code::kUnavailable || code == Code::kDeadlineExceeded || code == Code::kUnknown;
    if (!has_no_reply && code != Code::kAborted) return joined;
    if (std::chrono::steady_clock::now() >= deadline) {
      if (!has_no_reply) return joined;
      return FailedPrecondition("the cluster did not confirm the join (" +
                                DescribeFailure(joined.status()) +
                                "); it needs a majority of its members: run `keelctl doctor` on a "
                                "member, then repeat the command");
    }
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kJoinRetryInterval);
  }
}

Host::Cluster ClusterOf(const api::JoinResponse& joined, const std::string& key) {
  Host::Cluster cluster{.keys = {.ca = joined.ca(),
                                 .member = {joined.vouchers(), key},
                                 .first_members = joined.config(),
                                 .replica_certificate = joined.certificate()},
                        .token = joined.cluster_token(),
                        .cert_validity_s = joined.cert_validity_s()};
  for (const pb::Member& member : joined.members()) {
    if (member.name().empty() || member.peerurls().empty()) continue;
    // keeld asks the first member first, and only the one that has answered surely knows of the
    // join.
    const bool has_answered = member.id() == joined.header().member_id();
    cluster.peers.insert(has_answered ? cluster.peers.begin() : cluster.peers.end(),
                         member.name() + "=" + member.peerurls(0));
    if (!member.clienturls().empty()) cluster.endpoints.push_back(member.clienturls(0));
  }
  return cluster;
}

// On a host that has joined before, the flags have had no effect, and may contradict the facts.
Status ReportRole(const CommandContext& context, const Host& host) {
  KEEL_ASSIGN_OR_RETURN(const auto list,
                        host.calls().Any<pb::MemberListResponse>(
                            method::kMemberList, pb::MemberListRequest(), {.is_idempotent = true}));
  const bool is_replica = context.flags().Switch("read-replica");
  const std::string& replaced = context.flags().Text("replace");
  int voters = 0;
  for (const pb::Member& member : list.members()) {
    if (member.name().empty()) continue;
    if (!member.islearner()) ++voters;
    const bool is_self = member.id() == list.header().member_id();
    if (is_self ? member.islearner() == is_replica : member.name() != replaced) continue;
    return FailedPrecondition(
        "this host has joined as " + host.member().name + " before, so " +
        (is_self ? "it keeps its role: to change that, remove the member and its data first"
                 : "it has not replaced " + replaced + ": use `keelctl member remove`"));
  }
  PrintAdvice(context, host.DescribeUse() + (is_replica ? "It is a read replica" : "It votes") +
                           ". Voters in the cluster: " + std::to_string(voters) +
                           (voters < 3 ? ". It needs 3 to survive the loss of one.\n" : ".\n"));
  return {};
}

// The member fetches the key from its peers once it has caught up.
void AwaitBackupKey(const CommandContext& context, const Host& host) {
  const auto deadline = std::chrono::steady_clock::now() + kJoinRetryTime;
  while (std::chrono::steady_clock::now() < deadline && !interrupt::StopRequested()) {
    const auto reply = host.calls().Any<api::GetCaResponse>(method::kGetCa, api::GetCaRequest());
    if (reply.ok() && !reply->lacks_backup_key()) return;
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kJoinRetryInterval);
  }
  context.terminal().Note(
      "warning: no member has sent the backup encryption key: run `keelctl doctor`");
}

Status JoinCluster(CommandContext& context) {
  if (context.arguments().before_dashes != 1) {
    return InvalidArgument(
        "name the address of one member; `keelctl token create` prints the whole command");
  }
  KEEL_ASSIGN_OR_RETURN(const net::Address address, ParseMemberAddress(context.words()[0]));
  const std::string url = HttpsUrl(address.host, address.port);
  KEEL_ASSIGN_OR_RETURN(const JoinToken token, ReadJoinToken(context.flags()));
  KEEL_ASSIGN_OR_RETURN(const std::unique_ptr<Host> host, Host::Open(context));
  if (host->HasData()) KEEL_RETURN_IF_ERROR(KeepDataOrSetItAside(context, host.get(), url, token));
  KEEL_RETURN_IF_ERROR(host->ChooseMember(&address));
  const std::string key_path = host->PathOf("join.key");
  if (!host->HasData()) {
    KEEL_ASSIGN_OR_RETURN(const net::tls::KeyPair own, OpenJoinKey(key_path));
    KEEL_ASSIGN_OR_RETURN(const api::JoinResponse joined,
                          RequestJoin(context, *host, url, token, own.certificate));
    context.terminal().Note("the cluster has added " + host->member().name + " at " +
                            host->member().peer_url());
    KEEL_RETURN_IF_ERROR(host->Stage(ClusterOf(joined, own.key)));
    KEEL_RETURN_IF_ERROR(host->Commit());
  }
  const Status started = host->Start();
  if (host->HasData()) unlink(key_path.c_str());
  KEEL_RETURN_IF_ERROR(started);
  AwaitBackupKey(context, *host);
  return ReportRole(context, *host);
}

ExitCode RunClusterJoin(CommandContext& context) { return RunSetupCommand(context, JoinCluster); }

constexpr Flag kJoinFlags[] = {
    {"token", 0, FlagKind::kText, "",
     "the join token; other users of this host can see it in the process list"},
    {"token-file", 0, FlagKind::kText, "", "a file with the join token (default: standard input)"},
    {"replace", 0, FlagKind::kText, "", "the name of a member whose disk or host is lost"},
    {"read-replica", 0, FlagKind::kSwitch, "false", "serve clients, but never vote"},
    kDropEncryptionFlag,
};
const std::vector<Flag> kClusterJoinFlags = JoinFlags({kJoinFlags, kHostFlags});
constexpr std::string_view kClusterJoinDetails =
    "`keelctl cluster init` and `keelctl token create` print this command. Without --address, the\n"
    "member gets the address from which this host reaches the cluster. It votes once it has "
    "caught\n"
    "up. You can repeat the command at any time. Flags after -- go to keeld.\n";

const Registration kClusterJoinCommand(heading::kSetup, 20,
                                       {{"cluster join",
                                         "<address of a voter> [options] [-- flags of keeld]",
                                         "Makes this host a member of a cluster", RunClusterJoin,
                                         kClusterJoinDetails, kClusterJoinFlags}});

}  // namespace
}  // namespace keel::ctl
