// The start of a member, up to the open node. member_run.cc contains the rest.
#include "server/member.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <future>
#include <map>
#include <random>
#include <utility>
#include <variant>

#include "base/numbers.h"
#include "net/close_reasons.h"
#include "net/io/system_network.h"
#include "server/discovery.h"
#include "server/file_limit.h"
#include "server/observe/log.h"
#include "server/telemetry/debug_log.h"
#include "server/telemetry/recovery_log.h"

namespace keel::server {

namespace {

constexpr uint64_t kIdentityRetryMs = 500;
constexpr int kIdentityTriesBeforeLog = 10;
constexpr uint64_t kWaitLogIntervalMs = 5'000;

// The other half of the cores is for Raft, the log, the state and scans. The number is limited
// because each further thread makes the batches for the node smaller.
size_t CountClientThreads(const Config& config) {
  if (config.client_threads != 0) return config.client_threads;
  return std::clamp<size_t>(Cores() / 2, 1, 8);
}

uint64_t DrawRandom() {
  std::random_device device;
  uint64_t drawn = 0;
  while (drawn == 0) drawn = (uint64_t{device()} << 32) | device();
  return drawn;
}

}  // namespace

Member::Member(Config config, Inbox* inbox)
    : config_(std::move(config)),
      inbox_(inbox),
      wal_measured_({.base = &encrypted_,
                     .clock = &clock_,
                     .prefix = config_.data_dir + "/wal/",
                     .syncs = &wal_syncs_,
                     .written_bytes = &wal_written_bytes_}),
      files_({.base = &wal_measured_,
              .clock = &clock_,
              .prefix = config_.data_dir + "/kv/",
              .syncs = &state_syncs_}) {
  for (const std::string_view word : net::close_reasons::kAll) cuts_[word] = 0;
}

Member::~Member() {
  if (archive_threads_ != nullptr) archive_threads_->Stop();
  if (threads_ != nullptr) threads_->Stop();
}

Status Member::Start() {
  KEEL_RETURN_IF_ERROR(CheckPorts());
  KEEL_ASSIGN_OR_RETURN(tls_, TlsContexts::Open(config_));
  if (!config_.audit_file.path.empty()) {
    KEEL_ASSIGN_OR_RETURN(audit_, AuditFile::Open(config_.audit_file, &clock_));
  }
  if (config_.tracing.has_value()) {
    KEEL_ASSIGN_OR_RETURN(traces_, TraceExporter::Start(*config_.tracing, &clock_, DrawRandom()));
  }
  threads_ = std::make_unique<RoleThreads>(&clock_, CountClientThreads(config_));
  KEEL_RETURN_IF_ERROR(StartTransport());
  KEEL_RETURN_IF_ERROR(PrepareDirectory());
  KEEL_RETURN_IF_ERROR(OpenNode());
  KEEL_RETURN_IF_ERROR(CheckName());
  RunNode();
  KEEL_RETURN_IF_ERROR(StartArchive());
  return StartClients();
}

// Checks the ports before anything is created, because a port that is already in use is the most
// common mistake.
Status Member::CheckPorts() {
  net::EventLoop probe(&clock_);
  for (const auto& [flag, addresses] :
       {std::pair("--listen-client-urls", &config_.client_addresses),
        std::pair("--listen-client-http-urls", &config_.http_addresses),
        std::pair("--listen-peer-urls", &config_.peer_addresses),
        std::pair("--listen-metrics-urls", &config_.metrics_addresses)}) {
    for (net::Address address : *addresses) {
      address.tls = net::Address::Tls::kOff;
      const auto listener = net::TcpListener::Listen(&probe, {.address = address},
                                                     [](std::unique_ptr<net::ByteStream>) {});
      if (!listener.ok()) {
        const std::string_view hint =
            address.path.empty()
                ? ": another process has the port, or this machine has no such address"
                : "";
        return Status(listener.status().code(), std::string(flag) + ": " +
                                                    std::string(listener.status().message()) +
                                                    std::string(hint));
      }
    }
  }
  return {};
}

Status Member::StartTransport() {
  peers::TransportOptions options;
  options.listen = MergeTls(config_.peer_addresses);
  options.tls = tls_->peers();
  options.peer_urls = config_.initial_advertise_peer_urls;
  options.link = peers::LinkOptions::ForElectionTimeout(config_.election_ms);
  options.seed = DrawRandom();
  const peers::PeerTransport::Environment environment{
      .executor = threads_->core.executor(),
      .clock = &clock_,
      .network = net::SystemNetwork::Of(threads_->core.executor()),
      .describe_self = [this] { return DescribeSelf(); },
      .commit = [this] { return node_ == nullptr ? Index() : node_->KnownCommit(); },
      .on_removed =
          [this](const std::string& reason) {
            is_removed_ = true;
            Fail(FailedPrecondition(
                reason + ": this member no longer belongs to the cluster; delete " +
                config_.data_dir + " before you start a new member on this machine"));
          }};
  auto started = RunOn(threads_->core.executor(), [&] {
    return peers::PeerTransport::Start(std::move(options), environment);
  });
  if (!started.ok()) return started.status();
  transport_ = std::move(*started);
  return {};
}

Status Member::PrepareDirectory() {
  std::error_code error;
  const std::filesystem::path directory(config_.data_dir);
  const bool existed = std::filesystem::exists(directory, error);
  if (existed && !std::filesystem::is_directory(directory)) {
    return FailedPrecondition("--data-dir " + config_.data_dir +
                              " is a file: choose a directory; keeld creates it if necessary");
  }
  KEEL_ASSIGN_OR_RETURN(const encryption::DirectoryOptions keys, LoadKeys());
  error.clear();
  if (directory.has_parent_path())
    std::filesystem::create_directories(directory.parent_path(), error);
  if (error) {
    return FailedPrecondition("--data-dir " + config_.data_dir +
                              " cannot be created: " + error.message());
  }
  KEEL_RETURN_IF_ERROR(OpenDirectory());
  const Status became = BecomeMember();
  record_ = member_files_->record();
  if (became.ok()) {
    boot_ = raft::BootId(member_files_->vote().boot);
    return StartEncryption(keys);
  }
  // A refused start leaves nothing, so that the next one may have any flags.
  if (became.code() == Code::kFailedPrecondition && record_.phase == node::MemberPhase::kNew) {
    const Status erased = member_files_->Erase();
    if (!erased.ok()) {
      KEEL_LOG(kWarning, "not_erased").Text("reason", erased.message());
    }
    if (!existed) std::filesystem::remove(directory, error);
  }
  return became;
}

Status Member::OpenDirectory() {
  KEEL_ASSIGN_OR_RETURN(const bool is_made, files_.Exists(config_.data_dir + "/VERSION"));
  uint64_t id = DrawRandom();
  if (!is_made && config_.joins) {
    // The cluster assigned an id to this member when it was added.
    KEEL_ASSIGN_OR_RETURN(const Identity identity, FindIdentity());
    id = identity.member.value();
  }
  const auto open = [&] {
    return node::MemberFiles::Open(&files_, {.directory = config_.data_dir,
                                             .cluster_token = config_.token,
                                             .random = id,
                                             .wall_ms = clock_.WallMs()});
  };
  auto opened = open();
  // Opening writes the vote file, which needs free space on a copy-on-write file system.
  const bool lacks_space = is_made && opened.status().code() == Code::kResourceExhausted;
  if (opened.ok() || lacks_space) KEEL_RETURN_IF_ERROR(MakeRoomToStart());
  KEEL_ASSIGN_OR_RETURN(member_files_, lacks_space ? open() : std::move(opened));
  record_ = member_files_->record();
  KEEL_LOG(kInfo, "directory_open")
      .Word("path", config_.data_dir)
      .Id("member", record_.member)
      .Number("boot", member_files_->vote().boot)
      .Number("phase", static_cast<int>(record_.phase));
  return {};
}

Status Member::BecomeMember() {
  if (record_.phase >= node::MemberPhase::kMember) return {};
  KEEL_RETURN_IF_ERROR(config_.initial_cluster_status);
  if (record_.phase == node::MemberPhase::kNew && config_.joins) {
    KEEL_ASSIGN_OR_RETURN(const Identity identity, FindIdentity());
    return JoinAs(identity);
  }
  KEEL_ASSIGN_OR_RETURN(const std::vector<node::MemberInfo> members, FindInitialMembers());
  Status agreed = Agree(members);
  const bool is_new = member_files_->record().phase == node::MemberPhase::kNew;
  if (agreed.code() != Code::kFailedPrecondition || !is_new) return agreed;
  // The cluster may be running, and waiting for a new member at this address. So a host with a new
  // disk needs no other flags than before.
  const Result<Identity> added = TryFindIdentity(members);
  if (added.ok()) return JoinAs(*added);
  return added.status().code() == Code::kUnavailable ? agreed : added.status();
}

Status Member::JoinAs(const Identity& identity) {
  // A start that tried to create a cluster has drawn an id that nobody knows.
  if (identity.member != record_.member) {
    KEEL_RETURN_IF_ERROR(member_files_->ChangeId(identity.member));
  }
  node::MemberRecord record = member_files_->record();
  record.cluster_id = identity.cluster_id;
  record.phase = node::MemberPhase::kMember;
  KEEL_LOG(kInfo, "joining").Id("cluster", record.cluster_id).Id("member", record.member);
  return member_files_->Save(record);
}

Result<std::vector<node::MemberInfo>> Member::FindInitialMembers() {
  if (config_.discovery_addresses.empty()) return config_.initial_members;
  KEEL_ASSIGN_OR_RETURN(const std::string members,
                        DiscoverCluster(config_, record_.member, inbox_));
  KEEL_LOG(kInfo, "discovery_done").Text("members", members);
  Config discovered = config_;
  KEEL_RETURN_IF_ERROR(FillMembers(members, &discovered).WithContext("discovery"));
  return discovered.initial_members;
}

// The static bootstrap: all members agree on their ids before any of them votes.
Status Member::Agree(const std::vector<node::MemberInfo>& members) {
  node::Bootstrap::Options options;
  options.roles = threads_->roles();
  options.name = config_.name;
  options.release = config_.release;
  options.initial = members;
  options.files = member_files_.get();
  options.member_prober = transport_.get();
  options.on_unresponsive = [this, logged_ms = std::map<std::string, uint64_t>(),
                             began_ms = clock_.MonotonicMs()](const std::string& name,
                                                              const Status& why) mutable {
    // Usually the members are started one after the other, so log a missing one only after some
    // time.
    uint64_t& last_ms = logged_ms.try_emplace(name, began_ms).first->second;
    const uint64_t now_ms = clock_.MonotonicMs();
    if (now_ms < last_ms + kWaitLogIntervalMs) return;
    last_ms = now_ms;
    KEEL_LOG(kWarning, "bootstrap_waits").Word("member", name).Text("reason", why.message());
  };
  KEEL_RETURN_IF_ERROR(node::Bootstrap::Validate(options));
  KEEL_LOG(kInfo, "bootstrap_begins")
      .Number("members", options.initial.size())
      .Word("token", config_.token);
  RunOn(threads_->core.executor(), [&] {
    self_description_.bootstrap = std::make_unique<node::Bootstrap>(std::move(options));
    self_description_.bootstrap->Start([this](Status status) {
      inbox_->Put({Event::Kind::kBootstrapped, std::move(status)});
    });
  });
  while (true) {
    Event event = inbox_->Take();
    if (event.kind == Event::Kind::kSignal)
      return Cancelled("the process was asked to stop during the bootstrap");
    if (!event.status.ok()) return event.status;
    if (event.kind == Event::Kind::kBootstrapped) break;
  }
  record_ = member_files_->record();
  KEEL_LOG(kInfo, "bootstrap_done").Id("cluster", record_.cluster_id).Id("member", record_.member);
  return {};
}

Result<Identity> Member::FindIdentity() {
  for (int attempt = 1;; ++attempt) {
    Result<Identity> found = TryFindIdentity(config_.initial_members);
    if (found.ok() || found.status().code() != Code::kUnavailable) return found;
    if (attempt % kIdentityTriesBeforeLog == 1) {
      KEEL_LOG(kWarning, "join_waits").Text("reason", found.status().message());
    }
    const std::optional<Event> event = inbox_->TakeFor(std::chrono::milliseconds(kIdentityRetryMs));
    if (event.has_value())
      return Cancelled("the process was asked to stop before this member had joined the cluster");
  }
}

Result<Identity> Member::TryFindIdentity(const std::vector<node::MemberInfo>& members) {
  const JoiningMember joining_member{.name = config_.name,
                                     .peer_urls = config_.initial_advertise_peer_urls,
                                     .token = config_.token,
                                     .data_dir = AbsoluteDataDirectory()};
  Status why = Unavailable("--initial-cluster contains no other member: add one that is running");
  for (const node::MemberInfo& member : members) {
    if (member.name == config_.name) continue;
    auto answer = std::make_shared<std::promise<Result<node::MemberDescription>>>();
    std::future<Result<node::MemberDescription>> future = answer->get_future();
    threads_->core.executor()->Post([this, member, answer] {
      transport_->Probe(member, [answer](Result<node::MemberDescription> description) {
        answer->set_value(std::move(description));
      });
    });
    const Result<node::MemberDescription> description = future.get();
    if (!description.ok()) {
      why = Unavailable("the member " + member.name + ": " +
                        std::string(description.status().message()));
      continue;
    }
    KEEL_RETURN_IF_ERROR(
        node::CheckVersion(description->config, config_.release.version_max).status());
    Result<Identity> found = FindSelf(*description, joining_member);
    if (found.ok() || found.status().code() != Code::kUnavailable) return found;
    why = found.status();
  }
  return why;
}

Status Member::OpenNode() {
  KEEL_ASSIGN_OR_RETURN(
      states_, node::LevelEngineStorage::Open(EngineOptions(), member_files_->kv_directory()));
  states_->OpenActiveInBackground();
  node::Node::Environment environment;
  environment.clock = &clock_;
  environment.roles = threads_->roles();
  environment.files = &files_;
  environment.states = states_.get();
  environment.transport = transport_.get();
  environment.apply_marker = std::make_shared<node::ApplyMarker>(&files_, config_.data_dir);
  LogInterruptedApply(environment.apply_marker->found());
  environment.on_log_read = LogDamagedRecords;
  environment.on_voided = LogVoided;
  environment.on_failed = [this](const Status& status) { Fail(status); };
  environment.on_notice = [this](const raft::Notice& notice) {
    if (notice.kind == raft::NoticeKind::kRemoved) {
      is_removed_ = true;
      Fail(FailedPrecondition("this member was removed from its cluster: delete " +
                              config_.data_dir + " before you start a new member on this machine"));
    } else {
      LogNotice(notice);
    }
  };
  if (IsLogged(LogLevel::kDebug)) environment.on_inputs = LogReceivedVotes;
  environment.on_step = [this, steps = StepLog()](const raft::Raft& core,
                                                  const raft::Output& out) mutable {
    if (IsLogged(LogLevel::kDebug) && node_ != nullptr) {
      steps.OnStep(core, out, node_->view()->compacted());
    }
    const NodeId leader = core.role() == raft::Role::kLeader ? core.id() : core.leader();
    if (leader != core_counts_.leader) LogLeader(leader, core.term());
    core_counts_.OnStep(leader);
    NoteHeartbeats(core, out);
    if (!out.persist.snapshot.has_value()) return;
    ++core_counts_.snapshots;
    KEEL_LOG(kInfo, "snapshot_received")
        .Number("index", out.persist.snapshot->last.index)
        .Number("term", out.persist.snapshot->last.term);
  };
  environment.on_slow_apply = [this](const node::AppliedBatch& batch) { LogSlowApply(batch); };
  environment.on_value_damaged = [this](const auto& names) { LogDamagedValues(names); };
  environment.on_value_repaired = [this](const auto& name) { LogRepairedValue(name); };
  environment.on_members = [this](auto members, auto config) {
    OnMembers(std::move(members), std::move(config));
  };
  // The core's executor owns the node from the start, so create it there: others may ask for the
  // commit index at once.
  KEEL_ASSIGN_OR_RETURN(
      auto node, node::Node::Open(NodeOptions(), std::move(environment), std::move(member_files_)));
  RunOn(threads_->core.executor(), [&] { node_ = std::move(node); });
  ReportOpenNode();
  return {};
}

void Member::ReportOpenNode() {
  const uint64_t old_cluster = std::exchange(record_.cluster_id, node_->status().cluster_id);
  if (record_.cluster_id != old_cluster) {
    KEEL_LOG(kWarning, "new_cluster")
        .Id("cluster", record_.cluster_id)
        .Id("previous", old_cluster)
        .Text("reason", "--force-new-cluster has removed all other members");
  } else if (config_.force_new_cluster) {
    KEEL_LOG(kWarning, "flag_note")
        .Text("note",
              "--force-new-cluster has changed nothing, because this member is new or already the "
              "only one");
  }
  LogDamagedMember(node_->status());
  if (config_.void_entry.has_value() &&
      std::ranges::count(record_.voided, *config_.void_entry) == 0) {
    LogVoidRequested(*config_.void_entry);
  }
}

void Member::NoteHeartbeats(const raft::Raft& core, const raft::Output& out) {
  if (core.role() != raft::Role::kLeader) return core_counts_.OnNoHeartbeats();
  const bool beats =
      std::any_of(out.send_now.begin(), out.send_now.end(), [](const raft::Message& message) {
        return std::holds_alternative<raft::HeartbeatRequest>(message.body);
      });
  if (beats) core_counts_.OnHeartbeat(clock_.MonotonicMs(), config_.heartbeat_ms);
}

// `msg` contains etcd's message, for which people and scripts search.
void Member::LogLeader(NodeId leader, Term term) const {
  const std::string self = "raft.node: " + HexNumber(record_.member.value());
  const std::string at_term = " at term " + std::to_string(term.value());
  const std::string before = HexNumber(core_counts_.leader.value());
  if (leader.IsNone()) {
    KEEL_LOG(kWarning, "leader_lost")
        .Word("leader", before)
        .Number("term", term)
        .Text("msg", self + " lost leader " + before + at_term);
    return;
  }
  const std::string now = HexNumber(leader.value());
  const std::string change = core_counts_.leader.IsNone()
                                 ? " elected leader " + now
                                 : " changed leader from " + before + " to " + now;
  LogEvent event("leader");
  event.Word("leader", now).Number("term", term);
  if (leader == record_.member) event.Bool("self", true);
  KEEL_LOG(kInfo, event).Text("msg", self + change + at_term);
}

void Member::LogSlowApply(const node::AppliedBatch& batch) {
  const std::optional<uint64_t> left_out = slow_applies_logged_.Allow(clock_.MonotonicUs());
  if (!left_out.has_value()) return;
  KEEL_LOG(kWarning, "slow_apply")
      .Text("msg", "apply request took too long")
      .Word("took", std::to_string(batch.took_us / 1'000) + "ms")
      .Word("expected-duration", std::to_string(config_.slow_apply_ms) + "ms")
      .Number("entries", batch.entries)
      .Number("omitted", *left_out);
}

// Two members with one name would confuse people, and so would one member with two names.
Status Member::CheckName() {
  const node::NodeStatus status = node_->status();
  const node::MemberInfo* self =
      status.membership == nullptr ? nullptr : status.membership->Find(status.id);
  if (self == nullptr || self->name.empty() || self->name == config_.name) return {};
  return FailedPrecondition(config_.data_dir + " belongs to the member \"" + self->name +
                            "\", not \"" + config_.name + "\": correct --name or --data-dir");
}

void Member::Fail(Status why) { inbox_->Put({Event::Kind::kFailed, std::move(why)}); }

}  // namespace keel::server
