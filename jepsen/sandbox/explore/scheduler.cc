#include "jepsen/sandbox/explore/scheduler.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <future>
#include <list>
#include <utility>

namespace keel::jepsen::explore {
namespace {

constexpr auto kSchedulerTick = std::chrono::milliseconds(3);
constexpr auto kProgressInterval = std::chrono::seconds(10);
constexpr size_t kHangLinesMax = 30;
constexpr size_t kWaitingRunsMax = 12;
// A member allocates about 200 MiB for its log and its reserve, and wants free space beside that.
constexpr uintmax_t kBytesPerMember = uintmax_t{512} << 20;

// The future is the last member, so its destructor waits for the thread before the rest is gone.
struct Job {
  size_t place = 0;
  Time began;
  RunControl control;
  std::future<Outcome> outcome;
};

}  // namespace

Scheduler::Scheduler(const Test* test, std::unique_ptr<TempDirectory> directory, bool is_fixture)
    : test_(test), directory_(std::move(directory)), is_fixture_(is_fixture) {}

Result<std::vector<Outcome>> Scheduler::Execute(const std::vector<RunOptions>& runs, size_t jobs) {
  std::error_code error;
  const uintmax_t room = std::filesystem::space(directory_->directory(), error).available;
  const size_t running_max =
      jobs == 1 ? 1
                : std::clamp<size_t>(room / kBytesPerMember, 2, std::max(jobs, kWaitingRunsMax));
  Duration busy_time = std::chrono::milliseconds(700);
  for (const auto& [role, time] : test_->usual_times) busy_time += 2 * time;
  std::vector<Outcome> outcomes(runs.size());
  std::list<Job> started;
  Status status;
  progress_shown_ = Now();
  for (size_t next = 0, done = 0; done < runs.size() && status.ok();
       ShowProgress(done, runs.size())) {
    if (next < runs.size() && (started.empty() || started.back().control.may_begin)) {
      Job& job = started.emplace_back();
      job.place = next++;
      job.control.directory = directory_->directory() + "/" + std::to_string(++run_count_);
      job.outcome = std::async(std::launch::async, ExecuteRun, std::cref(*test_), runs[job.place],
                               std::cref(job.control));
    }
    const auto busy = std::ranges::count_if(started, [&](const Job& job) {
      return job.control.may_begin && Now() < job.began + busy_time;
    });
    Job& last = started.back();
    if (!last.control.may_begin && std::cmp_less(busy, jobs) && started.size() <= running_max) {
      last.began = Now();
      last.control.may_begin = true;
    }
    if (!interrupt_.Sleep(kSchedulerTick) || (is_fixture_ && HasFixtureLeft())) {
      status = Cancelled("interrupted");
    }
    std::erase_if(started, [&](Job& job) {
      if (job.outcome.wait_for(Duration()) != std::future_status::ready) return false;
      Outcome& outcome = outcomes[job.place] = job.outcome.get();
      if (outcome.status.code() == Code::kAborted) {
        const std::optional<Plan>& plan = outcome.options.plan;
        status = FailedPrecondition(outcome.status.message() +
                                    (plan ? ", in the run " + plan->ToString() : "") + ":\n" +
                                    outcome.trace.ToText(kHangLinesMax));
      }
      // All traces together would grow with the square of the program's calls.
      if (runs.size() > 1 && outcome.options.plan && !outcome.has_failed) {
        outcome.trace = {};
        outcome.outputs.clear();
      }
      done++;
      return true;
    });
  }
  for (Job& job : started) job.control.is_cancelled = true;
  KEEL_RETURN_IF_ERROR(status);
  return outcomes;
}

void Scheduler::ShowProgress(size_t done, size_t total) {
  if (is_fixture_ || Now() < progress_shown_ + kProgressInterval) return;
  progress_shown_ = Now();
  std::fprintf(stderr, "(%zu of %zu runs are done)\n", done, total);
}

}  // namespace keel::jepsen::explore
