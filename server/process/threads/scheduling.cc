#include "server/process/threads/scheduling.h"

#include <sched.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "server/log/log.h"

namespace keel::server {

Status ScheduleInBatches(bool batches) {
  const int policy = batches ? SCHED_BATCH : SCHED_OTHER;
  const sched_param parameters{};
  std::error_code error;
  for (std::filesystem::directory_iterator task("/proc/self/task", error), end;
       !error && task != end; task.increment(error)) {
    const int thread = std::atoi(task->path().filename().c_str());
    const int now = ::sched_getscheduler(thread);
    if (now != SCHED_OTHER && now != SCHED_BATCH) continue;
    // A thread that has ended in the meantime does not matter.
    if (::sched_setscheduler(thread, policy, &parameters) != 0 && errno != ESRCH) {
      return ErrnoStatus(errno, "sched_setscheduler");
    }
  }
  return error ? ErrnoStatus(error.value(), "/proc/self/task") : Status();
}

bool HasDefaultScheduling() { return ::sched_getscheduler(0) == SCHED_OTHER; }

void Scheduling::Start() {
  last_work_done_ = options_.work_done();
  PollLater();
}

void Scheduling::PollLater() {
  options_.executor->PostAfter(options_.poll_every_us, [this] { Poll(); });
}

void Scheduling::Poll() {
  PollLater();
  const uint64_t done = options_.work_done();
  const uint64_t more = done - last_work_done_;
  last_work_done_ = done;
  if (more > options_.high_load) {
    calm_polls_seen_ = 0;
    if (!batches_) options_.set(batches_ = true);
    return;
  }
  if (!batches_ || more >= options_.high_load / 2) {
    calm_polls_seen_ = 0;
    return;
  }
  if (++calm_polls_seen_ < options_.calm_polls) return;
  options_.set(batches_ = false);
}

std::unique_ptr<Scheduling> StartScheduling(Executor* executor,
                                            std::function<uint64_t()> work_done) {
  if (!HasDefaultScheduling()) return nullptr;
  const auto set_policy = [](bool batches) {
    const Status set = ScheduleInBatches(batches);
    if (!set.ok()) {
      KEEL_LOG(kWarning, "no_batch_scheduling").Text("reason", set.message());
    }
  };
  auto scheduling = std::make_unique<Scheduling>(Scheduling::Options{
      .executor = executor, .work_done = std::move(work_done), .set = set_policy});
  scheduling->Start();
  return scheduling;
}

}  // namespace keel::server
