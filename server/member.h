// One running keeld. Member owns the parts of the process, and knows only in which order they start
// and stop.
//
// Start() opens the parts in an order in which the member never promises something that it cannot
// keep yet: first the data directory, then the cluster's agreement on the members' ids, then the
// log and the state, and the client port last. Stop() goes the other way: it sends clients to other
// members, transfers the leadership and makes everything durable. Member belongs to the main
// thread.
#pragma once

#include <memory>

#include "base/status.h"
#include "net/io/system_clock.h"
#include "server/api/audit/audit_file.h"
#include "server/api/audit/trace_exporter.h"
#include "server/backup/rehearsal/archive_probe.h"
#include "server/config/config.h"
#include "server/config/flag_reconciler.h"
#include "server/node/member_registration.h"
#include "server/node/node.h"
#include "server/node/storage/level_engine_storage.h"
#include "server/process/archive_runner.h"
#include "server/process/backup_keys.h"
#include "server/process/client_ports.h"
#include "server/process/console_reports.h"
#include "server/process/metrics_page.h"
#include "server/process/node_log.h"
#include "server/process/peer_port.h"
#include "server/process/readiness.h"
#include "server/process/start/data_directory.h"
#include "server/process/start/start_monitor.h"
#include "server/process/storage_maintenance.h"
#include "server/process/threads/inbox.h"
#include "server/process/threads/role_threads.h"
#include "server/process/threads/scheduling.h"
#include "server/process/tls_contexts.h"

namespace keel::server {

class Member {
 public:
  // Failures after Start() and signals arrive through the inbox.
  Member(Config config, Inbox* inbox, StartMonitor* start_monitor);
  ~Member();
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  // Returns CANCELLED if a signal arrived first.
  [[nodiscard]] Status Start();
  // Returns whether the member has failed, and a service manager must not start it again.
  [[nodiscard]] bool needs_operator() const { return needs_operator_; }
  // Returns, after Stop(), whether the cluster has removed this member.
  [[nodiscard]] bool is_removed() const { return is_removed_; }
  // Stops everything that Start() has started. Returns an error if something could not be made
  // durable.
  [[nodiscard]] Status Stop();

 private:
  // The steps of Start(), in their order.
  [[nodiscard]] Status OpenPeerPort();
  [[nodiscard]] Status OpenDirectory();
  [[nodiscard]] Status OpenNode();
  void RunNode();
  [[nodiscard]] Status StartArchive();
  [[nodiscard]] Status CreateClientPorts();
  void StartServices();
  void StartTasks();
  [[nodiscard]] Status ServeClients();

  // The steps of Stop().
  [[nodiscard]] Status StopNode();
  void StopThreads();
  void ReleaseParts();

  // Each field outlives those below it, and the threads end before any of them is destroyed. A
  // pointer is null until the start has reached it.
  const Config config_;
  Inbox* const inbox_;
  StartMonitor* const start_monitor_;
  const net::SystemClock clock_;
  bool needs_operator_ = false;
  bool is_removed_ = false;
  Readiness readiness_;
  DataDirectory directory_{config_, &clock_};
  BackupKeys backup_keys_;  // it stays empty without --ca-dir
  std::unique_ptr<TlsContexts> tls_;
  std::unique_ptr<AuditFile> audit_;       // null without --audit-log-path
  std::unique_ptr<TraceExporter> traces_;  // null without --enable-distributed-tracing
  std::unique_ptr<node::LevelEngineStorage> states_;
  std::unique_ptr<RoleThreads> threads_;
  std::unique_ptr<PeerPort> peers_;
  NodeLog node_log_{config_, &clock_};
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<MetricsPage> metrics_;
  std::unique_ptr<ConsoleReports> reports_;
  std::unique_ptr<node::MemberRegistration> registration_;
  std::unique_ptr<StorageMaintenance> maintenance_;
  std::unique_ptr<FlagReconciler> flags_;
  ArchiveProbe archive_probe_;
  std::unique_ptr<Scheduling> scheduling_;  // null if the policy is left alone
  ArchiveRunner archive_{config_, directory_.disk(), &clock_, &backup_keys_};
  std::unique_ptr<ClientPorts> clients_;
};

}  // namespace keel::server
