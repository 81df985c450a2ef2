// The state that exists once for a member, however many client threads serve its clients.
//
// Each client thread has its own Services and parts. Only what a client could otherwise notice or
// evade by opening another connection is here. The threads own it together, and any of them may use
// every field.
#pragma once

#include <memory>

#include "server/api/audit/slow_requests.h"
#include "server/api/call/call_gate.h"
#include "server/api/limits/fair_queue.h"
#include "server/api/limits/rate_limits.h"
#include "server/api/limits/serial_tasks.h"
#include "server/api/scan/long_scans.h"
#include "server/api/services/services.h"
#include "server/auth/login_limiter.h"
#include "server/auth/password_hasher.h"
#include "server/auth/tokens.h"

namespace keel::server_api {

struct SharedState {
  SharedState(const ServiceOptions& options, const Services::Environment& environment);

  // Calls and streams that outlive the services still refer to these.
  const std::shared_ptr<FairWorkers> workers;
  const std::shared_ptr<RateLimiter> rate_limiter;
  const std::shared_ptr<SlowRequests> slow_requests;
  const std::shared_ptr<MemoryBudget> memory;
  const std::shared_ptr<SerialTasks> watch_pulls = std::make_shared<SerialTasks>();

  CallGate::Shared calls;
  LongScans::Shared scans;
  SerialTasks user_turns;  // for costly writes (proposer.h) and searches (key_search.h)

  auth::Tokens tokens;
  auth::PasswordHasher hasher;
  auth::LoginLimiter login_limiter;
  // One attempt at a time for a user and host, so that the limiter knows how the last one ended.
  SerialTasks login_attempts;
  // Hashes one password at a time for each host, so that a host that guesses passwords delays other
  // logins by at most one hash.
  SerialTasks login_hashes;
};

}  // namespace keel::server_api
