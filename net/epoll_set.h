// Waits until a socket can be read or written, a timer expires, or another thread wakes the set.
//
// A socket is added once and stays armed while its owner keeps waiting, so a request costs no
// system call to register the next wait.
//
// The set lives on one executor and outlives its members. It notifies a member from the loop only,
// never from inside a call of that member, and never after Remove.
#pragma once

#include <sys/epoll.h>

#include <array>
#include <cstdint>

#include "base/ids.h"
#include "net/footprint.h"
#include "net/slot_table.h"

namespace keel::net {

class EpollSet {
 public:
  enum Event : uint32_t { kNone = 0, kReadable = 1, kWritable = 2 };

  class Member {
   public:
    Member() = default;
    Member(const Member&) = delete;
    Member& operator=(const Member&) = delete;
    virtual ~Member() = default;

    // The socket is ready for an event that the member waits for; a broken socket is ready for
    // both. The member may remove itself and others inside this function.
    virtual void OnReady(Event event) = 0;
  };
  using Id = StrongId<struct EpollSetIdTag>;

  EpollSet();
  ~EpollSet();
  EpollSet(const EpollSet&) = delete;
  EpollSet& operator=(const EpollSet&) = delete;

  // `descriptor` must be open, and may be closed only after Remove.
  [[nodiscard]] Id Add(int descriptor, Member* member);
  void Remove(Id id);
  // `footprint` must be valid until Remove.
  void SetFootprint(Id id, const Footprint* footprint);
  // Requests one notification for each of `events`, in addition to those requested before.
  void WaitFor(Id id, uint32_t events);

  // Collects the events that are ready. If `may_block`, it first waits for one, for Wake or for the
  // timer. Returns whether there was any.
  bool Poll(bool may_block);
  // Passes the events of the last Poll to the members.
  void NotifyReady();

  // Ends the current or the next Poll. Any thread may call it.
  void Wake() const;
  // Ends a Poll after the delay, which must not be 0. Replaces the earlier timer.
  void SetTimer(uint64_t delay_us);
  [[nodiscard]] bool has_timer() const { return has_timer_; }

  // Returns how many different sockets were readable since the last call.
  [[nodiscard]] size_t TakeActiveCount();

  [[nodiscard]] bool empty() const { return slots_.size() == 0; }
  // Is readable while Poll would find an event.
  [[nodiscard]] int descriptor() const { return set_; }

 private:
  // The most events that are delivered in one turn of the loop, so that other work gets its turn.
  static constexpr size_t kEventsPerPoll = 128;

  struct Slot {
    Member* member = nullptr;
    const Footprint* footprint = nullptr;
    int descriptor = -1;
    uint32_t requested = kNone;
    // The events that epoll reports for the socket: the requested ones, and at times more.
    uint32_t armed = kNone;
    uint32_t active_in_period = 0;
  };

  void Arm(Id id, Slot* slot, uint32_t events);
  void Handle(const epoll_event& event);
  void Notify(Id id, Event event);
  void Disarm(Id id, uint32_t events);

  const int set_;
  const int wake_;
  const int timer_;
  bool has_timer_ = false;
  std::array<epoll_event, kEventsPerPoll> ready_{};
  size_t ready_count_ = 0;
  uint32_t period_ = 1;  // counts the calls of TakeActiveCount
  size_t active_count_ = 0;
  SlotTable<Id, Slot> slots_;
};

}  // namespace keel::net
