// Puts or gets of random keys through libkeel from one thread: operations per second, CPU time per
// operation and the 99th percentile of the latency. Needs a running cluster, of Keel or of etcd.
//
//   client-bench --endpoints 127.0.0.1:2379 --requests 200000 --in_flight 512
#include <gflags/gflags.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "keel/kv.h"

DEFINE_string(endpoints, "127.0.0.1:2379", "endpoint of one member");
DEFINE_string(operation, "put", "what to send: put or get");
DEFINE_uint64(requests, 200'000, "number of requests");
DEFINE_uint64(in_flight, 512, "number of requests in flight");
DEFINE_uint64(value_bytes, 64, "size of each value");
DEFINE_uint64(keys, 10'000, "number of different keys; each request picks one at random");
DEFINE_bool(exactly_once, true,
            "send puts through a session, so that a retried put takes effect once");

namespace keel::client {
namespace {

// Keeps a fixed number of requests in flight: each request that ends starts the next, on the
// client's own thread.
class Load {
 public:
  Load(Client* client, uint64_t requests, uint64_t in_flight, uint64_t seed)
      : client_(client), kv_(client), left_(requests), in_flight_(in_flight), prng_(seed) {
    // Random bytes: a store that compresses gains nothing.
    values_.resize(FLAGS_value_bytes + kValues);
    for (char& byte : values_) byte = static_cast<char>(prng_.Next());
  }

  void Start() {
    for (uint64_t i = 0; i < in_flight_ && left_ > 0; ++i) Next();
  }
  [[nodiscard]] uint64_t errors() const { return errors_; }
  [[nodiscard]] const std::vector<double>& latencies_ms() const { return latencies_ms_; }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr uint64_t kValues = 4096;  // different values: each begins at another byte

  void Next() {
    --left_;
    ++running_;
    const auto began = Clock::now();
    std::string key = "bench/" + std::to_string(prng_.Below(FLAGS_keys));
    if (FLAGS_operation == "get") {
      kv_.StartGet(std::move(key), [this, began](const Result<std::optional<KeyValue>>& found) {
        End(began, found.ok());
      });
    } else {
      kv_.StartPut(
          {.key = std::move(key), .value = values_.substr(prng_.Below(kValues), FLAGS_value_bytes)},
          [this, began](const Result<PutResult>& result) { End(began, result.ok()); });
    }
  }

  void End(Clock::time_point began, bool ok) {
    const std::chrono::duration<double, std::milli> took = Clock::now() - began;
    latencies_ms_.push_back(took.count());
    errors_ += ok ? 0 : 1;
    --running_;
    if (left_ > 0) Next();
    if (running_ == 0) client_->Stop();
  }

  Client* const client_;
  const Kv kv_;
  uint64_t left_;
  const uint64_t in_flight_;
  uint64_t running_ = 0;
  uint64_t errors_ = 0;
  Prng prng_;
  std::string values_;
  std::vector<double> latencies_ms_;
};

double Percentile99(std::vector<double> values) {
  if (values.empty()) return 0;
  const auto place = values.begin() + static_cast<ptrdiff_t>(values.size() * 99 / 100);
  std::nth_element(values.begin(), place, values.end());
  return *place;
}

double CpuSeconds() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

int Run() {
  Client client(
      {.endpoints = {FLAGS_endpoints}, .exactly_once = FLAGS_exactly_once, .own_thread = false});
  const auto seed = static_cast<uint64_t>(getpid());
  Load warm_up(&client, FLAGS_in_flight * 4, FLAGS_in_flight, seed);
  warm_up.Start();
  client.Run();
  Load load(&client, FLAGS_requests, FLAGS_in_flight, seed + 1);
  const double cpu_before = CpuSeconds();
  const auto began = std::chrono::steady_clock::now();
  load.Start();
  client.Run();
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  const double cpu = CpuSeconds() - cpu_before;
  const auto requests = static_cast<double>(FLAGS_requests);
  std::cout << "libkeel: requests=" << FLAGS_requests << " errors=" << load.errors()
            << " per_second=" << static_cast<uint64_t>(requests / took.count())
            << " cpu_us_each=" << cpu / requests * 1e6
            << " p99_ms=" << Percentile99(load.latencies_ms()) << "\n";
  return load.errors() == 0 ? 0 : 1;
}

}  // namespace
}  // namespace keel::client

int main(int argc, char** argv) {
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  return keel::client::Run();
}
