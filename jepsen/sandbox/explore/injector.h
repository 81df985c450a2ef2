// Records the calls that pass the proxy, and gives one of them its fault.
//
// The injector only holds, drops and refuses messages. If a fault also needs processes, as a kill
// or a rival does, it becomes due, and the run does that part. Use it on the run's thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "jepsen/sandbox/explore/faults.h"
#include "jepsen/sandbox/explore/holdings.h"
#include "jepsen/sandbox/explore/proxy.h"
#include "jepsen/sandbox/explore/trace.h"

namespace keel::jepsen::explore {

class Injector final : public Gatekeeper {
 public:
  struct Options {
    std::optional<Plan> plan;
    bool is_real_time = false;
    Duration wait_max{};
    Trace* trace = nullptr;
    Holdings* holdings = nullptr;
  };
  explicit Injector(Options options) : options_(std::move(options)) {}

  void OnRequest(const ExchangePtr& exchange) override;
  void OnReply(const ExchangePtr& exchange) override;
  void OnEnd(const ExchangePtr& exchange) override;
  Gates Decide(const ExchangePtr& exchange) override;

  [[nodiscard]] bool has_begun() const { return target_ != nullptr; }
  [[nodiscard]] bool has_taken_shortcut() const { return has_taken_shortcut_; }
  [[nodiscard]] const std::set<Role>& callers() const { return callers_; }
  // The last time at which an outage has kept the program waiting.
  [[nodiscard]] Time outage_time() const { return outage_time_; }

  // While this is true, the call waits for the run, which then calls Resume.
  [[nodiscard]] bool is_due() const { return stage_ == Stage::kDue; }
  void Resume();
  // During a pause, lets the program make other calls, so that it can serve the rival.
  void ServeOthers() { serves_others_ = true; }
  // Ends the fault's watch as compacted, and any later one that begins before `revision`.
  void Compact(int64_t revision);
  [[nodiscard]] bool holds_events() const { return stage_ == Stage::kHoldingEvents; }
  void ReleaseEvents();
  // Returns whether the client no longer waits for the call.
  [[nodiscard]] bool HasGivenUp() const;
  // Ends an outage, and delivers the held events. No fault begins afterwards.
  void Finish();
  // Lets a late write go. Returns whether it is still under way.
  bool SendLateWrite();

 private:
  enum class Stage : uint8_t { kWaiting, kActive, kDue, kHoldingEvents, kOver };
  // The watchers of one of the program's streams.
  struct Watchers {
    std::deque<int64_t> start_revisions;  // of those that the member has not confirmed yet
    std::set<int64_t> compacted;          // the ids of those that get no more replies
  };

  [[nodiscard]] Fault fault() const { return options_.plan->fault; }
  [[nodiscard]] bool IsAttempt(const Exchange& exchange) const;
  [[nodiscard]] bool IsFailing() const;
  void OnWatchReply(const ExchangePtr& exchange);
  void EndWatch(const ExchangePtr& exchange);
  Gates DecideFailure(const ExchangePtr& exchange);
  [[nodiscard]] bool FollowsLateWrite(const Exchange& exchange) const;

  const Options options_;
  Stage stage_ = Stage::kWaiting;
  ExchangePtr target_;  // the first attempt of the call with the fault
  // The attempts of that call which the fault still holds, and the program's streams of watches.
  std::set<ExchangePtr> attempts_;
  std::map<ExchangePtr, Watchers> watchers_;
  std::set<Role> callers_;
  bool has_watch_ = false;
  bool serves_others_ = false;
  bool is_acknowledged_ = false;  // the session has moved past the call
  bool has_taken_shortcut_ = false;
  Time outage_time_;
  std::optional<Time> late_write_sent_;
  int64_t compacted_revision_ = 0;
};

}  // namespace keel::jepsen::explore
