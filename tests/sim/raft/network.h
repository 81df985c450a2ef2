// The simulated network between the hosts: links that can be cut in one or both directions, and
// link faults that lose, duplicate, delay and reorder messages.
//
// Without faults a link delivers in order within about a millisecond. The network stores messages
// in flight, and the event that delivers a message contains its place in that store. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <vector>

#include "base/prng.h"
#include "raft/message.h"
#include "tests/sim/raft/event_queue.h"
#include "tests/sim/raft/kv_state.h"

namespace keel::sim {

inline constexpr size_t kSlotsMax = 40;
using SlotSet = uint64_t;  // one bit per slot
[[nodiscard]] constexpr SlotSet SetOf(Slot slot) { return SlotSet{1} << slot; }

enum class LinkFaultKind : uint8_t { kLoss, kDuplicate, kReorder, kDelay };

struct LinkFault {
  uint64_t id = 0;
  LinkFaultKind kind = LinkFaultKind::kLoss;
  SlotSet hosts = 0;       // the fault affects every link to or from these hosts
  uint32_t per_mille = 0;  // the share of messages that it affects
  Micros delay_max = 0;    // for kReorder and kDelay
};

class Network {
 public:
  struct Flight {
    raft::Message message;
    KvImagePtr image;  // the snapshot that an InstallSnapshot carries
  };

  Network(EventQueue* queue, Prng prng) : queue_(queue), prng_(prng) {}

  // `extra` is added to the delay: the time that it takes to send a snapshot. Returns false if the
  // message is lost.
  bool Send(Micros now, Slot from, Slot to, Flight flight, Micros extra = 0);
  // Removes and returns the message that a kDeliver event refers to.
  [[nodiscard]] Flight Take(uint64_t place);

  // Cuts are counted: a link works again after as many calls of Reconnect as of Cut.
  void Cut(Slot from, Slot to) { ++cuts_[from][to]; }
  void Reconnect(Slot from, Slot to) { --cuts_[from][to]; }
  // Cuts only the bulk connection, which carries entries and snapshots.
  void CutBulk(Slot from, Slot to) { ++bulk_cuts_[from][to]; }
  void ReconnectBulk(Slot from, Slot to) { --bulk_cuts_[from][to]; }
  [[nodiscard]] bool IsCut(Slot from, Slot to) const { return cuts_[from][to] > 0; }
  // A held lane keeps its messages, and delivers them in order after as many calls of Release.
  struct Lane {
    Slot from = 0;
    Slot to = 0;
    bool is_urgent = false;

    friend auto operator<=>(const Lane&, const Lane&) = default;
  };
  void Hold(const Lane& lane) { ++held_[lane].holds; }
  void Release(Micros now, const Lane& lane);
  [[nodiscard]] bool HoldsAnyLane() const { return !held_.empty(); }
  // True if no connection of the link is cut or held.
  [[nodiscard]] bool IsWhole(Slot from, Slot to) const {
    return !IsCut(from, to) && bulk_cuts_[from][to] == 0 && !held_.contains({from, to, true}) &&
           !held_.contains({from, to, false});
  }

  void AddLinkFault(const LinkFault& link_faults) { link_faults_.push_back(link_faults); }
  void RemoveLinkFault(uint64_t id);
  [[nodiscard]] bool IsRough(Slot slot) const;

  [[nodiscard]] uint64_t sent_count() const { return sent_count_; }
  [[nodiscard]] uint64_t lost_count() const { return lost_count_; }

 private:
  struct HeldMessages {
    size_t holds = 0;
    std::vector<Flight> flights;
  };

  void Launch(Micros at, Slot to, Flight flight);

  EventQueue* queue_;
  Prng prng_;
  std::array<std::array<uint16_t, kSlotsMax>, kSlotsMax> cuts_{};
  std::array<std::array<uint16_t, kSlotsMax>, kSlotsMax> bulk_cuts_{};
  std::array<std::array<Micros, kSlotsMax>, kSlotsMax> last_arrival_{};
  std::map<Lane, HeldMessages> held_;
  std::vector<LinkFault> link_faults_;
  std::vector<Flight> flights_;
  std::vector<uint32_t> free_places_;
  uint64_t sent_count_ = 0;
  uint64_t lost_count_ = 0;
};

}  // namespace keel::sim
