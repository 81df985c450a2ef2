// The loads of many_bench.py for libkeel: callers that share one client put new keys, or get random
// ones. The program prints a line when the time starts, and then its measurements as JSON.
#include <gflags/gflags.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <latch>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "keel/asio.h"
#include "keel/client.h"

DEFINE_string(endpoints, "", "URLs of the members, separated by commas");
DEFINE_string(load, "put", "put, get, or fill, which stores the keys for get");
DEFINE_uint32(callers, 1, "number of callers");
DEFINE_uint64(keys, 20'000, "number of keys that fill stores and get reads");
DEFINE_bool(single_calls, false, "do not merge calls");
DEFINE_bool(threads, false, "each caller is a thread that waits, and not a chain of callbacks");
DEFINE_string(duration, "2s", "length of the load in seconds");

namespace keel {
namespace {

using Time = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

// With this offset, all keys have the same length.
constexpr uint64_t kFirstKey = 1'000'000'000;

class Load {
 public:
  explicit Load(Kv kv) : kv_(std::move(kv)) {}

  // Lets each caller call for this long, or until a fill is complete. Returns the latencies.
  std::vector<Seconds> Run(Seconds length) {
    end_ = Time::now() + std::chrono::duration_cast<Time::duration>(length);
    std::latch running(FLAGS_callers);
    std::vector<Caller> callers;
    for (uint64_t i = 0; i < FLAGS_callers; ++i)
      callers.push_back({Prng(i), &running, Time::now()});
    std::vector<std::thread> threads;
    for (Caller& caller : callers) {
      if (FLAGS_threads) {
        threads.emplace_back([this, &caller] { CallAndWait(&caller); });
      } else {
        CallWithCallbacks(&caller);
      }
    }
    running.wait();
    for (std::thread& thread : threads) thread.join();
    std::vector<Seconds> all;
    for (const Caller& each : callers)
      all.insert(all.end(), each.latencies.begin(), each.latencies.end());
    return all;
  }

 private:
  struct Caller {
    Prng prng;
    std::latch* running;
    Time::time_point sent;
    std::vector<Seconds> latencies = {};
  };

  std::string NextKey(Caller* caller) {
    if (reads_) return "read/" + std::to_string(kFirstKey + caller->prng.Below(FLAGS_keys));
    return prefix_ + std::to_string(kFirstKey + puts_++);
  }

  // Returns whether the caller goes on.
  bool OnReply(Caller* caller, const Status& status) {
    if (!status.ok()) {
      std::cerr << "load " << FLAGS_load << ": " << status.ToString() << "\n";
      std::_Exit(1);
    }
    const Time::time_point now = Time::now();
    caller->latencies.emplace_back(now - std::exchange(caller->sent, now));
    if (fills_ ? puts_ < FLAGS_keys : now < end_) return true;
    caller->running->count_down();
    return false;
  }

  void CallAndWait(Caller* caller) {
    while (OnReply(caller, reads_ ? kv_.Get(NextKey(caller)).status()
                                  : kv_.Put(NextKey(caller), value_).status())) {
    }
  }

  void CallWithCallbacks(Caller* caller) {
    const auto done = [this, caller](const auto& result) {
      if (OnReply(caller, result.status())) CallWithCallbacks(caller);
    };
    reads_ ? kv_.Get(NextKey(caller), done) : kv_.Put(NextKey(caller), value_, done);
  }

  const Kv kv_;
  const bool reads_ = FLAGS_load == "get";
  const bool fills_ = FLAGS_load == "fill";
  const std::string prefix_ =
      fills_ ? "read/" : std::to_string(Time::now().time_since_epoch().count()) + "/";
  const std::string value_ = std::string(64, '\0');
  std::atomic<uint64_t> puts_ = 0;
  Time::time_point end_;
};

void Measure() {
  Options options{.single_calls = FLAGS_single_calls};
  std::istringstream urls(FLAGS_endpoints);
  for (std::string url; std::getline(urls, url, ',');) options.endpoints.push_back(url);
  const Client client(std::move(options));
  Load load(client);
  const Seconds length(std::stod(FLAGS_duration));
  // This finds the leader, and opens the connections.
  load.Run(length / 5);
  if (FLAGS_load == "fill") return;
  std::cout << "started\n" << std::flush;
  const Time::time_point began = Time::now();
  const std::clock_t cpu_before = std::clock();
  std::vector<Seconds> latencies = load.Run(length);
  const Seconds elapsed = Time::now() - began;
  const double cpu_s = static_cast<double>(std::clock() - cpu_before) / CLOCKS_PER_SEC;
  const auto count = static_cast<double>(latencies.size());
  std::ranges::sort(latencies);
  std::cout << R"({"count": )" << latencies.size() << R"(, "rate": )" << count / elapsed.count()
            << R"(, "p99_ms": )" << latencies[latencies.size() * 99 / 100].count() * 1e3
            << R"(, "client_cpu_us": )" << cpu_s * 1e6 / count << "}\n"
            << std::flush;
}

}  // namespace
}  // namespace keel

int main(int argc, char** argv) {
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  keel::Measure();
}
