#include "net/epoll_set.h"

#include <sys/epoll.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "base/check.h"

namespace keel::net {

namespace {

// The most events that are delivered in one turn of the loop, so that other work gets its turn.
constexpr size_t kEventsPerWait = 128;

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

int MakeSet() {
  const int set = ::epoll_create1(EPOLL_CLOEXEC);
  KEEL_CHECK(set >= 0) << "epoll_create1: " << std::strerror(errno);
  return set;
}

}  // namespace

EpollSet::EpollSet(boost::asio::io_context* context) : set_(*context, MakeSet()) { Wait(); }

EpollSet::~EpollSet() {
  for (const Slot& slot : slots_)
    KEEL_CHECK(slot.member == nullptr)
        << "a socket is still in the set: remove it before the set is destroyed";
}

EpollSet::Id EpollSet::Add(int descriptor, Member* member) {
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(slots_.size()));
    slots_.emplace_back();
  }
  const uint32_t index = free_.back();
  free_.pop_back();
  Slot& slot = slots_[index];
  slot.member = member;
  slot.descriptor = descriptor;
  const Id id = IdOf(index);
  epoll_event event{.events = ToSystem(kNone), .data = {.u64 = id.value()}};
  const int result = ::epoll_ctl(set_.native_handle(), EPOLL_CTL_ADD, descriptor, &event);
  KEEL_CHECK(result == 0) << "epoll_ctl: " << std::strerror(errno);
  return id;
}

void EpollSet::Remove(Id id) {
  Slot* slot = Find(id);
  if (slot == nullptr) return;
  (void)::epoll_ctl(set_.native_handle(), EPOLL_CTL_DEL, slot->descriptor, nullptr);
  *slot = Slot{.generation = slot->generation + 1};
  free_.push_back(IndexOf(id));
}

void EpollSet::WaitFor(Id id, uint32_t events) {
  Slot* slot = Find(id);
  if (slot == nullptr) return;
  slot->requested |= events;
  if ((slot->armed & slot->requested) != slot->requested) Arm(id, slot, slot->requested);
}

EpollSet::Id EpollSet::IdOf(uint32_t index) const {
  return Id(uint64_t{slots_[index].generation} << 32 | index);
}

EpollSet::Slot* EpollSet::Find(Id id) {
  Slot* slot = &slots_[IndexOf(id)];
  return slot->member != nullptr && slot->generation == id.value() >> 32 ? slot : nullptr;
}

void EpollSet::Arm(Id id, Slot* slot, uint32_t events) {
  slot->armed = events;
  epoll_event event{.events = ToSystem(events), .data = {.u64 = id.value()}};
  (void)::epoll_ctl(set_.native_handle(), EPOLL_CTL_MOD, slot->descriptor, &event);
}

void EpollSet::Wait() {
  set_.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                  [this](const boost::system::error_code& error) {
                    if (error) return;
                    NotifyReady();
                    Wait();
                  });
}

void EpollSet::NotifyReady() {
  std::array<epoll_event, kEventsPerWait> ready;
  const int count = ::epoll_wait(set_.native_handle(), ready.data(), kEventsPerWait, 0);
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = ready[static_cast<size_t>(i)];
    const Id id(event.data.u64);
    const uint32_t events = FromSystem(event.events);
    Disarm(id, events);
    if ((events & kWritable) != 0) Notify(id, kWritable);
    if ((events & kReadable) != 0) Notify(id, kReadable);
  }
}

// An earlier notification may have removed this member and given its slot to another one.
void EpollSet::Notify(Id id, Event event) {
  Slot* const slot = Find(id);
  if (slot == nullptr || (slot->requested & event) == 0) return;
  slot->requested &= ~static_cast<uint32_t>(event);
  slot->member->OnReady(event);
}

// If the set stayed armed for events that nobody waits for, it would be ready for ever. But most
// members soon wait again, so an event is disarmed only when it is reported without being wanted.
void EpollSet::Disarm(Id id, uint32_t events) {
  Slot* const slot = Find(id);
  if (slot != nullptr && (events & slot->armed & ~slot->requested) != 0) {
    Arm(id, slot, slot->requested);
  }
}

}  // namespace keel::net
