#include "server/process/storage_maintenance.h"

#include <functional>
#include <limits>

#include "server/storage/disk_space.h"

namespace keel::server {

void StorageMaintenance::Start() {
  auto_compaction_ = std::make_unique<AutoCompaction>(
      HistoryRetention{.mode = config_.compaction_mode,
                       .age_ms = config_.compaction_retention_ms,
                       .revisions = config_.compaction_retention_revisions},
      AutoCompaction::Environment{
          .node = environment_.node, .clock = environment_.clock, .executor = environment_.pool});
  auto_compaction_->Start();
  quota_ = std::make_unique<Quota>(Quota::Options{.node = environment_.node,
                                                  .executor = environment_.client,
                                                  .bulk = environment_.bulk,
                                                  .pool = environment_.pool,
                                                  .bytes = config_.quota_bytes,
                                                  .files = environment_.disk,
                                                  .directories = environment_.disk_directories});
  quota_->Start();
  node::Node* const node = environment_.node;
  scrub_loop_ = std::make_unique<ScrubLoop>(
      ScrubLoop::Options{.executor = environment_.bulk,
                         .clock = environment_.clock,
                         .bytes_per_s = config_.scrub_bytes_per_s,
                         .view = [node] { return node->view(); },
                         .find_log_extent = std::bind_front(&node::Node::FindLogExtent, node),
                         .drop_damaged_log = std::bind_front(&node::Node::DropDamagedLog, node)});
  scrub_loop_->Start();
}

void StorageMaintenance::AddTo(metrics::Page* page) const {
  scrub_loop_->AddTo(page);
  const uint64_t quota_bytes = quota_->BytesIn(*environment_.node->view());
  // Without a quota the metric is infinite, so that etcd's alerts, which divide the size by the
  // quota, never fire.
  page->Add(
      {"etcd_server_quota_backend_bytes",
       "Limit on the size of the state on disk in bytes; +Inf without a quota."},
      quota_bytes > 0 ? static_cast<double>(quota_bytes) : std::numeric_limits<double>::infinity());
  page->Add({"keel_disk_full", "1 while this member takes no entries for lack of disk space."},
            environment_.node->status().is_disk_full ? 1 : 0);
  const Result<DiskRoom> disk = FindScarcestDisk(environment_.disk, environment_.disk_directories,
                                                 environment_.node->view()->engine());
  if (disk.ok()) {
    page->Add({"keel_disk_available_bytes", "Free space on the disk of the data directory."},
              static_cast<double>(disk->available_bytes));
    page->Add({"keel_disk_available_bytes_min", "With less free space, the disk is nearly full."},
              static_cast<double>(disk->free_bytes_min));
  }
}

}  // namespace keel::server
