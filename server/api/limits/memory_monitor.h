// Keeps the whole process within its memory limit.
//
// Accounts are estimates, and no account knows the allocator's waste. So the monitor measures the
// process, and gives the clients the room that the rest leaves below the target. Caches count as
// free: above the target they are emptied, one after the other.
//
// It belongs to a thread that does nothing else, because it matters most when all others are busy.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "server/api/limits/memory_budget.h"
#include "server/api/limits/memory_shares.h"

namespace keel::server_api {

class MemoryMonitor {
 public:
  struct Cache {
    std::string_view name;
    std::function<size_t()> size_bytes;
    std::function<void()> clear;
  };
  // Any thread may call the functions.
  struct Options {
    MemoryShares shares;
    std::shared_ptr<MemoryBudget> budget;
    Executor* executor = nullptr;
    std::function<size_t()> process_bytes;
    // Makes the allocator return its free pages to the kernel.
    std::function<void()> release_free_pages;
    std::vector<Cache> caches;  // the one that is cheapest to fill again comes first
    // Called when the process has exceeded its target, and when it has kept to it for a minute.
    std::function<void(bool is_short)> on_short;
  };
  explicit MemoryMonitor(Options options) : options_(std::move(options)) {}
  void Start();

  [[nodiscard]] const Options& options() const { return options_; }

 private:
  void Poll();
  [[nodiscard]] size_t RoomBytes(size_t process_bytes) const;

  const Options options_;
  uint64_t short_for_us_ = 0;
};

}  // namespace keel::server_api
