// Puts the metrics of a member's parts on the page that metrics::Metrics serves
// (docs/reference/metrics.md).
//
// It only reads the parts, each on the thread that owns it. They must all have started before the
// first client asks for the page. Destroy it after all threads have ended.
#pragma once

#include <cstddef>

#include "base/clock.h"
#include "server/api/audit/audit_file.h"
#include "server/api/audit/trace_exporter.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"
#include "server/process/archive_runner.h"
#include "server/process/client_ports.h"
#include "server/process/peer_port.h"
#include "server/process/start/data_directory.h"
#include "server/process/start/start_monitor.h"
#include "server/process/storage_maintenance.h"
#include "server/process/threads/role_threads.h"
#include "server/process/tls_contexts.h"

namespace keel::server {

class MetricsPage {
 public:
  struct Sources {
    const Clock* clock = nullptr;
    RoleThreads* threads = nullptr;
    node::Node* node = nullptr;
    const metrics::CoreCounts* core_counts = nullptr;
    const DataDirectory* directory = nullptr;
    const PeerPort* peers = nullptr;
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

  [[nodiscard]] metrics::Metrics* metrics() { return &metrics_; }

 private:
  [[nodiscard]] metrics::Metrics::Environment MetricsEnvironment() const;
  // Called on the core's executor.
  void AddIdentity(metrics::Page* page) const;
  void AddPeers(metrics::Page* page) const;
  void AddSuccessors(metrics::Page* page) const;
  void AddSnapshots(metrics::Page* page) const;
  // Called on the first client thread.
  void AddShared(metrics::Page* page) const;
  void AddLimits(metrics::Page* page) const;
  // Called on each client thread; the page shows the sums.
  void AddPort(size_t thread, metrics::Page* page) const;

  const Config& config_;
  const Sources sources_;
  metrics::Metrics metrics_;
};

}  // namespace keel::server
