#include "tests/sim/node/small_disks/disk_profile.h"

#include <algorithm>
#include <array>

#include "base/clock.h"
#include "base/prng.h"
#include "tests/sim/node/small_disks/disk_member.h"

namespace keel::nodesim {

namespace {

// All members together write at most this much, which limits the time that a seed takes.
constexpr uint64_t kWrittenBytesMax = 1'200 * kMiB;

uint64_t PickDiskBytes(Prng& prng) {
  constexpr std::array<uint64_t, 7> kSizesMiB{128, 128, 160, 192, 256, 256, 384};
  return kSizesMiB[prng.Below(kSizesMiB.size())] * kMiB;
}

}  // namespace

std::string DiskProfile::ToString() const {
  return std::to_string(voters) + " voters, " + std::to_string(hot_keys) + " keys of " +
         std::to_string(value_bytes >> 10) + " KiB, " + std::to_string(written_bytes_per_s >> 10) +
         " KiB of writes a second" + (has_room ? ", which fit" : "");
}

DiskProfile MakeDiskProfile(uint64_t seed, uint32_t voters) {
  Prng prng(seed ^ 0x6469736b73u);
  const uint32_t picked = prng.OneIn(4) ? 5 : 3;
  DiskProfile profile{.seed = seed, .voters = voters != 0 ? voters : picked};
  const size_t members = profile.voters + (prng.OneIn(4) ? 1 : 0);
  profile.disk_bytes.assign(members, PickDiskBytes(prng));
  if (!prng.OneIn(4))
    std::ranges::generate(profile.disk_bytes, [&] { return PickDiskBytes(prng); });
  profile.has_room = prng.OneIn(8);
  profile.faults_us = prng.Between(30, 45) * kUsPerSecond;
  profile.load_after_faults_us = prng.OneIn(2) ? prng.Between(1, 10) * kUsPerSecond : 0;

  const uint64_t smallest_bytes = std::ranges::min(profile.disk_bytes);
  const uint64_t fitting_bytes = DiskMember::FittingBytes({.total_bytes = smallest_bytes});
  profile.value_bytes = uint64_t{32} << 10 << prng.Below(4);
  const uint64_t live_bytes = prng.OneIn(2) ? 2 * kMiB : prng.Between(2 * kMiB, fitting_bytes);
  profile.hot_keys = live_bytes / profile.value_bytes;
  const uint64_t written_bytes =
      profile.has_room
          ? fitting_bytes
          : std::min(prng.Between(smallest_bytes, 3 * smallest_bytes), kWrittenBytesMax / members);
  profile.written_bytes_per_s =
      written_bytes * kUsPerSecond / (profile.faults_us + profile.load_after_faults_us);
  return profile;
}

}  // namespace keel::nodesim
