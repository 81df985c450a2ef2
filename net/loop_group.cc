#include "net/loop_group.h"

#include <pthread.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>
#include <utility>

#include "base/check.h"
#include "base/run_on.h"
#include "base/thread_checker.h"
#include "net/asio_io.h"

namespace keel::net {

namespace {

// A deferred task waits for at most this many further turns of a loop that never blocks.
constexpr int kDeferredTurnsMax = 3;
// A loop that stays busy updates its CPU time after this many turns.
constexpr uint64_t kTurnsPerCpuUpdate = 32;

}  // namespace

// One thread of the group.
class LoopGroup::Worker {
 public:
  static inline thread_local Worker* current = nullptr;

  explicit Worker(LoopGroup* group) : group_(group) {}

  // Returns when a loop stops on this thread, so there remain as many threads as loops.
  void Run() {
    current = this;
    do {
      if (!TakeReservedLoop()) AwaitLoop();
      loop().thread_ = std::this_thread::get_id();
      ThreadChecker::SetIdentity(&loop());
      FreeLists::Use(&loop().free_lists_);
      RunUntilIdle();
      FreeLists::Use(nullptr);
      loop().thread_ = std::thread::id();
      UpdateCpuTime();
    } while (ReleaseLoop());
    WakeReservedLoop();
    current = nullptr;
  }

  // A reservation does not lock the loop: any other event still wakes a free thread for it.
  bool TryReserve(const EventLoop* next) {
    if (reserved_ != nullptr) return reserved_->member.loop == next;
    if (!slot_->member.never_blocks && !loop().MayBeIdleAfterTask()) return false;
    for (Slot& slot : group_->slots_) {
      if (slot.member.loop == next && !slot.is_running) reserved_ = &slot;
    }
    deferred_turns_ = 0;
    return reserved_ != nullptr;
  }

 private:
  [[nodiscard]] EventLoop& loop() const { return *slot_->member.loop; }

  void AwaitLoop() {
    while (true) {
      epoll_event event{};
      if (::epoll_wait(group_->set_, &event, 1, -1) != 1) continue;
      slot_ = static_cast<Slot*>(event.data.ptr);
      const std::lock_guard lock(slot_->mutex);
      slot_->is_armed = false;
      // If another thread runs the loop and misses the event, ReleaseLoop reports it again.
      if (!slot_->is_running.exchange(true)) break;
    }
    loop().io().sockets.Poll(/*may_block=*/false);
  }

  [[nodiscard]] bool TakeReservedLoop() {
    if (reserved_ == nullptr) return false;
    if (const std::lock_guard lock(reserved_->mutex); !reserved_->is_running.exchange(true)) {
      slot_ = std::exchange(reserved_, nullptr);
      return true;
    }
    WakeReservedLoop();
    return false;
  }

  void WakeReservedLoop() {
    if (reserved_ == nullptr) return;
    EventLoop* const next = std::exchange(reserved_, nullptr)->member.loop;
    next->Wake(std::unique_lock(next->mutex_));
  }

  void RunUntilIdle() {
    EpollSet& sockets = loop().io().sockets;
    for (uint64_t turns = 1;; ++turns) {
      loop().Resume();
      const bool is_idle = loop().TakeTurn();
      if (loop().is_stopped_) return;
      if (!is_idle && reserved_ != nullptr && slot_->member.never_blocks &&
          ++deferred_turns_ <= kDeferredTurnsMax) {
        continue;
      }
      if (is_idle && reserved_ == nullptr) {
        // Events that are ready by now need no poll, because the group's set reports them.
        if (!loop().PollForAWhile()) return;
      } else if ((sockets.empty() || !sockets.Poll(/*may_block=*/false)) && is_idle) {
        return;
      }
      WakeReservedLoop();
      if (turns % kTurnsPerCpuUpdate == 0) UpdateCpuTime();
    }
  }

  // Returns false if the loop has stopped. It then stays taken, so that no thread runs it again.
  [[nodiscard]] bool ReleaseLoop() {
    if (loop().is_stopped_) return false;
    {
      const std::lock_guard lock(slot_->mutex);
      slot_->is_running = false;
      if (std::exchange(slot_->is_armed, true)) return true;
    }
    group_->Arm(slot_, EPOLL_CTL_MOD);
    return true;
  }

  void UpdateCpuTime() {
    if (!group_->counts_cpu_time_) return;
    timespec time{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    const uint64_t cpu_ns = uint64_t{1'000'000'000} * time.tv_sec + time.tv_nsec;
    slot_->cpu_ns += cpu_ns - std::exchange(cpu_ns_, cpu_ns);
  }

  LoopGroup* const group_;
  Slot* slot_ = nullptr;      // the loop that this thread runs
  Slot* reserved_ = nullptr;  // the loop that it must run or wake next
  int deferred_turns_ = 0;
  uint64_t cpu_ns_ = 0;
};

LoopGroup::LoopGroup(std::span<const Member> members, const Options& options)
    : set_(::epoll_create1(EPOLL_CLOEXEC)), counts_cpu_time_(options.counts_cpu_time) {
  KEEL_CHECK(set_ >= 0) << "cannot create a group of event loops: " << std::strerror(errno);
  for (const Member& member : members) {
    Arm(&slots_.emplace_back(member), EPOLL_CTL_ADD);
    member.loop->io().sockets.Wake();  // for the first turn
  }
  while (threads_.size() < slots_.size()) {
    threads_.emplace_back([this] { Worker(this).Run(); });
    ::pthread_setname_np(threads_.back().native_handle(), options.thread_name);
  }
}

LoopGroup::~LoopGroup() {
  StopAll();
  ::close(set_);
}

void LoopGroup::Stop(EventLoop* loop) {
  if (!loop->is_stopped_) RunOn(loop, [loop] { loop->Stop(); });
}

void LoopGroup::StopAll() {
  for (const Slot& slot : slots_) Stop(slot.member.loop);
  for (std::thread& thread : std::exchange(threads_, {})) thread.join();
}

std::map<std::string, double> LoopGroup::CpuSeconds() const {
  std::map<std::string, double> seconds;
  if (!counts_cpu_time_) return seconds;
  for (const Slot& slot : slots_)
    seconds[slot.member.name] = static_cast<double>(slot.cpu_ns) / 1e9;
  return seconds;
}

bool LoopGroup::TryReserve(const EventLoop* loop) {
  return Worker::current != nullptr && Worker::current->TryReserve(loop);
}

void LoopGroup::Arm(Slot* slot, int operation) const {
  epoll_event event{.events = EPOLLIN | EPOLLONESHOT, .data = {.ptr = slot}};
  const int descriptor = slot->member.loop->io().sockets.descriptor();
  const int result = ::epoll_ctl(set_, operation, descriptor, &event);
  KEEL_CHECK(result == 0) << "epoll_ctl: " << std::strerror(errno);
}

}  // namespace keel::net
