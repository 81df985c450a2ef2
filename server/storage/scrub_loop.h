// Runs the scrubber (kv/store/scrubber.h) at the pace of --scrub-bytes-per-second, and reports its
// progress and its findings in the log and the metrics. After each pass over the store it verifies
// the entries that the Raft log has by then (wal/extent.h). A finding there never stops the member
// or takes its vote, because other members may have damage too.
//
// ScrubLoop belongs to an executor that may block, and on which no write waits. Any thread may call
// AddTo.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "base/once_callback.h"
#include "kv/read/read_view.h"
#include "kv/store/scrubber.h"
#include "server/metrics/metrics.h"
#include "wal/extent.h"

namespace keel::server {

class ScrubLoop {
 public:
  // Every pass counts as at least this large, so that a small store is not read all the time.
  static constexpr uint64_t kPassBytesMin = uint64_t{256} << 20;

  struct Options {
    Executor* executor = nullptr;
    const Clock* clock = nullptr;
    uint64_t bytes_per_s = 0;  // 0: only the findings of other readers are reported
    std::function<std::shared_ptr<const kv::ReadView>()> view;  // of the newest state
    // See Node::FindLogExtent and Node::DropDamagedLog. Without them, the log is not verified.
    std::function<void(Index, OnceCallback<std::optional<wal::Extent>>)> find_log_extent = {};
    std::function<void(Index)> drop_damaged_log = {};
  };
  explicit ScrubLoop(Options options) : options_(std::move(options)) {}
  void Start();

  [[nodiscard]] uint64_t passes() const { return passes_.load(); }
  void AddTo(metrics::Page* page) const;

 private:
  void Tick();
  // These two return the bytes for which the next step must wait.
  [[nodiscard]] uint64_t StepStore(kv::Engine* engine);
  [[nodiscard]] uint64_t StepLog();
  void RequestExtent(Index after);
  void LogPass();
  void Save(kv::Engine* engine);

  const Options options_;
  kv::Scrubber scrubber_;
  uint64_t started_us_ = 0;
  uint64_t step_due_us_ = 0;
  uint64_t save_due_us_ = 0;
  uint64_t log_due_us_ = 0;
  kv::Scrubber::Progress pass_;  // the sums of the running pass, since this start
  bool awaits_extent_ = false;
  Index log_end_;                      // the log's last entry when the scrubber began with the log
  std::optional<wal::Extent> extent_;  // for the next step

  std::atomic<uint64_t> passes_ = 0;
  std::atomic<uint64_t> verified_bytes_ = 0;
  std::atomic<uint64_t> findings_ = 0;
  std::atomic<double> progress_ratio_ = 0;
  std::atomic<bool> is_store_damaged_ = false;
};

}  // namespace keel::server
