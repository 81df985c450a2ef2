// Runs several event loops on as many threads, so that a thread can follow its work from one loop
// to the next instead of waking another thread.
//
// Waking a thread can take as long as a sync, and the data must then move to another processor's
// cache. So if a task calls Defer on an idle loop of the group, and its own loop has nothing more
// to do, its thread continues with that loop. Otherwise the loop is woken as usual, so busy loops
// keep their threads and run in parallel.
//
// Each loop runs on one thread at a time, and each thread runs one loop at a time. So there is
// always a thread for an idle loop, however long the others block. The free threads sleep in one
// epoll set, which contains the sets of the loops.
//
// A thread outside the group owns it.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "net/event_loop.h"

namespace keel::net {

class LoopGroup {
 public:
  struct Member {
    EventLoop* loop = nullptr;
    std::string name;
    // If this loop never blocks, the tasks that it defers may wait for a few of its turns.
    bool never_blocks = false;
  };
  struct Options {
    const char* thread_name = "";  // at most 15 characters
    bool counts_cpu_time = false;  // costs a system call each time that a loop becomes idle
  };
  // Starts the threads. The loops must be of the kind Loop::kOwn, and must outlive the group.
  LoopGroup(std::span<const Member> members, const Options& options);
  ~LoopGroup();
  LoopGroup(const LoopGroup&) = delete;
  LoopGroup& operator=(const LoopGroup&) = delete;

  // Stops a loop after the tasks that it has now, and waits for that.
  static void Stop(EventLoop* loop);
  // Stops the remaining loops in the order of `members`, and ends the threads.
  void StopAll();

  // Returns the CPU time of each loop by its name, if it is counted. Any thread may call it.
  [[nodiscard]] std::map<std::string, double> CpuSeconds() const;

  // Called by EventLoop::Defer. Returns true if the calling thread will soon run or wake `loop`.
  [[nodiscard]] static bool TryReserve(const EventLoop* loop);

 private:
  struct Slot {
    explicit Slot(const Member& of) : member(of) {}

    const Member member;
    std::atomic<uint64_t> cpu_ns = 0;
    std::mutex mutex;  // must be held to change the two flags
    std::atomic<bool> is_running = false;
    bool is_armed = true;  // the next event of the loop wakes a free thread
  };
  class Worker;

  void Arm(Slot* slot, int operation) const;

  const int set_;
  const bool counts_cpu_time_;
  std::deque<Slot> slots_;
  std::vector<std::thread> threads_;
};

}  // namespace keel::net
