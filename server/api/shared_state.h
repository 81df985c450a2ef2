// The state that exists once for a member, however many client threads serve its clients.
//
// Each client thread has its own Services and Core. Only what a client could otherwise notice or
// evade by opening another connection is here. The Cores own it together; any thread may use every
// part.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <mutex>

#include "server/api/admission.h"
#include "server/api/rate_limits.h"
#include "server/api/serial_tasks.h"
#include "server/api/services.h"
#include "server/api/slow_requests.h"
#include "server/api/watcher_memory.h"
#include "server/auth/login_limiter.h"
#include "server/auth/password_hasher.h"
#include "server/auth/tokens.h"

namespace keel::api {

class SchemaIndex;

struct SharedState {
  SharedState(const ServiceOptions& options, const Services::Environment& environment);

  // A client thread increments this before it sends replies, which invalidates all cached views.
  // Every request reads it, so it has its own cache line.
  alignas(64) std::atomic<uint64_t> answer_rounds = 0;
  alignas(64) std::atomic<size_t> client_threads = 0;
  // The size of the requests that wait, before their admission, for this member to catch up.
  std::atomic<size_t> early_request_bytes = 0;
  AdmissionQueue::Group admission[std::size(kLaneNames)];

  // The commands that have no outcome yet. They are counted only if scans give way to them.
  alignas(64) std::atomic<size_t> open_writes = 0;

  alignas(64) auth::Tokens tokens;
  RateLimiter rate_limiter;
  SlowRequests slow_requests;
  WatcherMemory watcher_memory;

  auth::PasswordHasher hasher;
  auth::LoginLimiter login_limiter;
  // One attempt at a time for a user and host, so that the limiter knows how the last one ended.
  SerialTasks login_attempts;
  // Hashes one password at a time for each host, so that a host that guesses passwords delays other
  // logins by at most one hash.
  SerialTasks login_hashes;
  // Writes to trees take turns, because each makes the schema checks of the others out of date.
  SerialTasks tree_writes;
  SerialTasks user_turns;  // see user_turns.h
  // The index that was loaded last. The client threads share it, so that a schema is compiled once.
  std::mutex schemas_mutex;
  std::shared_ptr<const SchemaIndex> schemas;  // guarded by schemas_mutex

  struct Scans {
    std::atomic<uint64_t> last_id = 0;
    std::atomic<size_t> held_bytes = 0;       // of all long scans and their outboxes
    std::atomic<uint64_t> privileged_id = 0;  // the scan that may grow although memory is short
    std::atomic<size_t> parked_bytes = 0;     // of the requests of clients that do not read
  };
  Scans scans;
};

}  // namespace keel::api
