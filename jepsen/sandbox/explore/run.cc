#include "jepsen/sandbox/explore/run.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "base/text.h"
#include "jepsen/sandbox/explore/holdings.h"
#include "jepsen/sandbox/explore/injector.h"
#include "jepsen/sandbox/explore/member.h"
#include "jepsen/sandbox/explore/proxy.h"
#include "net/io/system_clock.h"

namespace keel::jepsen::explore {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr auto kRunTick = milliseconds(2);
// The member deletes an expired key a moment later.
constexpr auto kExpiryDelay = seconds(1);
// A server is idle after so many looks in a row at which it has had nothing to do.
constexpr int kIdleLooks = 6;
constexpr auto kIdleLookInterval = milliseconds(10);
constexpr auto kIdleWaitMax = seconds(10);
constexpr auto kFirstCallWait = seconds(3);
// In real time, a server gets this long to catch up, so that a retry after a pause is no bug.
constexpr int kLaterChecks = 5;
constexpr auto kLaterCheckInterval = seconds(1);

class Run {
 public:
  Run(const Test& test, const RunControl& control, net::EventLoop* loop, Member* member,
      Outcome* outcome)
      : test_(test),
        control_(control),
        options_(outcome->options),
        loop_(loop),
        member_(member),
        outcome_(outcome),
        holdings_(test.wait_max),
        injector_(
            {options_.plan, options_.is_real_time, test.wait_max, &outcome->trace, &holdings_}),
        proxy_(loop, member, &injector_) {}

  // Runs everything before the check.
  void RunCommands() {
    WaitUntil([&] { return control_.may_begin.load(); });
    if (test_.Has(Role::kSetup) && !RunToEnd(Role::kSetup)) Fail(Describe(Role::kSetup));
    if (options_.has_only_check) return;
    Start(Role::kProgram);
    test_.Has(Role::kDriver) ? Drive() : AwaitProgram();
    injector_.ReleaseEvents();
    AwaitIdle();
    injector_.Finish();
    AwaitRival();
    WaitUntil([&] { return !injector_.SendLateWrite(); });
    if (options_.is_second_opinion && !test_.Has(Role::kDriver))
      EndHoldings(Holdings::Which::kOwnership);
    AwaitIdle();
  }

  void Check() {
    outcome_->has_failed = !RunToEnd(Role::kCheck);
    if (outcome_->has_failed && injector_.has_begun() && test_.Has(Role::kDriver))
      CheckAgainLater();
    outcome_->has_ended_ttl = holdings_.has_taken_key();
    outcome_->has_fault = injector_.has_begun();
    outcome_->has_taken_shortcut |= injector_.has_taken_shortcut();
    outcome_->too_long = holdings_.too_long();
    outcome_->ended_long = holdings_.ended_long();
    outcome_->callers = injector_.callers();
    for (const auto& [role, running] : running_)
      outcome_->outputs[role] = running.command->Output();
    // A verdict without a member says nothing about the program.
    if (const Status alive = member_->CheckRunning(); !alive.ok()) outcome_->status = alive;
  }

  // Serves the proxy and does what the fault needs. Returns false after the limit or an error.
  bool WaitUntil(const std::function<bool()>& condition, Duration limit = std::chrono::hours(24)) {
    for (const Time deadline = Now() + limit; outcome_->status.ok();) {
      if (condition()) return true;
      if (Now() >= deadline) break;
      if (control_.is_cancelled) outcome_->status = Cancelled("interrupted");
      RunLoop(loop_, kRunTick);
      proxy_.Pump();
      NoteEnds();
      if (!std::exchange(is_supervising_, true)) {
        Supervise();
        is_supervising_ = false;
      }
    }
    return false;
  }

 private:
  struct Running {
    std::unique_ptr<Command> command;
    Time began;
    bool is_stopped = false;  // by the sandbox
  };

  // ---- commands ----

  void Fail(const std::string& reason) {
    if (outcome_->status.ok()) outcome_->status = FailedPrecondition(reason);
  }
  void Tell(const std::string& event) { outcome_->trace.AddEvent(event); }
  [[nodiscard]] bool HasEnded(Role role) const { return outcome_->ends.contains(role); }
  [[nodiscard]] bool IsOk(Role role) const { return HasEnded(role) && outcome_->ends[role].is_ok; }
  [[nodiscard]] Role program() const {
    return running_.contains(Role::kRestart) ? Role::kRestart : Role::kProgram;
  }
  [[nodiscard]] std::string Describe(Role role) const {
    return "the " + NameOf(role) + " " + (HasEnded(role) ? outcome_->ends[role].words : "runs");
  }
  [[nodiscard]] Duration UsualTime(Role role) const {
    const auto found = test_.usual_times.find(IsProgram(role) ? Role::kProgram : role);
    return found == test_.usual_times.end() ? Duration() : found->second;
  }
  // A command that takes longer than this is taken to wait for something.
  [[nodiscard]] Duration PatienceWith(Role role) const { return seconds(1) + 3 * UsualTime(role); }

  void Start(Role role) {
    if (!outcome_->status.ok()) return;
    Launch launch{.role = role,
                  .log_path = control_.directory + "/" + std::to_string(++starts_) + ".log",
                  .variables = {"KEEL_RUN_DIR=" + control_.directory + "/files",
                                "KEEL_RUN_PORT=" + std::to_string(member_->spare_port())}};
    if (role == Role::kCheck) launch.variables.push_back("KEEL_RIVAL_RAN=" + rival_ran_);
    const auto start = [&]() -> Status {
      KEEL_ASSIGN_OR_RETURN(launch.endpoint, proxy_.EndpointOf(role));
      KEEL_ASSIGN_OR_RETURN(auto command, test_.launcher(launch));
      running_[role] = {std::move(command), Now()};
      outcome_->ends.erase(role);
      return {};
    };
    if (const Status started = start(); !started.ok()) Fail(std::string(started.message()));
  }

  void NoteEnds() {
    for (auto& [role, running] : running_) {
      std::optional<Command::End> end = HasEnded(role) ? std::nullopt : running.command->Poll();
      if (!end) continue;
      outcome_->ends[role] = running.is_stopped ? Command::End{false, "is killed"} : *end;
      outcome_->times[role] = Now() - running.began;
      if (role != Role::kSetup && role != Role::kCheck) Tell(Describe(role));
      if (role != Role::kRival || MustRepeatRival()) continue;
      std::ofstream marker(control_.directory + "/files/rival-has-ended");
      if (test_.Has(Role::kDriver) && !running_.contains(Role::kDriver)) rival_ran_ = "before";
    }
  }

  // A rival that is a client of the program fails while that does not serve yet.
  [[nodiscard]] bool MustRepeatRival() const {
    return test_.Has(Role::kDriver) && test_.does_rival_succeed && rival_ran_ == "during" &&
           !IsOk(Role::kRival);
  }

  // A function cannot be killed, but it returns when all its calls fail.
  void Stop(Role role) {
    running_.at(role).is_stopped = true;
    running_.at(role).command->Kill();
    proxy_.SetCutOff(role, true);
    const auto has_ended = [&] { return HasEnded(role); };
    const bool has_returned = WaitUntil(has_ended, seconds(2) + 3 * PatienceWith(role));
    if (!has_returned || role != Role::kProgram) proxy_.SetCutOff(role, false);
    if (has_returned || !outcome_->status.ok()) return;
    if (WaitUntil(has_ended, test_.timeout)) {
      Fail("the " + NameOf(role) + " goes on although all its calls fail, so it cannot be killed");
    } else if (outcome_->status.ok()) {
      outcome_->status = {Code::kAborted, "the " + NameOf(role) + " hangs, and cannot be killed"};
    }
  }

  // Returns whether the command has succeeded. The time of a fault does not count against it.
  bool Await(Role role) {
    const bool is_hasty = (options_.plan && !options_.is_real_time) || options_.has_only_check;
    const Duration limit =
        is_hasty ? std::min(test_.timeout, seconds(2) + 3 * PatienceWith(role)) : test_.timeout;
    WaitUntil([&] {
      const Time began = std::max({running_.at(role).began, injector_.outage_time(), fault_ended_});
      return HasEnded(role) || Now() > began + limit + holdings_.longest();
    });
    if (HasEnded(role) || !outcome_->status.ok()) return IsOk(role);
    const std::string words = "has not ended after " + ShowSeconds(limit + holdings_.longest());
    outcome_->hangs.push_back("the " + NameOf(role) + " " + words);
    outcome_->has_taken_shortcut |= limit < test_.timeout;
    Tell(outcome_->hangs.back());
    Stop(role);
    outcome_->ends[role].words = words;
    if (!options_.plan)
      Fail(Describe(role) + (role == Role::kProgram ? ": a server needs --drive" : ""));
    return false;
  }

  bool RunToEnd(Role role) {
    Start(role);
    return Await(role);
  }

  // ---- the steps of a run ----

  void AwaitProgram() {
    if (Await(Role::kProgram)) return;
    if (!options_.plan) return Fail(Describe(Role::kProgram));
    Restart();
    if (Await(Role::kRestart) || !options_.is_second_opinion) return;
    if (!EndHoldings(Holdings::Which::kOthers)) return;
    Tell("the program is started again");
    RunToEnd(Role::kRestart);
  }

  void Restart() {
    if (!outcome_->status.ok()) return;
    running_.at(Role::kProgram).command->Kill();  // Its children may have survived it.
    const bool keeps_keys = options_.is_second_opinion;
    EndHoldings(keeps_keys ? Holdings::Which::kOwnership : Holdings::Which::kAll);
    Tell("the program is started again");
    Start(Role::kRestart);
    fault_ended_ = Now();
  }

  void Drive() {
    AwaitStart();
    outcome_->has_called_before_driver = injector_.callers().contains(Role::kProgram);
    if (RunToEnd(Role::kDriver)) return;
    if (!options_.plan)
      return Fail(Describe(Role::kDriver) +
                  ". It must retry until the program answers, and needs single quotes around "
                  "$KEEL_RUN_PORT");
    AwaitStart();
    Tell("the driver is started again");
    RunToEnd(Role::kDriver);
  }

  void AwaitStart() {
    if (test_.calls_before_driver) {
      WaitUntil([&] { return injector_.callers().contains(program()); },
                test_.usual_times.empty() ? kFirstCallWait : kIdleWaitMax);
    }
    AwaitIdle();
  }

  void CheckAgainLater() {
    outcome_->has_taken_shortcut |= !options_.is_real_time;
    for (int i = 0; i < kLaterChecks && options_.is_real_time && outcome_->has_failed; i++) {
      WaitUntil([] { return false; }, kLaterCheckInterval);
      outcome_->has_failed = !RunToEnd(Role::kCheck);
    }
  }

  // A server shows no other sign that it is ready, or has done its work.
  void AwaitIdle() {
    if (!test_.Has(Role::kDriver)) return;
    const Time began = Now();
    for (int looks = 0; looks < kIdleLooks && outcome_->status.ok(); looks++) {
      const Time before = Now();
      WaitUntil([] { return false; }, kIdleLookInterval);
      const Time disturbed = std::max(injector_.outage_time(), fault_ended_);
      if (!outcome_->status.ok() || Now() > std::max(began, disturbed) + kIdleWaitMax) return;
      const bool is_busy = std::max(disturbed, outcome_->trace.progress_time()) > before ||
                           holdings_.HasClaim() || proxy_.IsProgramWaiting() ||
                           running_.at(program()).command->IsBusy();
      if (is_busy) looks = -1;
    }
  }

  void AwaitRival() {
    if (!test_.Has(Role::kRival)) return;
    if (!running_.contains(Role::kRival)) Start(Role::kRival);
    // A program that could not release its lock has left the rival waiting.
    if (options_.plan && !options_.is_real_time && !test_.Has(Role::kDriver) &&
        !WaitUntil([&] { return HasEnded(Role::kRival); }, PatienceWith(Role::kRival))) {
      EndHoldings(Holdings::Which::kAll);
    }
    Await(Role::kRival);
    if (!MustRepeatRival()) return;
    Tell("the rival is started again");
    rival_ran_ = "after";
    RunToEnd(Role::kRival);
  }

  // ---- faults ----

  void Supervise() {
    if (injector_.is_due()) {
      ActOnFault();
      injector_.Resume();
      fault_ended_ = Now();
    }
    const Role foreground = test_.Has(Role::kDriver) ? Role::kDriver : program();
    if (injector_.holds_events() && running_.contains(foreground) &&
        Now() > std::max(fault_ended_, running_[foreground].began) + PatienceWith(foreground)) {
      injector_.ReleaseEvents();
    }
    if (!options_.is_real_time && holdings_.EndLostClaims(member_)) {
      outcome_->has_taken_shortcut = true;
      Tell("the claim ends, because nobody knows of it");
    }
    if (options_.is_second_opinion && program() == Role::kRestart && !HasEnded(foreground) &&
        Now() >
            std::max(fault_ended_, outcome_->trace.progress_time()) + PatienceWith(foreground)) {
      EndHoldings(Holdings::Which::kOthers);
    }
    if (!test_.Has(Role::kDriver) || program() == Role::kRestart || !HasEnded(program())) return;
    if (injector_.has_begun()) return Restart();
    Fail(Describe(Role::kProgram) + ", but with --drive it must keep running");
  }

  void ActOnFault() {
    const Fault fault = options_.plan->fault;
    if (fault == Fault::kKillBefore || fault == Fault::kKillAfter) return Stop(Role::kProgram);
    if (IsPause(fault)) EndHoldings(Holdings::Which::kShort);
    if (test_.Has(Role::kDriver) && !test_.does_rival_call) injector_.ServeOthers();
    if (test_.Has(Role::kRival)) {
      rival_ran_ = "during";
      Start(Role::kRival);
      // It may have more work now than it has had after the program.
      const Duration patience =
          seconds(options_.is_real_time ? 10 : 2) + PatienceWith(Role::kRival);
      if (!WaitUntil([&] { return HasEnded(Role::kRival); }, patience)) {
        outcome_->has_rival_waited = true;
        Tell("the rival waits for the program");
      }
    }
    if (fault == Fault::kCompacted) Compact();
    if (IsPause(fault)) outcome_->has_outwaited_call = injector_.HasGivenUp();
  }

  // A watch can miss only revisions that exist. The member keeps its history for the check.
  void Compact() {
    etcdserverpb::PutRequest put;
    put.set_key("keel-sandbox/another-client");
    etcdserverpb::DeleteRangeRequest erase;
    erase.set_key(put.key());
    etcdserverpb::DeleteRangeResponse erased;
    Status status = member_->Call("/etcdserverpb.KV/Put", put);
    if (status.ok()) status = member_->Call("/etcdserverpb.KV/DeleteRange", erase, &erased);
    if (!status.ok()) return Fail("the sandbox cannot write: " + std::string(status.message()));
    injector_.Compact(erased.header().revision());
    Tell("the watch ends as compacted");
  }

  // Lets the time pass in which the program renews nothing. Returns whether anything has ended.
  bool EndHoldings(Holdings::Which which) {
    Result<std::vector<std::string>> ended = Unavailable("no shortcut");
    if (!options_.is_real_time) ended = holdings_.Take(which, member_);
    if (ended.ok()) {
      outcome_->has_taken_shortcut |= !ended->empty();
    } else {
      WaitUntil([&] { return Now() > holdings_.End() + kExpiryDelay; }, 2 * test_.wait_max);
      ended = holdings_.Take(which, nullptr);
    }
    for (const std::string& holding : *ended) Tell(holding + " ends");
    return !ended->empty();
  }

  const Test& test_;
  const RunControl& control_;
  const RunOptions options_;
  net::EventLoop* const loop_;
  Member* const member_;
  Outcome* const outcome_;
  Holdings holdings_;
  Injector injector_;
  Proxy proxy_;
  std::map<Role, Running> running_;
  size_t starts_ = 0;
  std::string rival_ran_ = "after";
  Time fault_ended_;
  bool is_supervising_ = false;
};

}  // namespace

Outcome ExecuteRun(const Test& test, const RunOptions& options, const RunControl& control) {
  Outcome outcome{.options = options};
  std::error_code error;
  std::filesystem::create_directories(control.directory + "/files", error);
  {
    const net::SystemClock clock;
    net::EventLoop loop(&clock);
    const auto member = Member::Start({test.server, control.directory, &loop});
    outcome.status = member.status();
    std::optional<Run> run;
    if (member.ok()) run.emplace(test, control, &loop, member->get(), &outcome).RunCommands();
    if (options.absent_runs != nullptr) --*options.absent_runs;
    if (run && options.absent_runs != nullptr)
      run->WaitUntil([&] { return *options.absent_runs <= 0; });
    if (run) run->Check();
  }
  std::filesystem::remove_all(control.directory, error);
  return outcome;
}

}  // namespace keel::jepsen::explore
