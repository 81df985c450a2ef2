// Measures the load of a member every two seconds and keeps five minutes of samples, so that the
// console's charts are full when somebody opens them.
//
// It reads the counters on one client thread after the other. Everything that blocks, and the
// samples themselves, belong to `background`. It must be destroyed after all these have stopped.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/histogram.h"
#include "server/process/client_port.h"

namespace keel::api {
class MemberReport;
}

namespace keel::server_api {}

namespace keel::server {

class LoadSampler {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    const std::deque<ClientPort>* ports = nullptr;
    Executor* background = nullptr;
    node::Node* node = nullptr;
    const Histogram* wal_syncs = nullptr;
    std::vector<std::string> disk_directories;
    // Called on `background` with an encoded MemberReport that has the samples, the disk, the start
    // time and the slow requests.
    std::function<void(std::string report)> publish;
  };
  explicit LoadSampler(Environment environment);
  ~LoadSampler();

  void Start() { ReadPorts(0, {}); }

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

  // Adds the counters of the ports from `first` on to `sum`, and then takes the sample.
  void ReadPorts(size_t first, const Counters& sum);
  void Sample(Counters now);
  void AddSample(const Counters& now);
  void ReadDisk();

  const Environment environment_;
  Counters previous_;
  const std::unique_ptr<api::MemberReport> report_;
};

}  // namespace keel::server
