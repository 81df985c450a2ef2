// Measures the load of a member every two seconds and keeps five minutes of samples, so that the
// console's charts are full when somebody opens them.
//
// It reads the counters on the executor of the client port. Everything that blocks, and the samples
// themselves, belong to `background`. It must be destroyed after both executors have stopped.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/histogram.h"
#include "net/call_counts.h"
#include "server/api/services.h"

namespace keel::api {
class MemberReport;
}

namespace keel::server {

class LoadSampler {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Executor* client = nullptr;
    Executor* background = nullptr;
    node::Node* node = nullptr;
    const api::Services* services = nullptr;
    const net::MethodTable* methods = nullptr;
    const net::CallCounts* calls = nullptr;
    const Histogram* wal_syncs = nullptr;
    std::vector<std::string> disk_directories;
    // Called on `background` with an encoded MemberReport that has the samples, the disk, the start
    // time and the slow requests.
    std::function<void(std::string report)> publish;
  };
  explicit LoadSampler(Environment environment);
  ~LoadSampler();

  // Called on the executor of the client port.
  void Start() { Sample(); }

 private:
  using Buckets = std::array<uint64_t, Histogram::kBuckets + 1>;
  // Totals since the start of the process.
  struct Counters {
    uint64_t monotonic_us = 0;
    uint64_t cpu_us = 0;
    uint64_t reads = 0;
    uint64_t writes = 0;
    uint64_t events = 0;
    Buckets requests{};
    Buckets syncs{};
  };

  void Sample();
  [[nodiscard]] Counters ReadCounters() const;
  void AddSample(const Counters& now);
  void ReadDisk();

  const Environment environment_;
  Counters previous_;
  const std::unique_ptr<api::MemberReport> report_;
};

}  // namespace keel::server
