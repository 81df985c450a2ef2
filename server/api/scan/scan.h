// A scan is a read of many keys that works in slices: a range, a read-only transaction or a hash.
//
// The ScanQueue owns it. Its slices run one at a time, on any executor that may block.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/payload.h"
#include "base/status.h"
#include "kv/read/read_view.h"

namespace keel::server_api {

// Decides when a scan must give up its thread.
class Slice {
 public:
  struct Options {
    const Clock* clock = nullptr;
    uint64_t duration_us = 0;
    // The scan may use much memory to save time. Otherwise slices are small, so that many scans can
    // wait for memory.
    bool has_spare_memory = false;
  };
  explicit Slice(const Options& options)
      : options_(options), until_us_(options.clock->MonotonicUs() + options.duration_us) {}

  // Counts the work for one key, of which `bytes` were read.
  void CountStep(size_t bytes) {
    work_ += kWorkPerStep + bytes;
    if (work_ < next_check_) return;
    next_check_ = work_ + kWorkPerCheck;
    is_over_ = work_ >= (options_.has_spare_memory ? kWorkMax : kWorkMax / 16) ||
               options_.clock->MonotonicUs() >= until_us_;
  }
  void End() { is_over_ = true; }
  [[nodiscard]] bool is_over() const { return is_over_; }
  [[nodiscard]] const Options& options() const { return options_; }

 private:
  // Work is counted in bytes. Its limit bounds the output of a slice, and ends slices in simulated
  // time too.
  static constexpr size_t kWorkPerStep = 128;
  static constexpr size_t kWorkPerCheck = 32 * kWorkPerStep;
  static constexpr size_t kWorkMax = size_t{1} << 20;

  const Options options_;
  const uint64_t until_us_;
  size_t work_ = 0;
  size_t next_check_ = kWorkPerCheck;
  bool is_over_ = false;
};

class Scan {
 public:
  // The result of one slice.
  struct Output {
    // If not 0, a message of this size begins, and all pieces from here on are its parts. Otherwise
    // each piece is a message.
    size_t message_bytes = 0;
    std::vector<Payload> pieces;
    bool is_last = false;

    [[nodiscard]] size_t size_bytes() const {
      size_t sum_bytes = 0;
      for (const Payload& piece : pieces) sum_bytes += piece.size();
      return sum_bytes;
    }
    void EndWith(Payload piece) {
      pieces.push_back(std::move(piece));
      is_last = true;
    }
  };

  Scan() = default;
  Scan(const Scan&) = delete;
  Scan& operator=(const Scan&) = delete;
  virtual ~Scan() = default;

  // Checks the request against the view, which outlives the scan. The client gets an error of these
  // two functions as it is.
  [[nodiscard]] virtual Status Start(const kv::ReadView& view) = 0;
  // Works until the slice is over or the reply is complete.
  [[nodiscard]] virtual Status Continue(Slice* slice, Output* output) = 0;
  // Returns the memory that the scan keeps between slices.
  [[nodiscard]] virtual size_t held_bytes() const { return 0; }
};

}  // namespace keel::server_api
