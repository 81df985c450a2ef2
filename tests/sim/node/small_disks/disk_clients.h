// The clients of a seed with small disks. They accept that writes are refused and that the history
// is compacted, but not that an acknowledged write is lost, or that a refused one takes effect.
//
// They overwrite the hot keys, add small keys that stay, read both, and write and delete bursts of
// large keys. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/node/small_disks/disk_cluster.h"

namespace keel::nodesim {

class DiskClients {
 public:
  explicit DiskClients(DiskCluster* cluster);

  void Start() { Tick(); }
  // From now on, the clients only read.
  void StopWrites() { is_writing_ = false; }
  // Adds this much live data, as fast as the cluster takes it.
  void BeginBurst(uint64_t size_bytes);
  // Deletes the keys of the burst, and tries again until that is acknowledged.
  void EndBurst();
  [[nodiscard]] bool has_burst() const { return burst_ != Burst::kNone; }
  // Overwrites a hot key through this member, and says whether that was acknowledged.
  void Overwrite(node_test::SimMember* member, std::function<void(bool)> done);

  // Compares all keys in the view with the replies that the clients have got.
  void CheckAll(const kv::ReadView& view);

 private:
  enum class Burst : uint8_t { kNone, kWritten, kEnded, kDeleting };
  // The number of a write decides about all bytes of its value.
  struct Write {
    uint64_t number = 0;
    Revision revision;
  };

  void Tick();
  void SendWrites();
  void Put(node_test::SimMember* member, const std::string& key, size_t size_bytes,
           std::function<void(bool)> done);
  void DeleteBurst(node_test::SimMember* member);
  void Read(node_test::SimMember* member);
  void Check(const kv::ReadView& view, const std::string& key, const Write& acknowledged);
  [[nodiscard]] std::string ValueOf(uint64_t number, size_t size_bytes) const;

  DiskCluster* const cluster_;
  RequestTracker* const tracker_;
  const DiskProfile& profile_;
  std::string noise_;  // values are pieces of it, so that they cannot be compressed
  bool is_writing_ = true;
  uint64_t writes_ = 0;
  uint64_t overwrites_ = 0;
  uint64_t due_bytes_ = 0;
  std::map<const node_test::SimMember*, size_t> open_puts_;
  Burst burst_ = Burst::kNone;
  uint64_t burst_puts_left_ = 0;
  uint64_t open_burst_puts_ = 0;
  std::map<std::string, Write> acknowledged_;  // the newest for each key, without the bursts
  std::vector<std::string> keys_;              // of acknowledged_
  std::set<uint64_t> refused_;
};

}  // namespace keel::nodesim
