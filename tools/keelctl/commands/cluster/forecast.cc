#include "tools/keelctl/commands/cluster/forecast.h"

#include <algorithm>
#include <cmath>

namespace keel::ctl {
namespace {

constexpr double kMonthSeconds = 30 * 86400.0;
// Segments are created in advance, and some are kept for members that are slightly behind.
constexpr double kSegmentBytes = 64.0 * 1024 * 1024;
// The reserve also grows by twice the size of the records, because a delete writes them again.
constexpr double kReserveBytesMin = 256.0 * 1024 * 1024;
constexpr double kReserveBytesMax = 1024.0 * 1024 * 1024;
// Each put is written to the log, to LevelDB's log, to an SSTable, and again by compactions.
constexpr double kWriteAmplification = 8;
constexpr double kMemoryFixedBytes = 40.0 * 1024 * 1024;
// The buffers grow with the data up to their limits.
constexpr double kMemoryCacheBytesMax = 96.0 * 1024 * 1024;
// Measured with 30 million keys on 2 GiB, and with 100 million on 4 GiB. With more memory, the
// caches take more.
constexpr double kMemoryBytesPerKey = 12;
constexpr double kMessageOverheadBytes = 64;

// Returns the number of puts until `seconds` from now, with a rate that grows from month to month.
double PutsUntil(const Workload& workload, double seconds) {
  const double growth = std::log1p(workload.growth_per_month) / kMonthSeconds;
  if (std::abs(growth) < 1e-15) return workload.puts_per_second * seconds;
  return workload.puts_per_second * std::expm1(growth * seconds) / growth;
}

double RateAt(const Workload& workload, double seconds) {
  return workload.puts_per_second *
         std::pow(1 + workload.growth_per_month, seconds / kMonthSeconds);
}

}  // namespace

Needs NeedsAfter(const Workload& workload, double seconds) {
  const double puts = PutsUntil(workload, seconds);
  const double kept_from = std::max(0.0, seconds - workload.history_seconds);
  const double history = puts - PutsUntil(workload, kept_from);
  // A put that creates a new key leaves no older version.
  const double old_part = 1 - workload.new_keys_part;
  const double version_bytes = workload.key_bytes + workload.value_bytes + kVersionOverheadBytes;
  const double superseded = std::max(
      history * old_part, std::min(puts * old_part, workload.history_bytes_min / version_bytes));
  Needs needs;
  needs.keys = workload.keys + puts * workload.new_keys_part;
  const double data = (needs.keys + superseded) * version_bytes;
  needs.state_bytes = data * workload.compression;
  const bool is_value_in_record = workload.value_bytes <= std::min(128 + workload.key_bytes, 256.0);
  const double record_bytes = version_bytes - (is_value_in_record ? 0 : workload.value_bytes);
  needs.reserve_bytes = std::clamp(needs.state_bytes / 20, kReserveBytesMin, kReserveBytesMax) +
                        2 * needs.state_bytes * record_bytes / version_bytes;
  const double rate = RateAt(workload, seconds);
  needs.puts_per_second = rate;
  const double entry_bytes = workload.key_bytes + workload.value_bytes + kMessageOverheadBytes;
  needs.log_bytes = (workload.puts_per_second > 0 ? 3 : 2) * kSegmentBytes;
  needs.memory_bytes =
      kMemoryFixedBytes + std::min(kMemoryCacheBytesMax, data) + needs.keys * kMemoryBytesPerKey;
  needs.network_bytes_per_second = rate * entry_bytes * std::max(0.0, workload.members - 1);
  needs.disk_bytes_per_second = rate * entry_bytes * kWriteAmplification;
  return needs;
}

std::optional<double> FullAfter(const Workload& workload, double disk_bytes,
                                double horizon_seconds) {
  if (NeedsAfter(workload, 0).disk_bytes() >= disk_bytes) return 0;
  if (NeedsAfter(workload, horizon_seconds).disk_bytes() < disk_bytes) return std::nullopt;
  double early = 0;
  double late = horizon_seconds;
  for (int step = 0; step < 100; ++step) {
    const double middle = (early + late) / 2;
    (NeedsAfter(workload, middle).disk_bytes() >= disk_bytes ? late : early) = middle;
  }
  return late;
}

}  // namespace keel::ctl
