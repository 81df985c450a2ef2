// The periodic tasks that look after a member's stored data: the automatic compaction, the quota
// and the scrubber.
//
// They belong to the first client thread, and must be destroyed after all the executors that they
// use have ended.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"
#include "server/node/node.h"
#include "server/storage/auto_compaction.h"
#include "server/storage/quota.h"
#include "server/storage/scrub_loop.h"

namespace keel::server {

class StorageMaintenance {
 public:
  struct Environment {
    node::Node* node = nullptr;
    const Clock* clock = nullptr;
    Executor* client = nullptr;
    Executor* bulk = nullptr;
    Executor* pool = nullptr;  // for short work that may block
    FileSystem* disk = nullptr;
    std::vector<std::string> disk_directories;
  };
  StorageMaintenance(const Config& config, Environment environment)
      : config_(config), environment_(std::move(environment)) {}
  StorageMaintenance(const StorageMaintenance&) = delete;
  StorageMaintenance& operator=(const StorageMaintenance&) = delete;

  void Start();

  // These two require Start().
  void AddTo(metrics::Page* page) const;
  [[nodiscard]] uint64_t forced_compactions() const { return quota_->compactions(); }

 private:
  const Config& config_;
  const Environment environment_;
  std::unique_ptr<AutoCompaction> auto_compaction_;
  std::unique_ptr<Quota> quota_;
  std::unique_ptr<ScrubLoop> scrub_loop_;
};

}  // namespace keel::server
