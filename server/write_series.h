// Detects a series of single writes that follow each other closely, as a script makes them.
//
// Such a client waits mostly for threads to wake up, and waking an idle virtual processor can take
// as long as a sync. So the core polls for its peers' messages during a series. Overlapping writes
// share their wake-ups and gain nothing from that.
//
// The class belongs to the core thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace keel::server {

class WriteSeries {
 public:
  // The longest pause between two writes of a series.
  static constexpr uint64_t kPauseUsMax = 500;

  void OnWriteBegins(size_t entries, uint64_t now_us) {
    const std::optional<uint64_t> synced_us = std::exchange(synced_us_, {});
    const bool continues = entries == 1 && synced_us && now_us <= *synced_us + kPauseUsMax;
    points_ = std::clamp(points_ + (continues ? 1 : -kPointsMin), 0, kPointsMax);
  }
  void OnSynced(uint64_t now_us) { synced_us_ = now_us; }

  [[nodiscard]] bool is_running() const { return points_ >= kPointsMin; }

 private:
  // A long series survives a few interruptions.
  static constexpr int kPointsMin = 4;
  static constexpr int kPointsMax = 16;

  std::optional<uint64_t> synced_us_;  // empty during a write
  int points_ = 0;
};

}  // namespace keel::server
