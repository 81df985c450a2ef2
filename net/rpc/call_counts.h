// Counts the calls of a server by method, for its metrics.
//
// A session looks up the counters of a method once, when a call begins, and then counts without a
// lock or another search. Every started call is counted as ended exactly once, so the difference is
// the number of open calls. The sessions of one executor share this object; it is read on that
// executor and outlives them.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/clock.h"
#include "base/histogram.h"
#include "base/status.h"
#include "net/rpc/method_table.h"

namespace keel::net {

class CallCounts {
 public:
  static constexpr size_t kCodes = static_cast<size_t>(Code::kUnauthenticated) + 1;
  // The most kinds of clients that are counted separately. All others count as kUnknownKind, and so
  // do malformed ones.
  static constexpr size_t kKindsMax = 32;
  static constexpr std::string_view kUnknownKind = "unknown";

  struct MethodCounts {
    const MethodTable::Method* method = nullptr;
    uint64_t started = 0;
    uint64_t received = 0;  // messages
    uint64_t sent = 0;
    std::array<uint64_t, kCodes> ended{};
    // Durations from the request's headers to the end of the call.
    Histogram succeeded;
    Histogram failed;
  };
  struct ClientCounts {
    uint64_t unary = 0;
    uint64_t streaming = 0;
  };

  // `kind_field` names the metadata field in which a request says what kind of client sent it.
  // Without a clock, calls are not timed.
  explicit CallCounts(std::string kind_field, const Clock* clock = nullptr)
      : kind_field_(std::move(kind_field)), clock_(clock) {}
  CallCounts(const CallCounts&) = delete;
  CallCounts& operator=(const CallCounts&) = delete;

  // Sets a function that learns of each call that ends with an error. Its `method` is null if the
  // requested method does not exist.
  using FailureObserver =
      std::function<void(const MethodTable::Method* method, Code code, uint64_t took_us)>;
  void OnFailure(FailureObserver observer) { on_failure_ = std::move(observer); }

  // Counts the start of a call. `method` is null if the requested method does not exist.
  [[nodiscard]] MethodCounts* Begin(const MethodTable::Method* method, const Metadata& fields);
  void CountMerged() { ++merged_; }
  void Receive(MethodCounts* method, size_t message_bytes) {
    ++method->received;
    received_bytes_ += message_bytes;
  }
  void Send(MethodCounts* method, size_t message_bytes) {
    ++method->sent;
    sent_bytes_ += message_bytes;
  }
  // `began_us` is NowUs() at the start of the call.
  void End(MethodCounts* method, Code code, uint64_t began_us = 0) {
    ++method->ended.at(static_cast<size_t>(code));
    if (code == Code::kOk) succeeded_.store(succeeded() + 1, std::memory_order_relaxed);
    if (code != Code::kOk && on_failure_) on_failure_(method->method, code, NowUs() - began_us);
    if (clock_ == nullptr) return;
    (code == Code::kOk ? method->succeeded : method->failed).Add(NowUs() - began_us);
  }
  [[nodiscard]] uint64_t NowUs() const { return clock_ == nullptr ? 0 : clock_->MonotonicUs(); }

  // All counters are zero if the method was never called.
  [[nodiscard]] const MethodCounts& Of(const MethodTable::Method* method) const;
  [[nodiscard]] const std::map<std::string, ClientCounts, std::less<>>& kinds() const {
    return kinds_;
  }
  // Started calls that have arrived on a stream of merged calls.
  [[nodiscard]] uint64_t merged() const { return merged_; }
  // Sizes of messages before compression.
  [[nodiscard]] uint64_t received_bytes() const { return received_bytes_; }
  [[nodiscard]] uint64_t sent_bytes() const { return sent_bytes_; }
  // Successful calls of all methods together. Any thread may call this.
  [[nodiscard]] uint64_t succeeded() const { return succeeded_.load(std::memory_order_relaxed); }

 private:
  [[nodiscard]] ClientCounts* KindOf(const Metadata& fields);

  const std::string kind_field_;
  const Clock* const clock_;
  FailureObserver on_failure_;
  std::unordered_map<const MethodTable::Method*, MethodCounts> methods_;
  std::map<std::string, ClientCounts, std::less<>> kinds_;
  uint64_t merged_ = 0;
  uint64_t received_bytes_ = 0;
  uint64_t sent_bytes_ = 0;
  std::atomic<uint64_t> succeeded_ = 0;
};

}  // namespace keel::net
