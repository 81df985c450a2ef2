// Decides how many proposals a leader should collect for a batch, even if all earlier ones are
// committed.
//
// A batch costs every member a sync and several wake-ups, however small it is. Hundreds of clients
// send their writes one by one, so without a minimum the first few would get a batch of their own.
// The minimum is a part of the usual size, so the same clients soon reach it. There is none for a
// few clients, or for clients that send no more until all their writes are answered.
//
// The class belongs to the node role.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace keel::node {

class BatchSizes {
 public:
  explicit BatchSizes(size_t full_size) : full_size_(full_size) {}

  [[nodiscard]] size_t minimum() const {
    if (batches_ < pause_batches_ || usual_size_ < kUsualSizeMin) return 0;
    return std::min(full_size_, static_cast<size_t>(usual_size_ * 3 / 4));
  }

  void OnBatch(size_t size) {
    was_short_ = size < minimum();
    usual_size_ += (static_cast<double>(size) - usual_size_) / 8;
    ++batches_;
  }
  // Called when a proposal arrives and all earlier ones are answered. If the last batch did not
  // reach the minimum, its clients probably sent nothing more because they waited for replies.
  void OnIdle() {
    if (!std::exchange(was_short_, false)) return;
    const bool is_repeated = std::exchange(batches_, 0) < pause_batches_ + 2 * kPauseBatchesMin;
    pause_batches_ =
        is_repeated ? std::min(2 * pause_batches_, kPauseBatchesMax) : kPauseBatchesMin;
  }

 private:
  static constexpr double kUsualSizeMin = 24;
  // OnIdle then turns the minimum off for this many batches, and twice as many if that repeats.
  static constexpr uint64_t kPauseBatchesMin = 8;
  static constexpr uint64_t kPauseBatchesMax = 1024;

  const size_t full_size_;
  double usual_size_ = 0;  // a moving average
  bool was_short_ = false;
  uint64_t batches_ = 0;  // since the last pause began
  uint64_t pause_batches_ = kPauseBatchesMin;
};

}  // namespace keel::node
