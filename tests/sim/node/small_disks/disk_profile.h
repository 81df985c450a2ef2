// The disks and the load of a seed with small disks. A pure function of the seed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace keel::nodesim {

struct DiskProfile {
  uint64_t seed = 0;
  uint32_t voters = 3;
  std::vector<uint64_t> disk_bytes;  // of the voters, and then of the learner if there is one
  // There are no bursts and no other files, and the writes fit on all voters with their history.
  bool has_room = false;
  uint64_t faults_us = 0;  // how long faults happen
  // Clients overwrite the same keys again and again.
  uint64_t hot_keys = 0;
  uint64_t value_bytes = 0;
  uint64_t written_bytes_per_s = 0;
  uint64_t load_after_faults_us = 0;  // how long they go on with that after the faults

  [[nodiscard]] uint64_t live_bytes() const { return hot_keys * value_bytes; }
  [[nodiscard]] std::string ToString() const;
};

// If `voters` is 0, the seed decides.
[[nodiscard]] DiskProfile MakeDiskProfile(uint64_t seed, uint32_t voters);

}  // namespace keel::nodesim
