// Options of a node: timeouts and limits, which are constant while it runs. Each limit of a queue
// is here, with what happens when it is reached.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "kv/session/session_table.h"
#include "kv/store/store.h"
#include "kv/watch/watch_hub.h"
#include "raft/options.h"
#include "raft/types.h"
#include "server/node/members/cluster_version.h"
#include "server/node/members/reconfig_rules.h"

namespace keel::node {

struct NodeOptions {
  std::string directory;  // the member's data directory
  ProgramVersion program_version;
  // RecoverMember() fills in the id, boot and seed.
  raft::Options raft;
  uint64_t seed = 0;  // combined with the member's id and boot into the seed of the core

  // ---- proposals (server/node/proposals/pending_proposals.h) ----
  // Limits on the proposals that this node holds or has submitted. Beyond them a proposal is
  // Dropped with kOverloaded. For essential ones (deletes, compactions, revocations of leases,
  // membership changes) the limits are half as high again.
  size_t proposals_bytes_max = size_t{64} << 20;
  size_t proposals_max = 100'000;
  // How long this node holds a proposal while there is no leader. Then it is Dropped with
  // kNoLeader.
  uint64_t leader_timeout_ms = 5'000;
  // How long this node waits for a submitted proposal after its leader was lost. Then it is
  // Unknown. A follower that only suspects the leader waits an election timeout longer.
  uint64_t settle_ms = 1'000;
  // How long a submitted proposal may take in any case. Then it is Unknown.
  uint64_t proposal_timeout_ms = 10'000;
  // Largest size of one Forward message, unless a single command is larger.
  size_t forward_bytes_max = size_t{1} << 20;

  // ---- members ----
  ReconfigRules reconfig;
  // Turn this member into the only voter of a new cluster, with all its data. Of several starts in
  // a row with this option, only the first one does that.
  bool force_new_cluster = false;

  // ---- the log ----
  uint64_t segment_bytes = uint64_t{64} << 20;
  // The log is sealed after a pause in the writes of one to two times this length.
  uint64_t seal_after_us = 10'000;
  uint64_t full_disk_retry_us = 200'000;
  uint64_t retention_every_ms = 1'000;
  // How much of the log to keep after the part that is durable in the state, for members that are
  // behind. For a member that makes no progress, up to log_kept_bytes_max is kept; after that it
  // gets a snapshot. See server/node/storage/log_retention.h.
  uint64_t log_kept_bytes_min = uint64_t{64} << 20;
  uint64_t log_kept_bytes_max = uint64_t{8} << 30;
  // A member that is far behind counts as catching up for this long after its last progress.
  uint64_t catch_up_patience_ms = 30'000;
  // How much of the log to keep for the archive when the archive is behind. Beyond this, the log is
  // deleted and the archive gets a gap. 0: there is no archive.
  uint64_t archive_hold_bytes_max = 0;
  // Whether to keep that log while the settings of the cluster say nothing about an archive.
  bool expects_archive = true;

  // ---- the state ----
  std::optional<raft::Position> void_entry = {};  // see server/node/apply/voided_entries.h
  // Clients get their replies after each batch, and a small one stays in the processor's cache.
  size_t apply_batch_bytes_max = size_t{256} << 10;
  uint64_t slow_apply_ms = 100;  // batches that take this long are counted as slow; 0: none
  kv::WatchHub::Options watches;
  // See kv/index/key_cache.h. This size is enough for eleven million keys.
  size_t key_cache_bytes_max = size_t{512} << 20;
  std::array<uint64_t, 2> key_cache_secret = {};
  kv::StoreSizes store_sizes;
  kv::SessionLimits sessions;
  uint64_t lease_tick_ms = 500;

  // ---- snapshots ----
  size_t snapshot_chunk_bytes = size_t{256} << 10;
  size_t snapshot_chunks_in_flight_max = 4;
  uint64_t snapshot_bytes_per_s = uint64_t{64} << 20;
  // If the receiver is silent for this long, the sender asks for its progress.
  uint64_t snapshot_resume_ms = 1'000;
  // If a snapshot makes no progress for this long, the sender gives up.
  uint64_t snapshot_give_up_ms = 3'600'000;

  // How long a stop may wait for another member to take over and for running requests.
  uint64_t stop_timeout_ms = 3'000;
};

}  // namespace keel::node
