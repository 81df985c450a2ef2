// Test members for the tests of tests/support/raft/invariants.h. A test can report their inputs,
// outputs and writes to the checker truthfully, falsely or not at all.
//
// The cores themselves are real and correct; only the reports to the checker are wrong. The checker
// must outlive its members. One thread.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/raft/builders.h"
#include "tests/support/raft/invariants.h"

namespace keel::raft {

inline Options BenchOptions(NodeId id, uint64_t boot = 1) {
  Options options;
  options.id = id;
  options.boot = BootId(boot);
  options.seed = id.value();
  return options;
}

// One core with a minimal driver.
class BenchMember {
 public:
  BenchMember(ClusterChecker* checker, NodeId id, const Config& config, std::vector<Entry> log = {},
              Vote vote = {}, bool damaged = false)
      : checker_(checker) {
    InitialState past({.last = {}, .config = Shared(config)});
    for (const Entry& entry : log) past.Add(entry);
    past.vote = vote;
    past.damaged = damaged;
    Persist disk{.id = PersistId(1), .vote = vote, .entries = std::move(log)};
    checker->OnDurable(id, disk);
    core_ = std::make_unique<Raft>(BenchOptions(id), std::move(past));
    checker->OnStart(*core_);
    Take(Tick{});  // the first event sets the core's clock
  }
  // Creates a member with the given options and its own checker.
  BenchMember(const Options& options, const Config& config)
      : own_checker_(std::make_unique<ClusterChecker>()), checker_(own_checker_.get()) {
    core_ = std::make_unique<Raft>(options, InitialState({.last = {}, .config = Shared(config)}));
    checker_->OnStart(*core_);
    Take(Tick{});
  }

  [[nodiscard]] ClusterChecker& checker() { return *checker_; }
  [[nodiscard]] const Raft& core() const { return *core_; }
  [[nodiscard]] Raft& core() { return *core_; }
  [[nodiscard]] Instant now() const { return now_; }
  void Pass(DurationMs duration_ms) { now_ = now_ + duration_ms; }

  // Passes the event to the core without a report to the checker.
  Output& Secretly(Event event) {
    core_->Step(std::vector<Input>{{now_, std::move(event)}}, out_);
    for (const std::vector<Message>* sent : {&out_.send_now, &out_.send_after_persist}) {
      for (const Message& message : *sent) {
        if (const auto* request = std::get_if<VoteRequest>(&message.body)) requested_ = *request;
      }
    }
    return out_;
  }
  // Passes the event to the core and reports it truthfully.
  Output& Take(const Event& event) {
    checker_->OnInput(*core_, {now_, event});
    Secretly(event);
    checker_->OnStep(*core_, out_);
    return out_;
  }
  // Tells the core that its last write has completed. If `really` is false, the disk of the checker
  // does not contain the write.
  Output& Persisted(bool really = true) {
    const Persist done = out_.persist;
    if (really) checker_->OnDurable(core_->id(), done);
    return Take(PersistDone{done.id});
  }
  void Send(const std::vector<Message>& messages) {
    for (const Message& message : messages) checker_->OnSend(message);
  }
  // Waits until the member campaigns, and then sends it the votes that it needs.
  void BecomeLeaderWith(NodeId supporter) {
    now_ = now_ + 10'000;
    Take(Tick{});
    while (core_->role() == Role::kFollower) {
      now_ = out_.wake_at;
      Take(Tick{});
    }
    Take(Ballot(supporter));
    Persisted();
    Take(Ballot(supporter));
  }
  // Returns a reply that grants the member's last vote request.
  [[nodiscard]] Message Ballot(NodeId from) const {
    return {from, core_->id(), core_->term(),
            VoteReply{.pre = requested_.pre,
                      .granted = true,
                      .for_term = requested_.for_term,
                      .round = requested_.round}};
  }
  [[nodiscard]] Message Reply(NodeId from, Index match, Health health = Health::kWhole) const {
    return {from, core_->id(), core_->term(),
            AppendReply{.success = true, .health = health, .boot = BootId(1), .match = match}};
  }

 private:
  std::unique_ptr<ClusterChecker> own_checker_;  // null if the test owns the checker
  ClusterChecker* checker_;
  std::unique_ptr<Raft> core_;
  Instant now_{1};
  VoteRequest requested_;
  Output out_;
};

inline std::vector<std::string> RulesOf(const ClusterChecker& checker) {
  std::vector<std::string> rules;
  for (const Violation& violation : checker.violations()) rules.emplace_back(violation.rule);
  return rules;
}

}  // namespace keel::raft
