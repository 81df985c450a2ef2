#include "net/epoll_set.h"

#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/clock.h"

namespace keel::net {

namespace {

// A SlotTable never gives out these ids.
constexpr uint64_t kWakeId = 0;
constexpr uint64_t kTimerId = 1;

// epoll reports a broken socket even if no event is requested; EPOLLONESHOT limits that to one
// report.
uint32_t ToSystem(uint32_t events) {
  if (events == EpollSet::kNone) return EPOLLONESHOT;
  uint32_t mask = 0;
  if ((events & EpollSet::kReadable) != 0) mask |= EPOLLIN;
  if ((events & EpollSet::kWritable) != 0) mask |= EPOLLOUT;
  return mask;
}

uint32_t FromSystem(uint32_t mask) {
  if ((mask & (EPOLLERR | EPOLLHUP)) != 0) return EpollSet::kReadable | EpollSet::kWritable;
  uint32_t events = EpollSet::kNone;
  if ((mask & EPOLLIN) != 0) events |= EpollSet::kReadable;
  if ((mask & EPOLLOUT) != 0) events |= EpollSet::kWritable;
  return events;
}

int CheckOpened(int descriptor) {
  KEEL_CHECK(descriptor >= 0) << "cannot create an event loop: " << std::strerror(errno);
  return descriptor;
}

void AddDescriptor(int set, int descriptor, epoll_event event) {
  const int result = ::epoll_ctl(set, EPOLL_CTL_ADD, descriptor, &event);
  KEEL_CHECK(result == 0) << "epoll_ctl: " << std::strerror(errno);
}

}  // namespace

EpollSet::EpollSet()
    : set_(CheckOpened(::epoll_create1(EPOLL_CLOEXEC))),
      wake_(CheckOpened(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK))),
      timer_(CheckOpened(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC))) {
  // With EPOLLET each write and each expiry is reported once, so these two are never read.
  AddDescriptor(set_, wake_, {.events = EPOLLIN | EPOLLET, .data = {.u64 = kWakeId}});
  AddDescriptor(set_, timer_, {.events = EPOLLIN | EPOLLET, .data = {.u64 = kTimerId}});
}

EpollSet::~EpollSet() {
  KEEL_CHECK(empty()) << "a socket is still in the set: remove it before the set is destroyed";
  for (const int descriptor : {timer_, wake_, set_}) ::close(descriptor);
}

EpollSet::Id EpollSet::Add(int descriptor, Member* member) {
  const Id id = slots_.Add({.member = member, .descriptor = descriptor});
  AddDescriptor(set_, descriptor, {.events = ToSystem(kNone), .data = {.u64 = id.value()}});
  return id;
}

void EpollSet::Remove(Id id) {
  Slot* slot = slots_.Find(id);
  if (slot == nullptr) return;
  (void)::epoll_ctl(set_, EPOLL_CTL_DEL, slot->descriptor, nullptr);
  slots_.Remove(id);
}

void EpollSet::SetFootprint(Id id, const Footprint* footprint) {
  if (Slot* const slot = slots_.Find(id)) slot->footprint = footprint;
}

void EpollSet::WaitFor(Id id, uint32_t events) {
  Slot* slot = slots_.Find(id);
  if (slot == nullptr) return;
  slot->requested |= events;
  if ((slot->armed & slot->requested) != slot->requested) Arm(id, slot, slot->requested);
}

void EpollSet::Arm(Id id, Slot* slot, uint32_t events) {
  slot->armed = events;
  epoll_event event{.events = ToSystem(events), .data = {.u64 = id.value()}};
  (void)::epoll_ctl(set_, EPOLL_CTL_MOD, slot->descriptor, &event);
}

void EpollSet::Wake() const { (void)::eventfd_write(wake_, 1); }

void EpollSet::SetTimer(uint64_t delay_us) {
  itimerspec time{};
  time.it_value.tv_sec = static_cast<time_t>(delay_us / kUsPerSecond);
  time.it_value.tv_nsec = static_cast<long>(delay_us % kUsPerSecond * 1000);
  const int result = ::timerfd_settime(timer_, 0, &time, nullptr);
  KEEL_CHECK(result == 0) << "timerfd_settime: " << std::strerror(errno);
  has_timer_ = true;
}

bool EpollSet::Poll(bool may_block) {
  const int count = ::epoll_wait(set_, ready_.data(), kEventsPerPoll, may_block ? -1 : 0);
  ready_count_ = static_cast<size_t>(std::max(count, 0));
  return count > 0;
}

void EpollSet::NotifyReady() {
  const auto footprint_of = [this](size_t i) -> const Footprint* {
    if (slots_.size() < Footprint::kConnectionsMin) return nullptr;
    const Slot* const slot = slots_.Find(Id(ready_[i].data.u64));
    return slot == nullptr ? nullptr : slot->footprint;
  };
  ServeWithPrefetching(std::exchange(ready_count_, 0), footprint_of,
                       [this](size_t i) { Handle(ready_[i]); });
}

void EpollSet::Handle(const epoll_event& event) {
  const Id id(event.data.u64);
  if (id.value() == kTimerId) has_timer_ = false;
  if (id.value() == kTimerId || id.value() == kWakeId) return;
  const uint32_t events = FromSystem(event.events);
  Disarm(id, events);
  if ((events & kWritable) != 0) Notify(id, kWritable);
  if ((events & kReadable) != 0) Notify(id, kReadable);
}

// An earlier notification may have removed this member and given its slot to another one.
void EpollSet::Notify(Id id, Event event) {
  Slot* const slot = slots_.Find(id);
  if (slot == nullptr || (slot->requested & event) == 0) return;
  slot->requested &= ~static_cast<uint32_t>(event);
  if (event == kReadable && std::exchange(slot->active_in_period, period_) != period_) {
    ++active_count_;
  }
  slot->member->OnReady(event);
}

size_t EpollSet::TakeActiveCount() {
  ++period_;
  return std::exchange(active_count_, 0);
}

// If the set stayed armed for events that nobody waits for, it would be ready for ever. But most
// members soon wait again, so an event is disarmed only when it is reported without being wanted.
void EpollSet::Disarm(Id id, uint32_t events) {
  Slot* const slot = slots_.Find(id);
  if (slot != nullptr && (events & slot->armed & ~slot->requested) != 0) {
    Arm(id, slot, slot->requested);
  }
}

}  // namespace keel::net
