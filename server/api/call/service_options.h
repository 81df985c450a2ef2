// The options of the client API, and its counters. Plain values; the options never change.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/histogram.h"
#include "base/once_callback.h"
#include "base/result.h"
#include "kv/command/command.h"
#include "net/tls/context_source.h"
#include "server/api/audit/audit.h"
#include "server/api/limits/admission.h"
#include "server/api/limits/memory_shares.h"
#include "server/api/limits/rate_limits.h"
#include "server/auth/jwt.h"
#include "server/backup/keys.h"

namespace keel::server_api {

class Tracer;

struct ServiceOptions {
  // A setting of the cluster replaces each of these four: see ApiContext::limits().
  size_t max_request_bytes = size_t{3} << 19;  // 1.5 MiB, the default of --max-request-bytes
  size_t max_key_bytes = 4'096;                // the default of --max-key-bytes
  size_t max_txn_ops = 128;                    // the default of --max-txn-ops
  // The full budget of a command (kv::Command), and the largest reply of a read-only transaction.
  uint64_t max_txn_read_bytes = uint64_t{64} << 20;
  uint64_t watch_progress_interval_ms = 600'000;  // 0: this default; values below 100 become 100
  uint64_t election_timeout_ms = 1'000;           // the shortest lease is 1.5 times as long
  uint64_t quota_bytes = 0;                       // --quota-backend-bytes, which Status reports
  MemoryShares memory;
  // Unary calls that take this long are logged and counted; 0: none.
  uint64_t slow_request_ms = 300;
  // Signs and checks tokens with keys from files; null: simple tokens.
  std::shared_ptr<const auth::Jwt> jwt;
  uint64_t token_ttl_ms = 300'000;  // as --auth-token-ttl
  // The cost with which bcrypt hashes new passwords. If it is 0, yescrypt hashes them instead.
  unsigned long bcrypt_cost = 0;
  std::map<kv::Setting, std::string> setting_flags;  // see server::Config
  bool has_archive_key = false;
  // See server::ArchiveProbe::Run.
  std::function<void(const std::string& address, bool encrypts,
                     OnceCallback<Result<std::vector<std::string>>>)>
      try_archive;
  AdmissionOptions admission;
  std::vector<RateLimit> rate_limits;
  // `audit` gets a line for each request that matches one of the rules. It must not block.
  std::vector<AuditRule> audit_rules;
  std::function<void(const std::string& line)> audit;
  // Must outlive the services; null: no request is traced.
  Tracer* tracer = nullptr;
  // Seed for the ids that the server generates; 0: the operating system provides one.
  uint64_t id_seed = 0;
  std::string cluster_token;  // only root may see it
  // With --ca-dir, this context has the cluster's CA and the member's key. Otherwise it is null.
  net::tls::ContextSource* own_ca = nullptr;
  std::string key_hash = {};
  std::string vouchers = {};
  struct BackupKeys {  // see server::BackupKeys
    std::function<void(backup::Key, OnceCallback<Status>)> add;
    std::function<bool()> lacks_current;
  } backup_keys;
};

// Counts of the work that does not go through the log, for metrics. The client thread updates them,
// except those marked "any thread".
struct ServiceCounts {
  std::atomic<uint64_t> ranges = 0;  // ranges read, also by read-only transactions; any thread
  std::atomic<uint64_t> txns = 0;    // read-only transactions with more than one range; any thread
  uint64_t watch_streams = 0;        // open watch streams
  uint64_t events = 0;               // events sent to watchers
  Histogram hashes;                  // duration of each Hash; any thread
  Histogram revision_hashes;
  Histogram snapshots;  // duration of the snapshots that clients have read completely
  std::atomic<uint64_t> snapshot_served_ms = 0;  // when the last of them ended; any thread

  // Any thread. Counts the ranges that one request has read.
  void AddRead(uint64_t read_ranges) {
    ranges.fetch_add(read_ranges, std::memory_order_relaxed);
    // etcd's metric counts a read as a transaction only if it has several ranges, and so does ours.
    if (read_ranges > 1) txns.fetch_add(1, std::memory_order_relaxed);
  }
};

}  // namespace keel::server_api
