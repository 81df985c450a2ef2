// Executes runs side by side, each on its own thread, and shows the progress.
//
// It starts the member of the next run ahead of time. Create it before any other thread, and use
// it on the main thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/process/temp_directory.h"
#include "base/result.h"
#include "jepsen/cluster/interrupt.h"
#include "jepsen/sandbox/explore/run.h"

namespace keel::jepsen::explore {

class Scheduler {
 public:
  // `test` must outlive it. A fixture gets no progress, and ends the work when it leaves.
  Scheduler(const Test* test, std::unique_ptr<TempDirectory> directory, bool is_fixture);

  // Returns the outcomes in the order of `runs`. With more than one job, runs that take much longer
  // than usual are taken to wait, and leave their job to another run. Of several runs with faults,
  // only the failed ones keep their trace and their output.
  Result<std::vector<Outcome>> Execute(const std::vector<RunOptions>& runs, size_t jobs);
  [[nodiscard]] size_t run_count() const { return run_count_; }

 private:
  void ShowProgress(size_t done, size_t total);

  const Test* const test_;
  const std::unique_ptr<TempDirectory> directory_;
  const bool is_fixture_;
  Interrupt interrupt_;
  size_t run_count_ = 0;
  Time progress_shown_;
};

}  // namespace keel::jepsen::explore
