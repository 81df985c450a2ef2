// Repeats the start check while a member runs, and reports the result in the log and the metrics.
//
// It checks once a minute, and after the metrics were read. So `keelctl doctor`, which reads them
// twice, sees a mistake that was made just before. The checks have their own thread, because a file
// or a key command may hang. The main thread owns the monitor, and any thread may call AddTo().
#pragma once

#include <chrono>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "server/metrics/page.h"
#include "server/process/start/start_check.h"

namespace keel::server {

class StartMonitor {
 public:
  StartMonitor(const Config& running, ConfigReader read_config)
      : running_(running), read_config_(std::move(read_config)) {}
  // Waits for the end of the current check.
  ~StartMonitor();
  StartMonitor(const StartMonitor&) = delete;
  StartMonitor& operator=(const StartMonitor&) = delete;

  // Requires that the member has started.
  void Start();
  void AddTo(metrics::Page* page);

 private:
  using Time = std::chrono::steady_clock;

  // Returns false if the monitor must stop.
  [[nodiscard]] bool AwaitNextCheck();
  [[nodiscard]] std::vector<StartProblem> Check(net::EventLoop* loop);
  [[nodiscard]] Status CheckKeys(const Config& config);
  void Report(const std::vector<StartProblem>& problems);

  const Config& running_;
  const ConfigReader read_config_;
  // Only the monitor's thread uses these four.
  std::string key_command_ = running_.encryption_key.command;
  Time::time_point keys_checked_ = Time::now();
  Status keys_;
  std::string logged_;

  Mutex mutex_;
  ConditionVariable wake_;
  bool is_stopping_ KEEL_GUARDED_BY(mutex_) = false;
  bool is_requested_ KEEL_GUARDED_BY(mutex_) = false;
  std::string public_reason_ KEEL_GUARDED_BY(mutex_);  // empty: the member could start
  Time::time_point overdue_ KEEL_GUARDED_BY(mutex_) = Time::time_point::max();
  std::thread thread_;
};

}  // namespace keel::server
