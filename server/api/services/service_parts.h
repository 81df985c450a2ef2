// The parts with which the handlers of one client thread serve their calls. Only handlers see this
// whole; each part gets just the other parts that it needs.
//
// The Services make it. Callbacks of handlers share it, because they may end after the Services. On
// other threads they may use only `context` and `shared`.
#pragma once

#include <memory>

#include "base/executor.h"
#include "server/api/call/authoriser.h"
#include "server/api/call/call_gate.h"
#include "server/api/call/context.h"
#include "server/api/call/read_queue.h"
#include "server/api/call/stream_registry.h"
#include "server/api/call/write_queue.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/proposer.h"
#include "server/api/services/services.h"
#include "server/api/services/shared_state.h"
#include "server/api/watch/watch_dispatcher.h"

namespace keel::server_api {

struct ServiceParts {
  ServiceParts(const ServiceOptions& options, const Services::Environment& environment,
               std::shared_ptr<SharedState> shared_state);
  // Drops all calls that wait, and all later tasks for the client thread. The callbacks of those
  // calls keep this object alive until then.
  void Close();

  const std::shared_ptr<SharedState> shared;
  const ContextPtr context;
  Executor* const renewals;  // checks the permissions for renewals of leases
  const Authoriser authoriser;
  const std::shared_ptr<StreamRegistry> streams;
  ReadQueue reads;
  WriteQueue writes;
  CallGate calls;
  Proposer proposer;
  // These two hold parts of the node's state, so they are null after Close.
  std::unique_ptr<ScanQueue> scans;
  std::shared_ptr<WatchDispatcher> watches;
  // A member may hear of its removal from a peer, without ever applying that change.
  bool is_removed = false;
};

using PartsPtr = std::shared_ptr<ServiceParts>;

}  // namespace keel::server_api
