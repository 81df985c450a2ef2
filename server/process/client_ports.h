// Everything that a member offers to clients: a ClientPort for each client thread, and the servers
// on the client addresses and on those of --listen-metrics-urls.
//
// The main thread calls the methods in the order in which they are declared. Each does its work on
// the client threads and waits for them. A stop may follow any step of the start.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "net/tls/context_source.h"
#include "net/transport/server.h"
#include "server/api/audit/audit_file.h"
#include "server/api/audit/trace_exporter.h"
#include "server/api/limits/memory_monitor.h"
#include "server/api/services/console_service.h"
#include "server/backup/rehearsal/archive_probe.h"
#include "server/config/config.h"
#include "server/metrics/connection_failures.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"
#include "server/process/backup_keys.h"
#include "server/process/client_port.h"
#include "server/process/threads/role_threads.h"

namespace keel::server {

// Returns the limits and timeouts of the server on one client address.
[[nodiscard]] net::ServerOptions ClientServerOptionsOf(
    const Config& config, const std::shared_ptr<server_api::MemoryBudget>& budget);

class ClientPorts {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    RoleThreads* threads = nullptr;
    node::Node* node = nullptr;
    ArchiveProbe* archive_probe = nullptr;
    BackupKeys* backup_keys = nullptr;
    std::function<bool()> is_ready;
    net::tls::ContextSource* tls = nullptr;  // null without a certificate
    AuditFile* audit = nullptr;              // null without --audit-log-path
    TraceExporter* traces = nullptr;         // null without --enable-distributed-tracing
  };
  ClientPorts(const Config& config, const Environment& environment);
  ClientPorts(const ClientPorts&) = delete;
  ClientPorts& operator=(const ClientPorts&) = delete;

  // Fills the tables of methods and pages. Nothing listens yet.
  void StartServices(const server_api::ConsoleSources& sources, metrics::Metrics* metrics);
  [[nodiscard]] Status ListenForClients();
  [[nodiscard]] Status ListenForMetrics(metrics::Metrics* metrics);

  // Ends all streams and closes the connections. The result is ready when none is left.
  [[nodiscard]] std::future<void> Drain(bool is_member_removed);
  // Destroys the servers and ends the loops of the client threads.
  void Close();
  // Call it after all threads have ended, and before the node is destroyed.
  void ReleaseServices();

  // Any thread may call these. Each port belongs to its thread.
  [[nodiscard]] const std::deque<ClientPort>& ports() const { return ports_; }
  [[nodiscard]] net::EventLoop* first_loop() const { return ports_.front().loop; }
  [[nodiscard]] const ConnectionFailures& failures() const { return failures_; }
  [[nodiscard]] const server_api::MemoryMonitor& memory() const { return *memory_; }
  [[nodiscard]] uint64_t CountSucceededCalls() const;

 private:
  [[nodiscard]] size_t MessageBytesMax() const;
  // These three are called on the port's thread.
  void AddServices(size_t thread);
  void AddConsole(const server_api::ConsoleSources& sources, ClientPort* port) const;
  void AddGateway(ClientPort* port) const;
  [[nodiscard]] Status ServeAddress(const net::Address& address, bool serves_grpc);
  [[nodiscard]] net::ServerOptions ServerOptions(const net::Address& address);

  const Config& config_;
  const Environment environment_;
  ConnectionFailures failures_;
  // For --listen-client-http-urls and --listen-metrics-urls.
  const net::MethodTable no_methods_;
  std::deque<ClientPort> ports_;
  std::unique_ptr<server_api::MemoryMonitor> memory_;
  // These two belong to the first client thread.
  net::HttpTable metrics_pages_;
  std::vector<std::unique_ptr<net::Server>> metrics_servers_;
};

}  // namespace keel::server
