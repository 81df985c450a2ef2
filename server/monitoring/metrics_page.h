// Puts the metrics of a member's parts on the page that admin::Metrics serves
// (docs/reference/metrics.md).
//
// It only reads the parts, each on the thread that owns it. They must all have started before the
// first client asks for the page. Destroy it after all threads have ended.
#pragma once

#include <cstddef>

#include "base/clock.h"
#include "server/admin/metrics.h"
#include "server/api/audit/audit_file.h"
#include "server/backup/archive_runner.h"
#include "server/config/config.h"
#include "server/disk/data_directory.h"
#include "server/node/node.h"
#include "server/peer/peer_transport.h"
#include "server/ports/client_ports.h"
#include "server/ports/tls_contexts.h"
#include "server/space/storage_maintenance.h"
#include "server/start/start_monitor.h"
#include "server/telemetry/trace_exporter.h"
#include "server/threads/role_threads.h"

namespace keel::server {

class MetricsPage {
 public:
  struct Sources {
    const Clock* clock = nullptr;
    RoleThreads* threads = nullptr;
    node::Node* node = nullptr;
    const admin::CoreCounts* core_counts = nullptr;
    const DataDirectory* directory = nullptr;
    const peers::PeerTransport* transport = nullptr;
    const ClientPorts* clients = nullptr;
    const ArchiveRunner* archive = nullptr;
    const StorageMaintenance* maintenance = nullptr;
    const TlsContexts* tls = nullptr;
    StartMonitor* start_monitor = nullptr;
    const AuditFile* audit = nullptr;       // may be null
    const TraceExporter* traces = nullptr;  // may be null
  };
  MetricsPage(const Config& config, const Sources& sources);
  MetricsPage(const MetricsPage&) = delete;
  MetricsPage& operator=(const MetricsPage&) = delete;

  [[nodiscard]] admin::Metrics* metrics() { return &metrics_; }

 private:
  [[nodiscard]] admin::Metrics::Environment MetricsEnvironment() const;
  // Called on the core's executor.
  void AddIdentity(admin::Page* page) const;
  void AddPeers(admin::Page* page) const;
  void AddSnapshots(admin::Page* page) const;
  // Called on the first client thread.
  void AddShared(admin::Page* page) const;
  void AddLimits(admin::Page* page) const;
  // Called on each client thread; the page shows the sums.
  void AddPort(size_t thread, admin::Page* page) const;

  const Config& config_;
  const Sources sources_;
  admin::Metrics metrics_;
};

}  // namespace keel::server
