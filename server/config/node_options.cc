#include "server/config/node_options.h"

#include <algorithm>
#include <random>

#include "server/log/log.h"
#include "server/storage/disk_space.h"

namespace keel::server {

namespace {

// How much larger a log entry can be than the request in it.
constexpr uint64_t kEntryOverheadBytesMax = uint64_t{64} << 10;

// On a small disk the log must be small too, or it would take the space of the data.
void LimitLog(FileSystem* disk, node::NodeOptions* options) {
  Result<DiskSpace> space = disk->Space(options->directory + "/wal");
  if (!space.ok()) space = disk->Space(options->directory);
  if (!space.ok()) return;
  const DiskShares shares = ShareDisk(space->total_bytes);
  options->segment_bytes = shares.segment_bytes;
  options->log_kept_bytes_min = std::min(options->log_kept_bytes_min, shares.segment_bytes);
  options->log_kept_bytes_max = std::min(options->log_kept_bytes_max, shares.log_kept_bytes_max);
}

void LimitMemory(const server_api::MemoryShares& shares, node::NodeOptions* options) {
  options->proposals_bytes_max = shares.entries_bytes;
  options->raft.uncommitted_bytes_max = shares.entries_bytes;
  options->raft.unapplied_bytes_max = shares.entries_bytes;
  options->raft.cache_bytes_max = shares.log_cache_bytes;
  options->key_cache_bytes_max = shares.key_cache_bytes;
  options->watches = {.ring_bytes_max = shares.recent_events_bytes,
                      .history_bytes_max = shares.watch_history_bytes,
                      .revision_bytes_max = shares.revision_bytes};
}

}  // namespace

node::NodeOptions NodeOptionsOf(const Config& config, FileSystem* disk, const Clock* clock) {
  node::NodeOptions options;
  options.directory = config.data_dir;
  options.program_version = config.program_version;
  options.raft.heartbeat_ms = config.heartbeat_ms;
  options.raft.election_timeout_ms = config.election_ms;
  options.raft.suspicion_ms_min = config.election_ms_min;
  options.raft.campaigns_at_start = true;
  // This limit is the same on all members, whatever their --max-request-bytes, because any of them
  // may become the leader.
  options.raft.entry_bytes_max = kRequestBytesMax + kEntryOverheadBytesMax;
  options.seed = clock->WallUs();
  LimitMemory(config.limits.memory, &options);
  std::random_device device;
  for (uint64_t& half : options.key_cache_secret) half = uint64_t{device()} << 32 | device();
  options.reconfig = {.strict = config.strict_reconfig, .learners_max = config.learners_max};
  options.force_new_cluster = config.repairs.force_new_cluster;
  options.void_entry = config.repairs.void_entry;
  options.slow_apply_ms = config.slow_apply_ms;
  options.log_kept_bytes_max = config.log_kept_bytes;
  options.expects_archive = !config.archive.empty();
  LimitLog(disk, &options);
  options.log_kept_bytes_min = std::min(options.log_kept_bytes_min, options.log_kept_bytes_max);
  options.archive_hold_bytes_max = std::max<uint64_t>(options.log_kept_bytes_max, 1);
  return options;
}

kv::LevelOptions EngineOptionsOf(const Config& config, FileSystem* files, const Clock* clock) {
  kv::LevelOptions options = EngineLimitsOf(config.limits);
  options.files = files;
  options.clock = clock;
  options.on_torn = [](const kv::TornTail& torn) {
    KEEL_LOG(kWarning, "store_truncated")
        .Word("path", torn.path)
        .Number("offset", torn.offset)
        .Number("bytes", torn.cut_bytes)
        .Text("reason",
              torn.error_text + ": this is normal after a power failure; otherwise check the disk");
  };
  if (const Result<DiskSpace> space = files->Space(config.data_dir); space.ok()) {
    const DiskShares shares = ShareDisk(space->total_bytes);
    options.write_buffer_bytes =
        std::min<size_t>(options.write_buffer_bytes, shares.write_buffer_bytes);
    options.sync_every_bytes =
        std::min<size_t>(options.sync_every_bytes, shares.write_buffer_bytes / 4);
    options.sstable_bytes = shares.sstable_bytes;
    options.value_file_bytes = shares.segment_bytes;
    options.defragment_bytes = 4 * shares.write_buffer_bytes;
  }
  return options;
}

}  // namespace keel::server
