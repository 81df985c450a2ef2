// One running keeld: the node, its transport, the client port and the background tasks, with their
// threads.
//
// Start() opens the parts in an order in which the member never promises something that it cannot
// keep yet: first the data directory, then the cluster's agreement on the members' ids, then the
// log and the state, and the client port last. Stop() goes the other way: it sends clients to other
// members, transfers the leadership and makes everything durable. Member belongs to the main
// thread.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "base/fs/posix_file_system.h"
#include "base/log_throttle.h"
#include "encryption/data_directory.h"
#include "encryption/encrypted_files.h"
#include "net/io/system_clock.h"
#include "net/transport/server.h"
#include "server/admin/call_metrics.h"
#include "server/admin/health.h"
#include "server/admin/metrics.h"
#include "server/api/services/services.h"
#include "server/archive/archive_source.h"
#include "server/archive/archiver.h"
#include "server/client_port.h"
#include "server/config/config.h"
#include "server/inbox.h"
#include "server/join.h"
#include "server/load_sampler.h"
#include "server/node/node.h"
#include "server/node/publisher.h"
#include "server/node/storage/level_engine_storage.h"
#include "server/peer/peer_transport.h"
#include "server/role_threads.h"
#include "server/scheduling.h"
#include "server/space/auto_compaction.h"
#include "server/space/quota.h"
#include "server/space/scrub_loop.h"
#include "server/telemetry/measured_files.h"
#include "server/telemetry/trace_exporter.h"
#include "server/tls_contexts.h"

namespace keel::server {

class Member {
 public:
  // Failures after Start() and signals arrive through the inbox.
  Member(Config config, Inbox* inbox);
  ~Member();
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  // Returns CANCELLED if a signal arrived first.
  [[nodiscard]] Status Start();
  // Stops everything that Start() has started. Returns an error if something could not be made
  // durable.
  [[nodiscard]] Status Stop();

 private:
  [[nodiscard]] Status CheckPorts();
  // Opens the data directory, and completes the first start if that is necessary.
  [[nodiscard]] Status PrepareDirectory();
  [[nodiscard]] Status OpenDirectory();
  // Loads the master keys and checks that they open the data directory. Changes nothing.
  [[nodiscard]] Result<encryption::DirectoryOptions> LoadKeys();
  [[nodiscard]] Status StartEncryption(const encryption::DirectoryOptions& keys);
  [[nodiscard]] Status StartTransport();
  [[nodiscard]] Status BecomeMember();
  [[nodiscard]] Status JoinAs(const Identity& identity);
  [[nodiscard]] Result<std::vector<node::MemberInfo>> FindInitialMembers();
  [[nodiscard]] Status Agree(const std::vector<node::MemberInfo>& members);
  [[nodiscard]] Result<Identity> FindIdentity();
  [[nodiscard]] Result<Identity> TryFindIdentity(const std::vector<node::MemberInfo>& members);
  [[nodiscard]] Status OpenNode();
  void ReportOpenNode();
  [[nodiscard]] Status CheckName();
  void RunNode();
  [[nodiscard]] Status StartArchive();
  void AddArchive(admin::Page* page) const;
  [[nodiscard]] Status StartClients();
  // These two are called on the port's thread.
  void StartServices(size_t thread);
  void StartConsole(ClientPort* port);
  [[nodiscard]] Status ServeAddress(const net::Address& address, bool serves_grpc);
  [[nodiscard]] Status StartServers();
  // Starts the periodic tasks. They run on the first client thread, and so does this function.
  void StartTasks();
  void StartSampler();
  // Ends all streams and closes the connections. The result is ready when none is left.
  [[nodiscard]] std::future<void> DrainClients();
  // These two are called on the core's executor.
  void FetchReport(const node::MemberInfo& member, OnceCallback<Result<std::string>> done);
  [[nodiscard]] std::string EncodeReport() const;
  // Returns an encoded ListArchiveResponse. Blocks.
  [[nodiscard]] Result<std::string> ListArchive();

  [[nodiscard]] node::NodeOptions NodeOptions() const;
  [[nodiscard]] std::string AbsoluteDataDirectory() const;
  [[nodiscard]] std::vector<std::string> DiskDirectories() const;
  void LimitLog(node::NodeOptions* options) const;
  [[nodiscard]] kv::LevelOptions EngineOptions();
  [[nodiscard]] Status MakeRoomToStart();
  void LogDamagedValues(const std::vector<node::ValueName>& names);
  void LogRepairedValue(const node::ValueName& name);
  // Sets whether this member reports a nearly full disk when other members probe it.
  void PublishDiskLow(bool is_low);
  // Calls `done` with whether the other members whose disks have room form a quorum.
  void CheckOtherDisks(std::function<void(bool)> done);
  [[nodiscard]] net::ServerOptions ServerOptions(const net::Address& address);
  [[nodiscard]] node::MemberInfo Self() const;
  // Called on the core's executor.
  [[nodiscard]] std::string DescribeSelf() const;
  void OnMembers(std::shared_ptr<const node::Membership> members,
                 std::shared_ptr<const raft::Config> config);
  void OnAcceptFailed(const Status& why);
  void OnCut(std::string_view peer, const net::Session::Cut& cut);
  [[nodiscard]] net::tls::AcceptorOptions ClientTls();
  void NoteHeartbeats(const raft::Raft& core, const raft::Output& out);
  void LogLeader(NodeId leader, Term term) const;
  void LogSlowApply(const node::AppliedBatch& batch);
  void LogWhenReady();
  void NotifySystemd() const;
  void Fail(Status why);
  [[nodiscard]] Status StartMetrics();
  void StartScheduling();
  void CreateMetrics();
  void AddIdentity(admin::Page* page) const;
  void AddPeers(admin::Page* page) const;
  void AddSnapshots(admin::Page* page) const;
  // Called on the first client thread.
  void AddShared(admin::Page* page) const;
  void AddLimits(admin::Page* page) const;
  // Called on each client thread; the page shows the sums.
  void AddPort(size_t thread, admin::Page* page) const;

  const Config config_;
  Inbox* const inbox_;
  const net::SystemClock clock_;
  PosixFileSystem disk_;
  encryption::EncryptedFiles encrypted_{&disk_};
  Histogram wal_syncs_;
  std::atomic<uint64_t> wal_written_bytes_ = 0;
  std::atomic<bool> is_removed_ = false;
  Histogram state_syncs_;
  MeasuredFiles wal_measured_;
  MeasuredFiles files_;
  std::unique_ptr<node::MemberFiles> member_files_;  // null once the node owns them
  raft::BootId boot_;
  node::MemberRecord record_;

  std::unique_ptr<TlsContexts> tls_;
  std::unique_ptr<AuditFile> audit_;       // null without --audit-log-path
  std::unique_ptr<TraceExporter> traces_;  // null without --enable-distributed-tracing
  // These fields are in an order in which each one outlives those below it. The threads end before
  // all of them.
  std::unique_ptr<node::LevelEngineStorage> states_;
  std::unique_ptr<RoleThreads> threads_;
  std::unique_ptr<peers::PeerTransport> transport_;
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<admin::Metrics> metrics_;
  std::unique_ptr<LoadSampler> sampler_;
  std::unique_ptr<AutoCompaction> auto_compaction_;
  std::unique_ptr<node::Publisher> publisher_;
  std::unique_ptr<Quota> quota_;
  std::unique_ptr<ScrubLoop> scrub_loop_;
  std::unique_ptr<Scheduling> scheduling_;
  std::unique_ptr<backup::DirectoryStore> archive_store_;
  std::unique_ptr<NodeArchiveSource> archive_source_;
  std::unique_ptr<Archiver> archiver_;
  std::unique_ptr<ArchiveThreads> archive_threads_;
  // Guards the five members below, which all client threads use.
  mutable std::mutex failures_mutex_;
  LogThrottle accept_failures_;
  LogThrottle cut_log_throttle_;
  LogThrottle tls_failures_;
  uint64_t tls_failure_count_ = 0;
  // The number of closed connections by reason. Every reason is present from the start, so that
  // Prometheus can compute a rate from the first event on.
  std::map<std::string_view, uint64_t> cuts_;
  // For --listen-client-http-urls and --listen-metrics-urls.
  const net::MethodTable no_methods_;
  const net::HttpTable no_pages_;  // for the client URLs if --listen-client-http-urls is set
  std::deque<ClientPort> ports_;
  // These two belong to the first client thread.
  net::HttpTable metrics_pages_;
  std::vector<std::unique_ptr<net::Server>> metrics_servers_;

  // How this member describes itself to others. Belongs to the core's executor.
  struct SelfDescription {
    std::unique_ptr<node::Bootstrap> bootstrap;
    std::optional<node::MemberDescription> description;
    std::string sampled_report;  // the newest one from the LoadSampler
  };
  SelfDescription self_description_;
  admin::CoreCounts core_counts_;
  LogThrottle slow_applies_logged_;
  LogThrottle damaged_values_logged_;
  LogThrottle repaired_values_logged_;
};

}  // namespace keel::server
