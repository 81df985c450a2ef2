// An Executor with an event loop: one thread that serves tasks, sockets, and timers that follow the
// given Clock. The loop can run inside Asio's, for a program that adds Asio operations of its own.
//
// Any thread may create the executor; Run binds it to the calling thread until Stop. Any thread may
// call Post, PostAfter and Stop; only the executor's own tasks may call the rest. The destructor
// destroys tasks that never ran; call it after Run has returned. The sockets of net/ use the
// executor through Io, which only the .cc files of net/ see.
//
// Tasks that are posted while the thread is busy form one batch: they wake the thread once, and
// sockets are served between two batches.
//
// Instead of Run, a LoopGroup can run the loop. Its thread may then change whenever it is idle.
//
// Timers use the Clock, not the system's, so a test can skew them. If the system's timer fires
// before the Clock reaches the due time, the executor sets it again.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/status.h"
#include "net/free_list.h"

namespace keel::net {

class EventLoop final : public Executor {
 public:
  // With Asio's loop, each wake-up costs several more system calls.
  enum class Loop : uint8_t { kOwn, kAsio };
  // `clock` must outlive the executor.
  explicit EventLoop(const Clock* clock, Loop loop = Loop::kOwn);
  ~EventLoop() override;

  // Runs tasks until Stop is called. Run may be called again afterwards.
  void Run();
  // Runs the tasks that are ready now, then returns.
  void RunReady();
  void Stop();
  // Lets the servers of this loop batch their sends with io_uring (net/send_batch.h). After an
  // error they work as before. The first `direct_sends` of each turn are not batched, so that a few
  // clients see no delay.
  [[nodiscard]] Status UseIoUring(size_t direct_sends = 4);

  // Makes the thread poll for work instead of sleeping, from now for this long. That saves the time
  // for waking it. Other threads go first, and on a busy machine it has no effect. Requires
  // Loop::kOwn.
  void StayAwake(uint64_t duration_us);

  // While many sockets are busy, makes the thread sleep for short times instead of being woken by
  // each of them. Every wake-up costs the sender too, and may move the thread to its processor.
  // Requires Loop::kOwn.
  void CoalesceWakeUps() { coalesces_ = true; }
  // Returns how many sockets have recently been busy, or 0 unless their wake-ups are coalesced.
  [[nodiscard]] size_t CountBusySockets();

  void Post(Task task) override;
  void Defer(Task task) override;
  TimerId PostAfter(uint64_t delay_us, Task task) override;
  bool Cancel(TimerId timer) override;
  [[nodiscard]] bool IsCurrent() const override;

  [[nodiscard]] const Clock& clock() const { return *clock_; }

  struct Io;
  [[nodiscard]] Io& io() { return *io_; }

 private:
  friend class LoopGroup;
  // The due time, and a number that orders timers with equal due times.
  using Due = std::pair<uint64_t, uint64_t>;

  void RunLoop(bool may_block);
  void RunOwnLoop(bool may_block);
  // Polls for as long as StayAwake and CoalesceWakeUps demand. Returns whether it found an event.
  [[nodiscard]] bool PollForAWhile();
  // Marks the loop as busy, and delivers the events of the last poll.
  void Resume();
  // Returns false if the thread already has more to do after the running task.
  [[nodiscard]] bool MayBeIdleAfterTask() const;
  void AwaitSocketsInAsio();
  void PostTurnToAsio();
  // Makes an idle loop take another turn, and releases the lock.
  void Wake(std::unique_lock<std::mutex> lock);
  // Runs the timers that are due and one batch of tasks. Returns whether the loop is idle now.
  [[nodiscard]] bool TakeTurn();
  void RunTimers();
  void RunPosted();
  // Puts tasks that Stop left over in front of the queue, so that the next Run starts with them.
  void PutBack(std::span<Task> tasks);

  const Clock* const clock_;
  std::atomic<std::thread::id> thread_;  // the one that runs the loop
  std::atomic<bool> is_stopped_ = false;
  // Guards the five members below, because any thread may post. Held only for a few instructions.
  std::mutex mutex_;
  std::vector<Task> posted_;
  bool is_idle_ = false;  // the loop takes no further turn unless it is woken
  std::map<Due, Task> timers_;
  std::unordered_map<uint64_t, uint64_t> due_us_of_;
  uint64_t last_timer_ = 0;
  // Only the executor's thread uses the members from here on.
  std::vector<Task> running_;     // the batch that runs now, whose memory is reused
  uint64_t armed_us_ = 0;         // the due time for which the system's timer is set
  bool is_in_last_task_ = false;  // of the batch
  uint64_t awake_until_us_ = 0;
  uint64_t no_polling_until_us_ = 0;
  bool coalesces_ = false;
  size_t busy_sockets_ = 0;
  uint64_t counted_us_ = 0;  // when the busy sockets were counted
  FreeLists free_lists_;
  std::unique_ptr<Io> io_;
};

}  // namespace keel::net
