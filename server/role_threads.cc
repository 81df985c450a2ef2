#include "server/role_threads.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "server/file_limit.h"

namespace keel::server {

RoleThread::RoleThread(const char* name, const Clock* clock, int niceness)
    : executor_(clock), thread_([this, niceness] {
        // On Linux, nice() changes only the calling thread. A failure is harmless.
        if (niceness != 0) (void)!::nice(niceness);
        executor_.Run();
      }) {
  ::pthread_setname_np(thread_.native_handle(), name);
}

void RoleThread::Stop() {
  if (!thread_.joinable()) return;
  // Posted as a task, so that it runs after all queued tasks and not before Run() has started.
  executor_.Post([this] { executor_.Stop(); });
  thread_.join();
}

RoleThreads::RoleThreads(const Clock* clock, size_t client_threads)
    : core(clock),
      wal(clock),
      apply(clock),
      pool("keel-pool", clock),
      reads("keel-reads", clock),
      logins("keel-logins", clock),
      schemas("keel-schemas", clock),
      metrics("keel-metrics", clock),
      bulk("keel-bulk", clock, RoleThread::kLowPriority) {
  std::vector<net::LoopGroup::Member> loops = {
      {.loop = &apply, .name = "apply"},
      {.loop = &wal, .name = "wal"},
      {.loop = &core, .name = "core", .never_blocks = true}};
  for (size_t i = 0; i < client_threads; ++i) {
    loops.push_back({.loop = &clients.emplace_back(clock), .name = "client-" + std::to_string(i)});
  }
  workers.emplace(loops, "keel-worker");
  // Scans may use half of the cores. One thread sends all their data, which limits the gain.
  const uint64_t count = std::clamp<uint64_t>(Cores() / 2, 1, 4);
  while (scans.size() < count) scans.emplace_back("keel-scan", clock, RoleThread::kLowPriority);
}

std::vector<Executor*> RoleThreads::ScanExecutors(size_t client_thread) {
  std::vector<Executor*> executors;
  for (size_t i = 0; i < scans.size(); ++i) {
    executors.push_back(scans[(client_thread + i) % scans.size()].executor());
  }
  return executors;
}

void RoleThreads::Stop() {
  for (net::EventLoop& loop : clients) net::LoopGroup::Stop(&loop);
  for (RoleThread& thread : scans) thread.Stop();
  for (RoleThread* thread : {&reads, &logins, &schemas, &metrics, &bulk, &pool}) thread->Stop();
  workers->StopAll();
}

}  // namespace keel::server
