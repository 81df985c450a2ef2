// The queue of simulated events, and the simulated clock that it drives.
//
// The queue is ordered by time, and events of the same time keep the order in which they were
// added, so that a seed always gives the same run. Events are small values. Larger data, such as a
// message or fetched entries, stays with its owner, and `argument` identifies it. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace keel::sim {

// Microseconds since the start of the simulation.
using Micros = uint64_t;

inline constexpr Micros kMillisecond = 1'000;
inline constexpr Micros kSecond = 1'000'000;
inline constexpr Micros kNever = ~Micros{0};

// The number of a host in the simulation, from 0. The host's NodeId is its slot plus 1.
using Slot = uint16_t;
inline constexpr Slot kNoSlot = 0xffff;

enum class EventKind : uint8_t {
  // Events of one host:
  kDeliver,
  kWake,           // the core's next timer is due
  kBatch,          // the host passes its collected inputs to the core
  kDiskDone,       // the oldest disk write completes
  kApply,          // the state machine applies committed entries
  kFlush,          // it is time to copy the state machine to disk
  kFlushDone,      // the copy of the state machine is durable
  kFetched,        // entries have been read from the disk
  kSnapshotMade,   // a snapshot is ready to be sent
  kSnapshotBroke,  // sending a snapshot failed
  kPeerLost,       // the urgent connection to a peer broke
  kStart,
  kResume,
  // Events of the whole simulation:
  kClients,
  kNemesis,
  kStrike,
  kFaultEnds,
  kWatch,
};

struct Event {
  Micros at = 0;
  uint64_t sequence = 0;
  uint64_t argument = 0;
  uint32_t epoch = 0;  // the start of the host during which the event was created; 0: any start
  Slot slot = kNoSlot;
  EventKind kind = EventKind::kWatch;
};

class EventQueue {
 public:
  // Assigns the event's sequence number and adds the event.
  void Push(Event event);
  [[nodiscard]] bool IsEmpty() const { return heap_.empty(); }
  [[nodiscard]] Micros NextAt() const { return heap_.front().at; }
  // Requires !IsEmpty().
  Event Pop();

 private:
  std::vector<Event> heap_;
  uint64_t sequence_ = 0;
};

}  // namespace keel::sim
