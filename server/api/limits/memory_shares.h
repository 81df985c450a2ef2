// Divides a member's memory limit. Every size that follows from the limit is in this file.
//
// The sizes are upper bounds, and nothing takes its share before it needs it. They add up to more
// than the limit; the MemoryMonitor holds the total. Members may have different limits, so none of
// these sizes may decide how an entry is applied. A plain value; any thread may use it.
#pragma once

#include <algorithm>
#include <cstdint>

namespace keel::server_api {

struct MemoryShares {
  static constexpr uint64_t kMebibyte = uint64_t{1} << 20;
  static constexpr uint64_t kLimitBytesMin = 256 * kMebibyte;

  uint64_t limit_bytes = 4'096 * kMebibyte;
  // The rest is the reserve for heartbeats, renewals, probes and apply, which never ask for memory.
  uint64_t target_bytes = limit_bytes - std::min(limit_bytes / 2, limit_bytes / 4 + 32 * kMebibyte);
  // A rehearsal of a restore is abandoned above this, at which the caches have given way.
  uint64_t rehearsal_ends_bytes = target_bytes + (limit_bytes - target_bytes) / 8;
  // The reply of a write exists twice in that reserve. This lowers the default of
  // max-txn-read-bytes; the log entry carries it to the other members.
  uint64_t write_budget_bytes = limit_bytes / 8;

  // ---- clients ----
  // On a large machine, the kernel's page cache makes better use of the rest.
  uint64_t clients_bytes_max = std::min(limit_bytes / 8 * 3, 1'024 * kMebibyte + limit_bytes / 16);
  uint64_t clients_bytes_min = clients_bytes_max / 4;
  uint64_t idle_connections_bytes = limit_bytes / 4;
  uint64_t announced_requests_bytes =
      std::min(limit_bytes / 4, 128 * kMebibyte);                           // of one connection
  uint64_t connection_bytes = std::min(limit_bytes / 16, 128 * kMebibyte);  // its unread replies
  uint64_t stream_queues_bytes = connection_bytes / 4;                      // and stream messages
  uint64_t metrics_port_bytes = connection_bytes / 2;
  uint64_t finished_replies_bytes = connection_bytes / 2;  // on their way to the client threads
  // One reply that must be complete in memory, and the events of one revision for one watcher.
  uint64_t reply_bytes = std::min(limit_bytes / 16, 256 * kMebibyte);
  uint64_t revision_bytes = clients_bytes_max / 6;

  // ---- caches ----
  // The value cache and the Bloom filters each add a quarter of this.
  uint64_t key_cache_bytes = limit_bytes / 8;
  uint64_t watch_history_bytes = std::min(limit_bytes / 32, 64 * kMebibyte);
  uint64_t recent_events_bytes = watch_history_bytes / 4;

  // ---- the store and the log ----
  uint64_t block_cache_bytes = limit_bytes / 128;
  uint64_t write_buffer_bytes_max = limit_bytes / 32;  // LevelDB has up to two
  uint64_t open_sstables_bytes = limit_bytes / 8;
  // For the proposed, the uncommitted and the unapplied entries. Each must hold the largest entry.
  uint64_t entries_bytes = std::clamp(limit_bytes / 32, 17 * kMebibyte, 64 * kMebibyte);
  uint64_t log_cache_bytes = entries_bytes / 2;
};

}  // namespace keel::server_api
