// Connects the MemoryMonitor with the process and the parts of a member, and shows all accounts as
// metrics (docs/reference/limits.md).
#pragma once

#include "base/executor.h"
#include "server/api/limits/memory_monitor.h"
#include "server/api/services/services.h"
#include "server/metrics/page.h"
#include "server/node/node.h"

namespace keel::server {

// The node and the services must outlive the executor's thread.
[[nodiscard]] server_api::MemoryMonitor::Options MemoryMonitorOptionsOf(
    node::Node* node, const server_api::Services* services, Executor* executor);

// Called on the core's executor.
void AddMemoryAccounts(const server_api::MemoryMonitor& monitor, const node::Node& node,
                       metrics::Page* page);

}  // namespace keel::server
