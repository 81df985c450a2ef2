#include "server/process/start/start_monitor.h"

#include <pthread.h>

#include "base/text.h"
#include "net/io/system_clock.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr std::chrono::milliseconds kStartCheckPauseMin(500);
constexpr std::chrono::milliseconds kStartCheckPauseMax(60'000);
constexpr std::chrono::minutes kStartCheckTimeout(3);
// A key command may call a service that bills or audits each request.
constexpr std::chrono::minutes kKeyCommandPause(60);
constexpr std::chrono::minutes kFailedKeyCommandPause(1);

}  // namespace

StartMonitor::~StartMonitor() {
  {
    const MutexLock lock(&mutex_);
    is_stopping_ = true;
  }
  wake_.NotifyOne();
  if (thread_.joinable()) thread_.join();
}

// The loop needs file descriptors, so it is not created later, when there may be none left.
void StartMonitor::Start() {
  thread_ = std::thread([this] {
    ::pthread_setname_np(::pthread_self(), "keel-check");
    const net::SystemClock clock;
    net::EventLoop loop(&clock);
    while (AwaitNextCheck()) Report(Check(&loop));
  });
}

bool StartMonitor::AwaitNextCheck() {
  const auto earliest = ConditionVariable::After(kStartCheckPauseMin);
  const auto latest = ConditionVariable::After(kStartCheckPauseMax);
  const MutexLock lock(&mutex_);
  while (!is_stopping_ && wake_.WaitUntil(&mutex_, is_requested_ ? earliest : latest)) continue;
  is_requested_ = false;
  overdue_ = Time::now() + kStartCheckTimeout;
  return !is_stopping_;
}

std::vector<StartProblem> StartMonitor::Check(net::EventLoop* loop) {
  const Result<Config> config = read_config_();
  if (!config.ok()) {
    return {StartProblem{.reason = std::string(config.status().message()),
                         .public_reason = "its flags are invalid or cannot be read"}};
  }
  return FindStartProblems(*config,
                           {.loop = loop, .running = &running_, .keys = CheckKeys(*config)});
}

Status StartMonitor::CheckKeys(const Config& config) {
  const std::string& command = config.encryption_key.command;
  const bool is_recent =
      Time::now() - keys_checked_ < (keys_.ok() ? kKeyCommandPause : kFailedKeyCommandPause);
  if (!command.empty() && command == key_command_ && is_recent) return keys_;
  const auto must_stop = [this] {
    const MutexLock lock(&mutex_);
    return is_stopping_;
  };
  keys_ = LoadDirectoryKeys(config, must_stop).status();
  key_command_ = command;
  keys_checked_ = Time::now();
  return keys_;
}

void StartMonitor::Report(const std::vector<StartProblem>& problems) {
  std::vector<std::string> reasons;
  std::vector<std::string> public_reasons;
  for (const StartProblem& problem : problems) {
    reasons.push_back(problem.reason);
    public_reasons.push_back(problem.public_reason);
  }
  std::string label = metrics::ToLabel(Join(public_reasons, "; "));
  {
    const MutexLock lock(&mutex_);
    if (is_stopping_) return;
    public_reason_ = std::move(label);
    overdue_ = Time::time_point::max();
  }
  const std::string reason = Join(reasons, "; ");
  if (std::exchange(logged_, reason) == reason) return;
  if (problems.empty()) {
    KEEL_LOG(kInfo, "start_check_passed").Word("name", running_.name);
  } else {
    KEEL_LOG(kError, "start_check_failed").Text("reason", reason);
  }
}

void StartMonitor::AddTo(metrics::Page* page) {
  const MutexLock lock(&mutex_);
  const std::string reason =
      Time::now() > overdue_ ? "reading its files does not end" : public_reason_;
  page->Add(
      {"keel_start_check_failed", "1 while this member could not start again, with the reason."},
      reason.empty() ? 0 : 1, {{"reason", reason}});
  if (!std::exchange(is_requested_, true)) wake_.NotifyOne();
}

}  // namespace keel::server
