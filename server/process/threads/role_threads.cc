#include "server/process/threads/role_threads.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "server/config/machine.h"
#include "server/log/crash_report.h"
#include "server/process/threads/allocator.h"

namespace keel::server {

namespace {

// Failures are harmless here.
void LowerThreadPriority(int niceness) {
  (void)!::nice(niceness);  // on Linux, this changes only the calling thread
  UseOwnArena();
}

}  // namespace

RoleThread::RoleThread(const char* name, const Clock* clock, int niceness)
    : executor_(clock), thread_([this, niceness] {
        if (niceness != 0) LowerThreadPriority(niceness);
        const SignalStack stack;
        executor_.Run();
      }) {
  ::pthread_setname_np(thread_.native_handle(), name);
  ::pthread_getcpuclockid(thread_.native_handle(), &cpu_clock_);
}

double RoleThread::CpuSeconds() const {
  timespec time{};
  if (::clock_gettime(cpu_clock_, &time) != 0) return 0;
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

void RoleThread::Stop() {
  if (!thread_.joinable()) return;
  // Posted as a task, so that it runs after all queued tasks and not before Run() has started.
  executor_.Post([this] { executor_.Stop(); });
  thread_.join();
}

RoleThreads::RoleThreads(const Clock* clock, size_t client_threads)
    : core("keel-core", clock),
      wal("keel-wal", clock),
      apply("keel-apply", clock),
      pool("keel-pool", clock),
      transfer("keel-transfer", clock),
      reads("keel-reads", clock),
      logins("keel-logins", clock),
      renewals("keel-renewals", clock),
      metrics("keel-metrics", clock),
      memory("keel-memory", clock),
      archive_probe("keel-arch-probe", clock),
      bulk("keel-bulk", clock, RoleThread::kLowPriority) {
  for (size_t i = 0; i < client_threads; ++i) {
    clients.emplace_back(("keel-client-" + std::to_string(i)).c_str(), clock);
  }
  // These often wait for the disk, so there are more of them than cores.
  const uint64_t reader_count = std::min<uint64_t>(2 * Cores(), 16);
  while (readers.size() < reader_count) readers.emplace_back("keel-reader", clock);
  // Scans may use half of the cores. One thread sends all their data, which limits the gain.
  const uint64_t count = std::clamp<uint64_t>(Cores() / 2, 1, 4);
  while (scans.size() < count) scans.emplace_back("keel-scan", clock, RoleThread::kLowPriority);
}

std::vector<Executor*> ExecutorsOf(std::deque<RoleThread>* threads, size_t client_thread) {
  std::vector<Executor*> executors;
  for (size_t i = 0; i < threads->size(); ++i) {
    executors.push_back((*threads)[(client_thread + i) % threads->size()].executor());
  }
  return executors;
}

std::map<std::string, double> RoleThreads::CpuSeconds() const {
  std::map<std::string, double> seconds = {
      {"core", core.CpuSeconds()}, {"wal", wal.CpuSeconds()}, {"apply", apply.CpuSeconds()}};
  for (size_t i = 0; i < clients.size(); ++i) {
    seconds["client-" + std::to_string(i)] = clients[i].CpuSeconds();
  }
  return seconds;
}

void RoleThreads::Stop() {
  // The queued hashes could take a minute, and nobody waits for them any more.
  logins.executor()->Stop();
  archive_probe.Stop();
  memory.Stop();
  for (RoleThread& thread : clients) thread.Stop();
  for (RoleThread& thread : readers) thread.Stop();
  for (RoleThread& thread : scans) thread.Stop();
  for (RoleThread* thread :
       {&reads, &logins, &renewals, &metrics, &bulk, &transfer, &pool, &apply, &wal, &core}) {
    thread->Stop();
  }
}

}  // namespace keel::server
