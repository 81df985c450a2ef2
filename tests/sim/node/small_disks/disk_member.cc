#include "tests/sim/node/small_disks/disk_member.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "server/config/node_options.h"
#include "server/storage/disk_space.h"

namespace keel::nodesim {

namespace {

using node_test::SimExecutor;

constexpr char kDataDirectory[] = "/data";
// The segment that is being written, two that the log keeps, and two spares.
constexpr uint64_t kLogSegments = 5;

std::vector<std::string> DiskDirectories() { return {kDataDirectory, "/data/wal"}; }

std::string InMiB(uint64_t size_bytes) { return std::to_string((size_bytes + kMiB / 2) / kMiB); }

uint64_t MeasureTree(FileSystem* files, const std::string& path) {
  const Result<std::vector<std::string>> names = files->List(path);
  if (!names.ok()) return files->SizeBytes(path).value_or(0);
  uint64_t size_bytes = 0;
  for (const std::string& name : *names) size_bytes += MeasureTree(files, path + "/" + name);
  return size_bytes;
}

}  // namespace

DiskMember::DiskMember(Options options) : options_(std::move(options)) {
  files().SetCapacity(options_.disk_bytes);
  SetOtherBytes(0);
  process().SetTune(std::bind_front(&DiskMember::Tune, this));
}

uint64_t DiskMember::FittingBytes(const Disk& disk) {
  const server::DiskShares shares = server::ShareDisk(disk.total_bytes);
  const uint64_t taken_bytes = disk.other_bytes + shares.start_reserve_bytes +
                               shares.free_bytes_min + kLogSegments * shares.segment_bytes;
  return (disk.total_bytes - std::min(disk.total_bytes, taken_bytes)) / 2;
}

void DiskMember::Tune(node::NodeOptions* node, kv::LevelOptions* level) {
  KEEL_CHECK(server::UseStartReserve(&files(), kDataDirectory).ok());
  server::Config config;
  config.data_dir = kDataDirectory;
  config.heartbeat_ms = 100;
  config.election_ms = 1'000;
  config.election_ms_min = 250;
  config.learners_max = 1;
  config.log_kept_bytes = node::NodeOptions().log_kept_bytes_max;
  config.limits = server::ShareMachine({.memory_bytes = 512 * kMiB});
  *node = server::NodeOptionsOf(config, &files(), &process().clock());
  node->key_cache_secret = {};  // it is random
  *level = server::EngineOptionsOf(config, &files(), &process().clock());
  level->deterministic = true;
}

Result<server::DiskRoom> DiskMember::MeasureDisk() {
  return server::FindScarcestDisk(&files(), DiskDirectories(), node().view()->engine());
}

void DiskMember::OnOpened() {
  if (const Result<server::DiskRoom> disk = MeasureDisk(); disk.ok()) {
    node().ReportDisk(
        {disk->available_bytes, disk->free_bytes_min, node().status().last, disk->IsLow()});
  }
  client_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{0, 300});
  bulk_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{1'000, 50'000});
  read_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{0, 1'000});
  quota_ =
      std::make_unique<server::Quota>(server::Quota::Options{.node = &node(),
                                                             .executor = client_role_.get(),
                                                             .bulk = bulk_role_.get(),
                                                             .pool = read_role_.get(),
                                                             .files = &files(),
                                                             .directories = DiskDirectories()});
  client_role_->Post([this] { quota_->Start(); });
}

void DiskMember::Kill(const simfs::Loss& loss) {
  read_role_.reset();
  bulk_role_.reset();
  client_role_.reset();
  process().KillWith(loss);
  quota_.reset();
}

void DiskMember::SetOtherBytes(uint64_t size_bytes) {
  other_bytes_ = size_bytes;
  files().SetOtherBytes(size_bytes);
}

simfs::Scarcity DiskMember::Observe() {
  if (IsUp()) {
    const raft::Raft& core = node().core();
    // While a snapshot is installed, the log is ahead of the store that the member may still have.
    if (!node().is_installing()) {
      has_store_ = !core.state_lost() && node().view()->applied() >= core.log().base().index;
    }
    has_store_ &= !has_dropped_store();
    applied_max_ = std::max(applied_max_, node().view()->applied());
    if (const auto disk = MeasureDisk(); disk.ok()) reserve_bytes_ = disk->free_bytes_min;
    was_low_ |= node().status().is_disk_full;
  }
  simfs::Scarcity scarcity = files().TakeScarcity();
  was_low_ |= scarcity.available_bytes < reserve_bytes_;
  return scarcity;
}

// Value files that are also segments of the log count for both.
std::string DiskMember::Describe() {
  std::string text = name() + ": MiB disk=" + InMiB(options_.disk_bytes) +
                     " free=" + InMiB(files().Space("/")->available_bytes) +
                     " reserve=" + InMiB(reserve_bytes_) + " other=" + InMiB(other_bytes_);
  for (const std::string part : {"start_reserve", "wal"}) {
    text += " " + part + "=" + InMiB(MeasureTree(&files(), "/data/" + part));
  }
  for (const std::string& store : files().List("/data/kv").value_or(std::vector<std::string>())) {
    if (!store.starts_with("store")) continue;
    text += " " + store + "=" + InMiB(MeasureTree(&files(), "/data/kv/" + store));
  }
  if (!has_store_) text += ", no store";
  if (!IsUp()) return text + ", down";
  const node::NodeStatus status = node().status();
  const auto view = node().view();
  text += ", term " + std::to_string(status.term.value()) + ", log " +
          std::to_string(status.log_base.value()) + ".." + std::to_string(status.last.value()) +
          ", applied " + std::to_string(view->applied().value()) + ", revisions " +
          std::to_string(view->compacted().value()) + ".." +
          std::to_string(view->revision().value());
  if (status.role == raft::Role::kLeader) text += ", leader";
  if (status.is_disk_full) text += ", full";
  if (node().alarms().contains({kv::AlarmKind::kNoSpace, id()})) text += ", alarm";
  return text;
}

}  // namespace keel::nodesim
