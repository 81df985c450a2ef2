// An application on libkeel with default options, for partitions_bench.py. Each caller is a thread
// that puts or gets random keys until the standard input ends.
//
// For each line of its input, the program waits until every caller has finished the call that it
// was in. Then it prints a line of JSON about all calls since the last such line.
#include <gflags/gflags.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/prng.h"
#include "keel/client.h"

DEFINE_uint64(writers, 1, "number of callers that put");
DEFINE_uint64(readers, 1, "number of callers that get");
DEFINE_uint64(pause_ms, 0, "pause of a caller after each call");

namespace keel {
namespace {

constexpr uint64_t kKeys = 10'000;
constexpr size_t kValueBytes = 1024;

class Tally {
 public:
  void Add(const Status& status, std::chrono::steady_clock::duration took) {
    const MutexLock lock(&mutex_);
    ++calls_;
    longest_ms_ = std::max(longest_ms_, std::chrono::duration<double, std::milli>(took).count());
    if (status.ok()) return;
    ++errors_;
    if (shown_.insert(status.code()).second) std::cerr << "libkeel: " << status.ToString() << "\n";
  }

  void PrintAndReset() {
    const MutexLock lock(&mutex_);
    std::cout << R"({"calls": )" << std::exchange(calls_, 0) << R"(, "errors": )"
              << std::exchange(errors_, 0) << R"(, "longest_ms": )" << std::exchange(longest_ms_, 0)
              << "}\n"
              << std::flush;
  }

 private:
  Mutex mutex_;
  uint64_t calls_ KEEL_GUARDED_BY(mutex_) = 0;
  uint64_t errors_ KEEL_GUARDED_BY(mutex_) = 0;
  double longest_ms_ KEEL_GUARDED_BY(mutex_) = 0;
  std::set<Code> shown_ KEEL_GUARDED_BY(mutex_);
};

// Makes one call. The values are random, so that a store that compresses gains nothing.
Status CallOnce(const Kv& kv, bool writes, Prng* prng) {
  std::string key = "bench/" + std::to_string(prng->Below(kKeys));
  if (!writes) return kv.Get(std::move(key)).status();
  std::string value(kValueBytes, '\0');
  for (char& byte : value) byte = static_cast<char>(prng->Next());
  return kv.Put(std::move(key), std::move(value)).status();
}

void Run(std::vector<std::string> endpoints) {
  Client client({.endpoints = std::move(endpoints)});
  const Kv kv = client;
  Tally tally;
  std::atomic<bool> is_over = false;
  std::vector<std::atomic<bool>> has_finished(FLAGS_writers + FLAGS_readers);
  std::vector<std::thread> callers;
  for (size_t i = 0; i < has_finished.size(); ++i) {
    callers.emplace_back([&, i] {
      for (Prng prng(i); !is_over;) {
        const auto began = std::chrono::steady_clock::now();
        const Status status = CallOnce(kv, i < FLAGS_writers, &prng);
        tally.Add(status, std::chrono::steady_clock::now() - began);
        has_finished[i] = true;
        std::this_thread::sleep_for(Milliseconds(FLAGS_pause_ms));
      }
    });
  }
  for (std::string line; std::getline(std::cin, line);) {
    for (std::atomic<bool>& flag : has_finished) flag = false;
    for (const std::atomic<bool>& flag : has_finished) {
      while (!flag) std::this_thread::sleep_for(Milliseconds(1));
    }
    tally.PrintAndReset();
  }
  is_over = true;
  for (std::thread& caller : callers) caller.join();
}

}  // namespace
}  // namespace keel

int main(int argc, char** argv) {
  gflags::SetUsageMessage("[FLAGS] ENDPOINT...");
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  keel::Run({argv + 1, argv + argc});
}
