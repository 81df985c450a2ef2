#include "server/api/limits/memory_monitor.h"

#include <algorithm>

namespace keel::server_api {

namespace {

constexpr uint64_t kBusyMemoryPollUs = 10'000;
constexpr uint64_t kIdleMemoryPollUs = 50'000;
constexpr uint64_t kShortOfMemoryUs = 60'000'000;

}  // namespace

void MemoryMonitor::Start() {
  options_.executor->Post([this] { Poll(); });
}

size_t MemoryMonitor::RoomBytes(size_t process_bytes) const {
  const MemoryShares& shares = options_.shares;
  size_t room_bytes = shares.target_bytes + options_.budget->used_bytes();
  for (const Cache& cache : options_.caches) room_bytes += cache.size_bytes();
  room_bytes -= std::min(room_bytes, process_bytes);
  return std::clamp<size_t>(room_bytes, shares.clients_bytes_min, shares.clients_bytes_max);
}

void MemoryMonitor::Poll() {
  const MemoryShares& shares = options_.shares;
  size_t process_bytes = options_.process_bytes();
  const auto measure_again = [&] {
    options_.release_free_pages();
    process_bytes = options_.process_bytes();
  };
  // Free pages save time, so they stay until they would cost a cache or a client anything.
  const size_t wanted_bytes = std::clamp<size_t>(
      3 * options_.budget->used_bytes(), shares.clients_bytes_max / 2, shares.clients_bytes_max);
  if (process_bytes > shares.target_bytes || RoomBytes(process_bytes) < wanted_bytes) {
    measure_again();
  }
  const uint64_t pause_us =
      process_bytes > shares.target_bytes / 4 ? kBusyMemoryPollUs : kIdleMemoryPollUs;
  const bool was_short = short_for_us_ > 0;
  short_for_us_ -= std::min(short_for_us_, pause_us);
  if (process_bytes > shares.target_bytes) short_for_us_ = kShortOfMemoryUs;
  if (was_short != (short_for_us_ > 0)) options_.on_short(!was_short);
  for (const Cache& cache : options_.caches) {
    if (process_bytes <= shares.target_bytes || cache.size_bytes() == 0) continue;
    cache.clear();
    measure_again();
  }
  options_.budget->SetRoom(RoomBytes(process_bytes));
  options_.executor->PostAfter(pause_us, [this] { Poll(); });
}

}  // namespace keel::server_api
