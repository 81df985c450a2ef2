#include "server/member.h"

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "base/run_on.h"
#include "net/transport/refusing_listener.h"
#include "server/config/free_ports.h"
#include "server/config/node_options.h"
#include "server/log/log.h"
#include "server/log/recovery_log.h"
#include "server/process/endpoints_file.h"
#include "server/process/start/first_start.h"
#include "server/storage/disk_space.h"

namespace keel::server {

namespace {

constexpr auto kStopTimeout = std::chrono::seconds(20);

// Clients that never finish a handshake must not use up the files that a first start needs.
constexpr size_t kWaitingHandshakesMax = 64;

uint64_t DrawRandom() {
  std::random_device device;
  uint64_t drawn = 0;
  while (drawn == 0) drawn = (uint64_t{device()} << 32) | device();
  return drawn;
}

Status IdIsTaken(const std::string& data_dir) {
  return FailedPrecondition(
      "another process has already claimed this member's id: the data directory " + data_dir +
      " is a copy, or was lost and created again; run `keelctl member replace`, or remove "
      "the member and add it again with etcdctl");
}

// While the first start waits for other members, the client ports tell clients for which ones.
// It is used on the core's executor.
class WaitingPorts {
 public:
  WaitingPorts(const Config* config, net::EventLoop* core, net::tls::ContextSource* tls,
               const PeerPort* peers)
      : config_(config), core_(core), tls_(tls), peers_(peers) {}

  void Open() {
    if (!std::exchange(may_open_, false)) return;
    for (const net::Address& address : MergeTls(config_->client_addresses)) {
      // The certificate of --auto-tls is made after the first start.
      if (address.tls != net::Address::Tls::kOff && tls_ == nullptr) continue;
      auto listener = net::RefusingListener::Listen(
          core_,
          {.address = address, .tls = {.contexts = tls_, .handshakes_max = kWaitingHandshakesMax}},
          std::bind_front(&PeerPort::ExplainBootstrapWait, peers_));
      // The member reports a port that is in use when it begins to serve.
      if (listener.ok()) listeners_.push_back(*std::move(listener));
    }
  }

  void Close() {
    may_open_ = false;
    listeners_.clear();
  }

 private:
  const Config* const config_;
  net::EventLoop* const core_;
  net::tls::ContextSource* const tls_;
  const PeerPort* const peers_;
  bool may_open_ = true;
  std::vector<std::unique_ptr<net::RefusingListener>> listeners_;
};

}  // namespace

Member::Member(Config config, Inbox* inbox, StartMonitor* start_monitor)
    : config_(std::move(config)), inbox_(inbox), start_monitor_(start_monitor) {}

Member::~Member() { StopThreads(); }

Status Member::Start() {
  // A port that is already in use is the most common mistake, so check before anything is created.
  KEEL_RETURN_IF_ERROR(CheckPorts(config_));
  KEEL_ASSIGN_OR_RETURN(tls_, TlsContexts::Open(config_));
  if (!config_.audit_file.path.empty()) {
    KEEL_ASSIGN_OR_RETURN(audit_, AuditFile::Open(config_.audit_file, &clock_));
  }
  if (config_.tracing.has_value()) {
    KEEL_ASSIGN_OR_RETURN(traces_, TraceExporter::Start(*config_.tracing, &clock_, DrawRandom()));
  }
  threads_ = std::make_unique<RoleThreads>(&clock_, CountClientThreads(config_.client_threads));
  KEEL_RETURN_IF_ERROR(OpenPeerPort());
  KEEL_RETURN_IF_ERROR(OpenDirectory());
  KEEL_RETURN_IF_ERROR(OpenNode());
  KEEL_RETURN_IF_ERROR(directory_.CheckName(node_->status()));
  RunNode();
  KEEL_RETURN_IF_ERROR(StartArchive());
  KEEL_RETURN_IF_ERROR(CreateClientPorts());
  StartServices();
  RunOn(clients_->first_loop(), [this] { StartTasks(); });
  return ServeClients();
}

Status Member::OpenPeerPort() {
  peers_ = std::make_unique<PeerPort>(
      config_, PeerPort::Environment{.clock = &clock_,
                                     .core = threads_->core.executor(),
                                     .inbox = inbox_,
                                     .encode_backup_keys = std::bind_front(
                                         &BackupKeys::EncodeForPeer, &backup_keys_)});
  return peers_->Listen(tls_->peers(), DrawRandom());
}

// Also completes the first start, if that is necessary.
Status Member::OpenDirectory() {
  // The bootstrap shares it, because it goes on after a signal until the roles have ended.
  const auto waiting_ports = std::make_shared<WaitingPorts>(&config_, threads_->core.executor(),
                                                            tls_->clients(), peers_.get());
  const auto end_systemd_start = [this, core = threads_->core.executor()] {
    core->Post([this, core] { readiness_.EndSystemdStart(core, config_.notify_socket); });
  };
  FirstStart first_start(
      config_, {.clock = &clock_,
                .inbox = inbox_,
                .disk = directory_.disk(),
                .roles = threads_->roles(),
                .prober = peers_->transport(),
                .start_bootstrap = std::bind_front(&PeerPort::StartBootstrap, peers_.get()),
                .early_callers = std::bind_front(&PeerPort::EarlyCallers, peers_.get()),
                .on_waiting = [waiting_ports] { waiting_ports->Open(); },
                .on_needs_others = end_systemd_start,
                .absolute_data_dir = directory_.AbsolutePath()});
  KEEL_ASSIGN_OR_RETURN(const encryption::DirectoryOptions keys, directory_.Prepare(inbox_));
  KEEL_ASSIGN_OR_RETURN(const bool is_made, directory_.IsMade());
  NodeId new_id(DrawRandom());
  if (!is_made && config_.joins) {
    // The cluster assigned an id to this member when it was added.
    KEEL_ASSIGN_OR_RETURN(const Identity identity, first_start.FindIdentity());
    new_id = identity.member;
  }
  KEEL_RETURN_IF_ERROR(directory_.Open(new_id));
  const Status became = first_start.BecomeMember(directory_.member_files(), keys.key);
  RunOn(threads_->core.executor(), [&] { waiting_ports->Close(); });
  // A refused start leaves nothing, so that the next one may have any flags.
  if (became.code() == Code::kFailedPrecondition) directory_.EraseIfNew();
  needs_operator_ = !became.ok() && first_start.needs_operator();
  KEEL_RETURN_IF_ERROR(became);
  KEEL_RETURN_IF_ERROR(directory_.StartEncryption(keys, inbox_));
  if (!config_.has_own_ca()) return {};
  return backup_keys_.Load({directory_.disk(), config_.data_dir, keys.key});
}

Status Member::OpenNode() {
  KEEL_ASSIGN_OR_RETURN(
      states_, node::LevelEngineStorage::Open(EngineOptionsOf(config_, directory_.files(), &clock_),
                                              directory_.member_files()->kv_directory()));
  states_->OpenActiveInBackground();
  node::Node::Environment environment;
  environment.clock = &clock_;
  environment.roles = threads_->roles();
  environment.files = directory_.files();
  environment.states = states_.get();
  environment.transport = peers_->transport();
  environment.apply_marker =
      std::make_shared<node::ApplyMarker>(directory_.files(), config_.data_dir);
  LogInterruptedApply(environment.apply_marker->found());
  node_log_.Observe(&environment);
  environment.on_failed = [inbox = inbox_](Status why) {
    inbox->Put({Event::Kind::kFailed, std::move(why)});
  };
  environment.on_notice = [port = peers_.get()](const raft::Notice& notice) {
    if (notice.kind == raft::NoticeKind::kRemoved) return port->OnRemoved();
    LogNotice(notice);
  };
  environment.check_cluster_is_lost =
      std::bind_front(&PeerPort::PrepareToForce, peers_.get(), directory_.member_files()->record());
  environment.rebuild_store = [this](const node::StoreRebuild& member) {
    return archive_.RebuildStore(member, std::bind_front(&Inbox::HasEvents, inbox_));
  };
  environment.is_archive_complete = std::bind_front(&ArchiveRunner::IsComplete, &archive_);
  environment.on_members = std::bind_front(&PeerPort::OnMembers, peers_.get());
  KEEL_ASSIGN_OR_RETURN(node_,
                        node::Node::Open(NodeOptionsOf(config_, directory_.disk(), &clock_),
                                         std::move(environment), directory_.TakeMemberFiles()));
  RunOn(threads_->core.executor(), [this] {
    peers_->SetNode(node_.get());
    node_log_.SetNode(node_.get());
  });
  LogOpenNode(config_, directory_.record(), node_->status());
  return {};
}

void Member::RunNode() {
  reports_ = std::make_unique<ConsoleReports>(
      config_, ConsoleReports::Environment{
                   .core = threads_->core.executor(),
                   .node = node_.get(),
                   .prober = peers_->transport(),
                   .links = std::bind_front(&peers::PeerTransport::counts, peers_->transport()),
                   .archive = &archive_,
                   .archive_probe = &archive_probe_});
  if (config_.has_own_ca()) {
    backup_keys_.Start({.node = node_.get(),
                        .executor = threads_->pool.executor(),
                        .core = threads_->core.executor(),
                        .prober = peers_->transport()});
  }
  peers_->Join(directory_.record(), directory_.boot(),
               std::bind_front(&ConsoleReports::Encode, reports_.get()));
  // The leader may send a long backlog before the Quota has measured the disk.
  if (const auto disk = FindScarcestDisk(directory_.disk(), directory_.DiskDirectories(),
                                         node_->view()->engine());
      disk.ok()) {
    node_->ReportDisk(
        {disk->available_bytes, disk->free_bytes_min, node_->status().last, disk->IsLow()});
  }
  node_->Start();
  const auto on_taken = [inbox = inbox_, why = IdIsTaken(config_.data_dir)] {
    inbox->Put({Event::Kind::kFailed, why});
  };
  registration_ = std::make_unique<node::MemberRegistration>(node::MemberRegistration::Options{
      .node = node_.get(),
      .role = threads_->core.executor(),
      .self = MemberInfoOf(config_),
      .has_moved = config_.repairs.moved_hosts.contains(config_.name),
      .priority = config_.leader_priority,
      .on_taken = on_taken});
  registration_->Start();
  if (config_.has_own_ca()) {
    KeepEndpointsFile(node_.get(), threads_->pool.executor(), config_.data_dir + "/endpoints");
  }
}

Status Member::StartArchive() {
  KEEL_RETURN_IF_ERROR(archive_.Start(node_.get(),
                                      std::bind_front(&PeerPort::is_replaced, peers_.get()),
                                      std::bind_front(&PeerPort::OnNotice, peers_.get())));
  archive_probe_.Start({.clock = &clock_,
                        .executor = threads_->archive_probe.executor(),
                        .disk = directory_.disk(),
                        .node = node_.get(),
                        .name = config_.name,
                        .data_dir = config_.data_dir,
                        .key_file = archive_.key_file(),
                        .recovery_key_path = RecoveryKeyPathOf(config_),
                        .restore_from_flag = config_.restore_from,
                        .archive_flag = config_.archive,
                        .fetch_report = std::bind_front(&ConsoleReports::Fetch, reports_.get())});
  return {};
}

Status Member::CreateClientPorts() {
  KEEL_RETURN_IF_ERROR(tls_->OpenSelfSigned());
  tls_->Watch(threads_->pool.executor());
  clients_ = std::make_unique<ClientPorts>(
      config_,
      ClientPorts::Environment{.clock = &clock_,
                               .threads = threads_.get(),
                               .node = node_.get(),
                               .archive_probe = &archive_probe_,
                               .backup_keys = &backup_keys_,
                               .is_ready = std::bind_front(&Readiness::is_ready, &readiness_),
                               .tls = tls_->clients(),
                               .audit = audit_.get(),
                               .traces = traces_.get()});
  return {};
}

// The services need the metrics page, and the page needs the keepers of space, which start later.
void Member::StartServices() {
  maintenance_ = std::make_unique<StorageMaintenance>(
      config_, StorageMaintenance::Environment{.node = node_.get(),
                                               .clock = &clock_,
                                               .client = clients_->first_loop(),
                                               .bulk = threads_->bulk.executor(),
                                               .pool = threads_->reads.executor(),
                                               .disk = directory_.disk(),
                                               .disk_directories = directory_.DiskDirectories()});
  metrics_ = std::make_unique<MetricsPage>(config_,
                                           MetricsPage::Sources{.clock = &clock_,
                                                                .threads = threads_.get(),
                                                                .node = node_.get(),
                                                                .core_counts = &node_log_.counts(),
                                                                .directory = &directory_,
                                                                .peers = peers_.get(),
                                                                .clients = clients_.get(),
                                                                .archive = &archive_,
                                                                .maintenance = maintenance_.get(),
                                                                .tls = tls_.get(),
                                                                .start_monitor = start_monitor_,
                                                                .audit = audit_.get(),
                                                                .traces = traces_.get()});
  clients_->StartServices({.fetch_report = std::bind_front(&ConsoleReports::Fetch, reports_.get()),
                           .list_archive = std::bind_front(&ArchiveRunner::List, &archive_)},
                          metrics_->metrics());
}

// The periodic tasks run on the first client thread, and so does this function.
void Member::StartTasks() {
  reports_->StartSampling({.clock = &clock_,
                           .ports = &clients_->ports(),
                           .background = threads_->metrics.executor(),
                           .node = node_.get(),
                           .wal_syncs = &directory_.wal_syncs(),
                           .disk_directories = directory_.DiskDirectories()});
  flags_ = std::make_unique<FlagReconciler>(config_, node_.get(), clients_->first_loop());
  flags_->Start();
  maintenance_->Start();
  if (!config_.batch_scheduling) return;
  // Calls that fail do not count: with SCHED_BATCH, a flood of them would delay other clients.
  scheduling_ =
      StartScheduling(clients_->first_loop(), [node = node_.get(), clients = clients_.get()] {
        return node->status().applied.value() + clients->CountSucceededCalls();
      });
}

Status Member::ServeClients() {
  KEEL_RETURN_IF_ERROR(clients_->ListenForClients().WithContext("--listen-client-urls"));
  KEEL_RETURN_IF_ERROR(
      clients_->ListenForMetrics(metrics_->metrics()).WithContext("--listen-metrics-urls"));
  for (const auto* const urls : {&config_.listen_client_urls, &config_.listen_client_http_urls}) {
    for (const std::string& url : *urls) KEEL_LOG(kInfo, "serving_clients").Word("url", url);
  }
  readiness_.Start(node_.get(), clients_->first_loop(), config_.notify_socket);
  return {};
}

// The services first tell clients to use other members, while the node transfers its leadership.
// The node serves the remaining clients until they have disconnected. Both steps have a timeout.
Status Member::Stop() {
  if (threads_ == nullptr) return {};
  readiness_.Stop();
  backup_keys_.Stop();
  archive_.Flush();
  std::future<void> drained;
  if (clients_ != nullptr) drained = clients_->Drain(peers_->is_removed());
  if (node_ != nullptr) node_->TransferLeadership(NodeId(), [](raft::TransferOutcome) {});
  if (drained.valid()) drained.wait_for(kStopTimeout);
  archive_.Flush();  // the last member of a cluster is still its leader
  Status stopped = StopNode();
  if (clients_ != nullptr) clients_->Close();
  is_removed_ = peers_->is_removed();
  peers_->Leave();
  StopThreads();
  ReleaseParts();
  return stopped;
}

Status Member::StopNode() {
  if (node_ == nullptr) return {};
  const auto answer = std::make_shared<std::promise<Status>>();
  std::future<Status> future = answer->get_future();
  node_->Stop([answer](Status status) { answer->set_value(std::move(status)); });
  const kv::Tally& steps = node_->operations().long_command_steps;
  for (uint64_t before = UINT64_MAX; std::exchange(before, steps.value()) != steps.value();) {
    if (future.wait_for(kStopTimeout) == std::future_status::ready) return future.get();
  }
  return DeadlineExceeded("the node did not stop within 20 s");
}

void Member::StopThreads() {
  archive_probe_.Cancel();
  archive_.Stop();
  if (threads_ != nullptr) threads_->Stop();
}

// First the parts that use the node, then the node, then its transport.
void Member::ReleaseParts() {
  scheduling_.reset();
  maintenance_.reset();
  registration_.reset();
  reports_.reset();
  metrics_.reset();
  if (clients_ != nullptr) clients_->ReleaseServices();
  node_.reset();
  peers_.reset();
}

}  // namespace keel::server
