// A simulated member on a disk of a fixed size, with the parts of keeld that manage its space.
//
// The options of the node and the engine, the reserve file, the first measurement and the Quota are
// those of server/member.cc. A DiskCluster owns the member. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "server/storage/quota.h"
#include "tests/support/node/sim_member.h"

namespace keel::nodesim {

inline constexpr uint64_t kMiB = uint64_t{1} << 20;

class DiskMember {
 public:
  struct Options {
    node_test::World* world = nullptr;
    node_test::SimMember* process = nullptr;
    std::string name;
    uint64_t disk_bytes = 0;
    bool is_voter = true;
  };
  explicit DiskMember(Options options);

  // Returns the most data that counts as fitting on a disk beside other files.
  struct Disk {
    uint64_t total_bytes = 0;
    uint64_t other_bytes = 0;
  };
  [[nodiscard]] static uint64_t FittingBytes(const Disk& disk);

  // Must be called from SimMember::Options::on_opened.
  void OnOpened();
  void Kill(const simfs::Loss& loss);
  void SetOtherBytes(uint64_t size_bytes);

  // Updates has_store() and was_low(), and returns the least free space since the last call.
  [[nodiscard]] simfs::Scarcity Observe();
  // Returns whether the node has ended, and waits for keeld to open it again.
  [[nodiscard]] bool has_dropped_store() const {
    return IsUp() && process().failure() == node::StoreWasDropped();
  }
  // For a member that is down, this is what it last showed.
  [[nodiscard]] bool has_store() const { return has_store_; }
  // The highest index that it has ever applied.
  [[nodiscard]] Index applied_max() const { return applied_max_; }
  // Returns whether its disk has ever been nearly full, or has had no room for the leader's data.
  [[nodiscard]] bool was_low() const { return was_low_; }
  // Says what the disk holds and how far the member is.
  [[nodiscard]] std::string Describe();

  [[nodiscard]] node_test::SimMember& process() const { return *options_.process; }
  [[nodiscard]] simfs::SimulatedFileSystem& files() const { return process().files(); }
  [[nodiscard]] node::Node& node() const { return process().node(); }
  [[nodiscard]] bool IsUp() const { return process().IsUp(); }
  [[nodiscard]] NodeId id() const { return process().id(); }
  [[nodiscard]] const std::string& name() const { return options_.name; }
  [[nodiscard]] bool is_voter() const { return options_.is_voter; }
  [[nodiscard]] Disk disk() const { return {options_.disk_bytes, other_bytes_}; }

 private:
  void Tune(node::NodeOptions* node, kv::LevelOptions* level);
  [[nodiscard]] Result<server::DiskRoom> MeasureDisk();

  const Options options_;
  uint64_t other_bytes_ = 0;
  uint64_t reserve_bytes_ = 0;  // at the last measurement
  bool has_store_ = true;
  Index applied_max_;
  bool was_low_ = false;
  // The executors go before the Quota, and destroy the tasks that never ran.
  std::unique_ptr<server::Quota> quota_;
  std::unique_ptr<node_test::SimExecutor> client_role_;
  std::unique_ptr<node_test::SimExecutor> bulk_role_;
  std::unique_ptr<node_test::SimExecutor> read_role_;
};

}  // namespace keel::nodesim
