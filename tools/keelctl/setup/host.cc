#include "tools/keelctl/setup/host.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/process/command_output.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "net/io/system_clock.h"
#include "net/io/url.h"
#include "server/backup/restore/data_exchange.h"
#include "server/node/members/membership.h"
#include "server/node/storage/member_files.h"
#include "server/storage/encryption/master_key.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/metrics.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

constexpr char kFlagsFile[] = "keeld.flags";
constexpr char kStagedFolder[] = "next";
constexpr char kStagedFlagsFile[] = "next/keeld.flags";
constexpr std::chrono::milliseconds kStartPollInterval(100);
constexpr std::chrono::seconds kStartNoteInterval(10);

bool PathExists(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

// These texts come from the cluster, and must not become further lines in this host's files.
Status CheckPlain(const Host::Cluster& cluster) {
  std::vector<std::string> names = {cluster.token};
  std::vector<std::string> urls = cluster.endpoints;
  for (const std::string& peer : cluster.peers) {
    names.push_back(peer.substr(0, peer.find('=')));
    urls.push_back(peer.substr(peer.find('=') + 1));
  }
  std::erase_if(names, node::IsPlainName);
  std::erase_if(urls,
                [](const auto& url) { return net::ParseUrl(url, {.allows_unix = false}).ok(); });
  if (names.empty() && urls.empty()) return {};
  return FailedPrecondition("the cluster has sent " +
                            Quote(names.empty() ? urls.front() : names.front()) +
                            ", which is not a plain name or URL: find out who has set it, and "
                            "correct or remove that member");
}

// The metrics also answer without a majority, which an old member may never get again.
Status CheckNotFenced(const CallsOptions& member) {
  const auto page = HttpGet(member, member.endpoints.front(), "/metrics", member.dial_timeout_us);
  const Metrics metrics = page.ok() ? Metrics::Parse(page->body) : Metrics();
  const std::string successor = metrics.Label("keel_replaced_by_info", "cluster_id");
  if (successor.empty() && metrics.ValueOr("keel_fenced", 0) == 0) return {};
  return FailedPrecondition(
      "the member runs, but its cluster is fenced, because " +
      (successor.empty() ? "another one" : "the cluster " + successor) +
      " has taken over: run `keelctl cluster join` with a token of that cluster. If the takeover "
      "was a mistake, stop that cluster, and run `keelctl switchover undo`");
}

}  // namespace

Result<std::unique_ptr<Host>> Host::Open(const CommandContext& context) {
  std::unique_ptr<Host> host(new Host(context));
  KEEL_RETURN_IF_ERROR(host->Prepare());
  KEEL_RETURN_IF_ERROR(host->ReadFlags());
  const std::string other_data = host->FlagValue("data-dir");
  if (!host->is_set_up() && host->flags_.has_file() &&
      (other_data.empty() || PathExists(other_data + "/VERSION"))) {
    return FailedPrecondition(host->PathOf(kFlagsFile) +
                              " belongs to a member that was set up by hand: stop that member and "
                              "move the file away, or use another --dir");
  }
  KEEL_RETURN_IF_ERROR(restore::DataExchange::Finish(host->data_dir_, host->DataOwner()));
  if (host->IsStagedForData()) KEEL_RETURN_IF_ERROR(host->Commit());
  if (host->HasData() && !host->is_set_up()) {
    return FailedPrecondition(host->data_dir_ + " has a member's data, but " +
                              host->PathOf(kFlagsFile) +
                              " is missing: put that file back, or move the data away");
  }
  return host;
}

Result<std::unique_ptr<Host>> Host::OpenToRead(const CommandContext& context) {
  std::unique_ptr<Host> host(new Host(context));
  if (!host->uses_systemd_) {
    std::error_code ignored;  // the directory need not exist
    host->directory_ = std::filesystem::weakly_canonical(context.flags().Text("dir"), ignored);
    host->data_dir_ = host->PathOf("data");
  }
  KEEL_RETURN_IF_ERROR(host->ReadFlags());
  if (!host->FlagValue("data-dir").empty()) host->data_dir_ = host->FlagValue("data-dir");
  return host;
}

Host::~Host() {
  if (lock_ < 0) return;
  std::error_code ignored;
  // A failed exchange of the data is finished later, and then needs the staged files.
  if (!IsStagedForData() && !PathExists(data_dir_ + "/next"))
    std::filesystem::remove_all(PathOf(kStagedFolder), ignored);
  close(lock_);
}

// Each new cluster has a token of its own.
bool Host::IsStagedForData() const {
  const std::string token = restore::ReadClusterToken(data_dir_);
  return HasData() && !token.empty() &&
         std::ranges::count(Split(ReadFile(PathOf(kStagedFlagsFile)).value_or(""), '\n'),
                            "--initial-cluster-token=" + token) > 0;
}

Status Host::Prepare() {
  const std::vector<std::string>& words = context_.words();
  KEEL_RETURN_IF_ERROR(flags_.SetAdded(
      {words.begin() + static_cast<ptrdiff_t>(context_.arguments().before_dashes), words.end()}));
  KEEL_ASSIGN_OR_RETURN(keeld_, FindProgram("keeld", context_.Variable("PATH")));
  if (uses_systemd_) {
    KEEL_ASSIGN_OR_RETURN(service_, KeeldService::OfSystemd(keeld_));
    // keeld may read the keys, but not change them. New files there get the folder's group.
    KEEL_RETURN_IF_ERROR(RunQuietly("install -d -g keel -m 2750 /etc/keel/ca"));
    KEEL_RETURN_IF_ERROR(RunQuietly("install -d -o keel -g keel -m 0700 /var/lib/keel"));
  } else {
    const std::string& given = context_.flags().Text("dir");
    if (given.empty()) return InvalidArgument("--dir is empty: name a directory");
    // Otherwise keeld would run as this user, and leave files that their owner cannot read.
    struct stat folder{};
    if (stat((given + "/ca").c_str(), &folder) == 0 && folder.st_uid != geteuid()) {
      return FailedPrecondition("the member in " + given + " belongs to the user " +
                                std::to_string(folder.st_uid) + ": run this command as that user");
    }
    KEEL_RETURN_IF_ERROR(RunQuietly("install -d -m 0700 -- " + ShellQuote(given + "/ca")));
    std::error_code error;
    directory_ = std::filesystem::canonical(given, error);
    if (error) return ErrnoStatus(error.value(), given);
    data_dir_ = PathOf("data");
    service_ = KeeldService::OfProcess({.keeld = keeld_, .directory = directory_});
  }
  KEEL_ASSIGN_OR_RETURN(lock_, LockFile(PathOf("setup.lock")));
  return {};
}

// ---- the flags ----

Status Host::ReadFlags() {
  const Result<std::string> text = ReadFile(PathOf(kFlagsFile));
  if (!text.ok()) return text.status().code() == Code::kNotFound ? Status() : text.status();
  flags_.SetFile(*text);
  if (!is_set_up()) return {};
  // A copy of the directory would start a second process on the files of the original.
  if (FlagValue("ca-dir") != PathOf("ca")) {
    return FailedPrecondition(PathOf(kFlagsFile) + " has --ca-dir=" + FlagValue("ca-dir") +
                              ": if you have moved the directory, correct the paths in its files");
  }
  data_dir_ = FlagValue("data-dir");
  const auto address_in = [this](const std::string& flag) {
    return net::ParseUrl(Split(FlagValue(flag), ',').front()).value_or(net::Address());
  };
  member_ = {.name = FlagValue("name"),
             .host = address_in("advertise-client-urls").host,
             .listen_host = address_in("listen-client-urls").host,
             .client_port = address_in("advertise-client-urls").port,
             .peer_port = address_in("initial-advertise-peer-urls").port};
  return {};
}

bool Host::HasData() const { return PathExists(data_dir_ + "/VERSION"); }

Result<std::string> Host::LoadEncryptionKey() const {
  PosixFileSystem files;
  return encryption::LoadKey(
      &files,
      {.file = FlagValue("encryption-key-file"), .command = FlagValue("encryption-key-command")},
      interrupt::StopRequested);
}

std::vector<std::string> Host::ReadFormerEndpoints() const {
  auto profiles = ParseProfiles(ReadFile(PathOf("keelctl.conf")).value_or(""));
  if (!profiles.ok()) return {};
  return SplitList((*profiles)["default"]["endpoints"]);
}

std::string Host::FormatFlags(const Cluster& cluster) const {
  std::vector<std::string> members = cluster.peers;
  members.push_back(member_.name + "=" + member_.peer_url());
  return flags_.FormatWith(
      {"# keelctl has set up this member. Add your own flags at the end, one per line.",
       "--name=" + member_.name, "--data-dir=" + data_dir_, "--ca-dir=" + PathOf("ca"),
       "--cert-validity=" + std::to_string(cluster.cert_validity_s) + "s",
       "--listen-client-urls=" + HttpsUrl(member_.listen_host, member_.client_port),
       "--advertise-client-urls=" + member_.client_url(),
       "--listen-peer-urls=" + HttpsUrl(member_.listen_host, member_.peer_port),
       "--initial-advertise-peer-urls=" + member_.peer_url(),
       "--initial-cluster=" + Join(members, ","), "--initial-cluster-state=existing",
       "--initial-cluster-token=" + cluster.token});
}

Status Host::ReplaceFlags(const std::map<std::string, std::string>& values) {
  KEEL_RETURN_IF_ERROR(WriteFile(PathOf(kFlagsFile), flags_.FormatReplacing(values), 0644));
  return ReadFlags();
}

Status Host::MoveTo(const std::string& host) {
  LocalMember moved = member_;
  KEEL_RETURN_IF_ERROR(ParseMemberAddress(host).status());
  // A member that listens everywhere, as behind NAT, goes on doing so.
  if (moved.listen_host == moved.host) moved.listen_host.clear();
  moved.host = host;
  KEEL_RETURN_IF_ERROR(moved.ChooseListenHost(context_.flags()));
  // The member may still use its ports, so the system chooses some for this check.
  KEEL_RETURN_IF_ERROR(
      LocalMember({.listen_host = moved.listen_host, .client_port = 0, .peer_port = 0})
          .CheckPorts());
  KEEL_RETURN_IF_ERROR(
      ReplaceFlags({{"listen-client-urls", HttpsUrl(moved.listen_host, moved.client_port)},
                    {"advertise-client-urls", moved.client_url()},
                    {"listen-peer-urls", HttpsUrl(moved.listen_host, moved.peer_port)},
                    {"initial-advertise-peer-urls", moved.peer_url()},
                    {"initial-cluster", moved.name + "=" + moved.peer_url()}}));
  return WriteProfile({});
}

// ---- setting up ----

Status Host::ReadCommandLine(const net::Address* cluster) {
  if (!is_set_up()) {
    std::array<char, 256> host_name{};
    gethostname(host_name.data(), host_name.size() - 1);
    member_.name =
        uses_systemd_ ? Split(host_name.data(), '.').front() : Split(directory_, '/').back();
    if (cluster != nullptr && !context_.flags().IsSet("address")) {
      KEEL_ASSIGN_OR_RETURN(member_.host, FindOwnHost(*cluster));
    }
  }
  return member_.Read(context_.flags());
}

Status Host::ChooseNewMember() {
  KEEL_RETURN_IF_ERROR(ReadCommandLine(nullptr));
  // The checks below open the member's ports, so the old member must stop first.
  if (is_set_up()) KEEL_RETURN_IF_ERROR(service_->Stop());
  KEEL_RETURN_IF_ERROR(member_.CheckPorts());
  return CheckOperatorsFlags();
}

Result<std::string> Host::SetDataAside() {
  KEEL_RETURN_IF_ERROR(restore::ListFilesOfMember(data_dir_, DataOwner()).status());
  KEEL_RETURN_IF_ERROR(service_->Stop());
  KEEL_ASSIGN_OR_RETURN(const auto exchange, restore::DataExchange::Begin(data_dir_, DataOwner()));
  return exchange->Commit(net::SystemClock());
}

Status Host::ChooseMember(const net::Address* cluster) {
  const LocalMember before = member_;
  KEEL_RETURN_IF_ERROR(ReadCommandLine(cluster));
  // A keeld that an interrupted command has started may create its data at any moment.
  if (is_set_up() && !HasData()) KEEL_RETURN_IF_ERROR(service_->Stop());
  if (HasData()) return CheckUnchanged(before);
  KEEL_RETURN_IF_ERROR(member_.CheckPorts());
  return CheckOperatorsFlags();
}

// A mistake must show before a join changes the members, or a long restore begins. The real CA is
// not known yet.
Status Host::CheckOperatorsFlags() {
  if (!flags_.HasOperatorsFlags()) return {};
  Cluster sample{.keys = {}, .token = "sample", .cert_validity_s = 3'600};
  KEEL_ASSIGN_OR_RETURN(sample.keys.ca, MakeCa());
  KEEL_ASSIGN_OR_RETURN(sample.keys.member, MakeMemberKey());
  return Stage(sample);
}

Status Host::CheckUnchanged(const LocalMember& before) const {
  const std::string fact =
      "this host already has the member " + before.name + " at " + before.client_url();
  if (member_ != before) {
    return FailedPrecondition(
        fact +
        ": give the same name and address, or another --dir for a second member. If its address "
        "has changed, use `keelctl cluster move`");
  }
  const std::string flag = flags_.FindNewFlag();
  if (flag.empty()) return {};
  return FailedPrecondition(fact + ": add " + flag + " to " + PathOf(kFlagsFile) +
                            ", and restart keeld");
}

Status Host::WriteProfile(std::vector<std::string> endpoints, const std::string& folder) const {
  endpoints.insert(endpoints.begin(), member_.client_url());
  const std::vector<std::string> profile = {"[default]",
                                            "endpoints = " + Join(endpoints, ","),
                                            "endpoints-file = " + data_dir_ + "/endpoints",
                                            "cacert = " + PathOf("ca/ca.pem"),
                                            "cert = " + PathOf("root.pem"),
                                            "key = " + PathOf("root.pem")};
  return WriteFile(PathOf(folder + "keelctl.conf"), Join(profile, "\n") + "\n");
}

Result<restore::RestoreOptions> Host::BeginCluster(Cluster* cluster) const {
  // The lock on the host shows that the command which has left this behind was killed.
  KEEL_RETURN_IF_ERROR(restore::RemoveKilledRestore(data_dir_, DataOwner()));
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(8));
  KEEL_ASSIGN_OR_RETURN(cluster->keys.member, MakeMemberKey());
  cluster->token = "keel-" + keel::Hex(random);
  const FlagValues& flags = context_.flags();
  const std::string validity = flags.IsSet("cert-validity") ? "" : FlagValue("cert-validity");
  cluster->cert_validity_s =
      ParseNumber<int64_t>(validity.substr(0, validity.find('s')))
          .value_or(static_cast<int64_t>(flags.DurationUs("cert-validity") / kUsPerSecond));
  return restore::RestoreOptions{.name = member_.name,
                                 .data_dir = data_dir_,
                                 .initial_cluster = member_.name + "=" + member_.peer_url(),
                                 .token = cluster->token};
}

Status Host::Stage(const Cluster& cluster) {
  KEEL_RETURN_IF_ERROR(CheckPlain(cluster));
  const std::string staged = PathOf(kStagedFolder);
  KEEL_RETURN_IF_ERROR(RunQuietly("rm -rf -- " + ShellQuote(staged) + " && install -d " +
                                  (uses_systemd_ ? "-g keel -m 2750 -- " : "-m 0700 -- ") +
                                  ShellQuote(staged) + " " + ShellQuote(staged + "/ca")));
  KEEL_RETURN_IF_ERROR(SyncDirectoryOf(staged));
  KEEL_RETURN_IF_ERROR((HostKeys{staged, keys().mode}.Write(cluster.keys)));
  KEEL_RETURN_IF_ERROR(WriteProfile(cluster.endpoints, std::string(kStagedFolder) + "/"));
  KEEL_RETURN_IF_ERROR(cluster.restore.Write(staged));
  KEEL_RETURN_IF_ERROR(WriteFile(PathOf(kStagedFlagsFile), FormatFlags(cluster), 0644));
  // A restore may still be building the data directory, so the check must not look at that. Some
  // flags are commands, so it runs as the user of the service.
  return RunQuietly((uses_systemd_ ? "cd / && setpriv --reuid=keel --regid=keel --init-groups "
                                   : "cd " + ShellQuote(directory_) + " && ") +
                    ShellQuote(keeld_) +
                    " --check --flagfile=" + ShellQuote(PathOf(kStagedFlagsFile)) +
                    " --ca-dir=" + ShellQuote(staged + "/ca") +
                    " --initial-cluster-state=new --data-dir=" + ShellQuote(data_dir_ + ".unused"));
}

// Each step before the last can be repeated.
Status Host::Commit() {
  const HostKeys staged{PathOf(kStagedFolder), keys().mode};
  const std::string old_key = ReadFile(keys().PathOf("member.key")).value_or("");
  if (is_set_up() && !old_key.empty() &&
      old_key != ReadFile(staged.PathOf("member.key")).value_or("")) {
    const std::string old = PathOf(node::kSetAsidePrefix + restore::NameOfNow(net::SystemClock()));
    const std::string aside = ShellQuote(old);
    KEEL_RETURN_IF_ERROR(RunQuietly("cd " + ShellQuote(directory_) + " && install -d -m 0700 " +
                                    aside + " && cp -a --backup=numbered ca keeld.flags " + aside +
                                    " && sync -f " + aside));
    context_.terminal().Note("the old private keys are in " + old + "; delete it once all is well");
  }
  KEEL_RETURN_IF_ERROR(keys().CopyFrom(staged));
  KEEL_ASSIGN_OR_RETURN(const std::string profile, ReadFile(staged.directory + "/keelctl.conf"));
  KEEL_RETURN_IF_ERROR(WriteFile(PathOf("keelctl.conf"), profile));
  KEEL_RETURN_IF_ERROR(WriteRestoreNote(RestoreNote::Read(staged.directory, data_dir_)));
  const std::string path = PathOf(kFlagsFile);
  if (std::rename(PathOf(kStagedFlagsFile).c_str(), path.c_str()) != 0)
    return ErrnoStatus(errno, path);
  KEEL_RETURN_IF_ERROR(SyncDirectoryOf(path));
  return ReadFlags();
}

// ---- starting ----

Status Host::Start(Until until) {
  KEEL_RETURN_IF_ERROR(keys().WriteOperatorFiles());
  KEEL_RETURN_IF_ERROR(service_->Start());
  // Behind NAT, a host may not reach its own public address.
  const bool listens_everywhere = member_.listen_host == "0.0.0.0";
  calls_ = std::make_unique<Calls>(OptionsAt(
      context_,
      HttpsUrl(listens_everywhere ? "127.0.0.1" : member_.listen_host, member_.client_port),
      keys().RootTls()));
  auto now = std::chrono::steady_clock::now();
  const auto deadline = now + std::chrono::microseconds(context_.flags().DurationUs("timeout"));
  const std::string hint = member_.name +
                           " needs a majority of the members, and they must reach it at " +
                           member_.peer_url() + ": check that address and the firewalls";
  for (auto next_note = now + kStartNoteInterval;;
       interrupt::SleepUntil(now + kStartPollInterval)) {
    const Status serves = CheckServes(until);
    if (until == Until::kItServes) KEEL_RETURN_IF_ERROR(CheckNotFenced(calls_->options()));
    if (serves.ok()) return {};
    const bool runs = service_->IsRunning();
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    if (!runs) return FailedPrecondition("keeld has stopped" + ExplainFailure());
    now = std::chrono::steady_clock::now();
    if (now >= deadline) {
      return FailedPrecondition(
          "keeld keeps trying, and you can repeat this command to wait longer. " + hint +
          ExplainFailure());
    }
    if (now < next_note) continue;
    next_note = now + kStartNoteInterval;
    context_.terminal().Note("still waiting: a large store takes minutes to copy. Otherwise " +
                             hint);
  }
}

Status Host::RenewCertificate() {
  KEEL_ASSIGN_OR_RETURN(const auto list, calls_->Any<pb::MemberListResponse>(
                                             method::kMemberList, pb::MemberListRequest()));
  KEEL_ASSIGN_OR_RETURN(const std::string old, ReadFile(keys().PathOf("replica.pem")));
  api::CertifyRequest request;
  request.set_public_key(old);
  request.set_url(member_.client_url());
  for (const pb::Member& voter : list.members()) {
    if (voter.islearner() || voter.clienturls().empty()) continue;
    const auto reply =
        calls_->At<api::CertifyResponse>(voter.clienturls(0), method::kCertify, request);
    if (!reply.ok()) continue;
    KEEL_RETURN_IF_ERROR(keys().WriteOne("replica.pem", reply->certificate()));
    return keys().WriteOperatorFiles();
  }
  return Unavailable("no voter has answered");
}

// The list shows the role that a member shall have, and its status whether it still learns.
Status Host::CheckServes(Until until) {
  if (until == Until::kItAnswers) {
    return calls_
        ->At<api::GetCaResponse>(calls_->options().endpoints.front(), method::kGetCa,
                                 api::GetCaRequest())
        .status();
  }
  pb::MemberListRequest request;
  request.set_linearizable(true);
  KEEL_ASSIGN_OR_RETURN(const auto status,
                        calls_->At<pb::StatusResponse>(calls_->options().endpoints.front(),
                                                       method::kStatus, pb::StatusRequest()));
  KEEL_ASSIGN_OR_RETURN(const auto list,
                        calls_->At<pb::MemberListResponse>(calls_->options().endpoints.front(),
                                                           method::kMemberList, request));
  const auto self = std::ranges::find(list.members(), status.header().member_id(), &pb::Member::id);
  const bool serves =
      self != list.members().end() && !self->clienturls().empty() && !status.islearner();
  return serves ? Status() : Unavailable("the member is catching up");
}

std::string Host::ExplainFailure() const {
  const std::string command = service_->LogCommand();
  const Result<std::string> line = ReadCommandOutput(
      {.command = command + " | grep -o -e '^keeld: .*' -e 'event=.*reason=.*' | tail -n 1",
       .output_bytes_max = 4096});
  const std::string text(Trim(line.value_or("")));
  return text.empty() ? "; see its log: " + command : "; its log (" + command + ") says: " + text;
}

std::string Host::DescribeUse() const {
  const std::string profile = PathOf("keelctl.conf");
  std::string text = "The member " + member_.name + " serves at " + member_.client_url() + ".\n";
  if (!uses_systemd_) {
    text += "To stop it: kill $(cat " + ShellQuote(PathOf("keeld.pid")) +
            ")\nTo start it again: keelctl cluster init --dir " + ShellQuote(directory_) + "\n";
  }
  if (FindProfile(context_.environment()) == profile)
    return text + "keelctl now manages this cluster; try: keelctl status\n";
  return text +
         "To manage this cluster with keelctl: export KEELCTL_CONFIG=" + ShellQuote(profile) + "\n";
}

CallsOptions OptionsAt(const CommandContext& context, const std::string& url,
                       keel::TlsOptions tls) {
  const CallsOptions& given = context.settings().calls;
  return {.endpoints = {url},
          .dial_timeout_us = given.dial_timeout_us,
          .command_timeout_us = given.command_timeout_us,
          .tls = std::move(tls)};
}

Result<api::GetCaResponse> FetchUnverifiedCa(const CommandContext& context,
                                             const std::string& url) {
  Calls calls(OptionsAt(context, url, {.verifies_server = false}));
  return calls.At<api::GetCaResponse>(url, method::kGetCa, api::GetCaRequest());
}

}  // namespace keel::ctl
