// The threads on which the roles of one member run, and the order in which they end.
//
// core: the Raft core and the peers' sockets. clients: the clients' sockets, the services and the
// health checks; each connection stays on one. wal: the log. apply: the state. pool: blocking work
// of the node. transfer: snapshots and old log entries for members that catch up. reads: short
// blocking work of clients, in order. readers: gets, and the first slice of each scan. scans: long
// ranges and hashes, with low priority. logins: the hashing of passwords. renewals: the permissions
// of lease renewals. metrics: the text of /metrics, and the reads of probes. bulk: snapshots for
// clients, large JSON replies and the scrubber, with low priority. The member owns the threads;
// they start at once.
//
// Each role has its own thread and its own Asio loop, so a role that blocks delays no other.
#pragma once

#include <ctime>
#include <deque>
#include <map>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/run_on.h"
#include "net/io/event_loop.h"
#include "server/node/messages/roles.h"

namespace keel::server {

class RoleThread {
 public:
  // The niceness of threads with low priority: the operating system prefers the others.
  static constexpr int kLowPriority = 10;
  // `name` is shown by tools such as top and has at most 15 characters. `niceness` is added to that
  // of the process.
  RoleThread(const char* name, const Clock* clock, int niceness = 0);
  ~RoleThread() { Stop(); }
  RoleThread(const RoleThread&) = delete;
  RoleThread& operator=(const RoleThread&) = delete;

  [[nodiscard]] net::EventLoop* executor() { return &executor_; }
  // Ends the thread after the tasks that are queued now. Later tasks are destroyed with this
  // object.
  void Stop();
  // Returns 0 after the thread has ended. Any thread may call it.
  [[nodiscard]] double CpuSeconds() const;

  // Runs `work` on the thread and waits for it. Must not be called from a task of the same thread.
  template <class Work>
  auto Run(Work work) {
    return RunOn(&executor_, std::move(work));
  }

 private:
  net::EventLoop executor_;
  std::thread thread_;
  clockid_t cpu_clock_ = 0;
};

// The threads of the archive. They are separate, so that a slow archive delays nothing else.
struct ArchiveThreads {
  explicit ArchiveThreads(const Clock* clock)
      : ship("keel-archive", clock),
        base("keel-arch-base", clock, RoleThread::kLowPriority),
        check("keel-arch-check", clock, RoleThread::kLowPriority),
        mark("keel-arch-mark", clock, RoleThread::kLowPriority),
        rehearsal("keel-rehearsal", clock, RoleThread::kLowPriority) {}
  void Stop() {
    rehearsal.Stop();
    ship.Stop();
    base.Stop();
    check.Stop();
    mark.Stop();
  }

  RoleThread ship;
  RoleThread base;
  RoleThread check;
  RoleThread mark;
  RoleThread rehearsal;
};

struct RoleThreads {
  RoleThreads(const Clock* clock, size_t client_threads);

  [[nodiscard]] node::Roles roles() {
    return {core.executor(), wal.executor(), apply.executor(), pool.executor(),
            transfer.executor()};
  }
  // Returns the CPU time of the roles that every write passes, by their names.
  [[nodiscard]] std::map<std::string, double> CpuSeconds() const;
  void Stop();

  RoleThread core;
  std::deque<RoleThread> clients;
  RoleThread wal;
  RoleThread apply;
  RoleThread pool;
  RoleThread transfer;
  RoleThread reads;
  RoleThread logins;
  RoleThread renewals;
  RoleThread metrics;
  RoleThread memory;
  RoleThread archive_probe;
  RoleThread bulk;
  std::deque<RoleThread> readers;
  std::deque<RoleThread> scans;
};

// Rotates the list, so that each client thread prefers a different one of the threads.
[[nodiscard]] std::vector<Executor*> ExecutorsOf(std::deque<RoleThread>* threads,
                                                 size_t client_thread);

}  // namespace keel::server
