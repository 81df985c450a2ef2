#include "tests/sim/raft/network.h"

#include <algorithm>
#include <utility>

namespace keel::sim {

bool Network::Send(Micros now, Slot from, Slot to, Flight flight, Micros extra) {
  ++sent_count_;
  const bool is_urgent = raft::IsUrgent(flight.message);
  if (IsCut(from, to) || (bulk_cuts_[from][to] > 0 && !is_urgent)) {
    ++lost_count_;
    return false;
  }
  if (const auto held = held_.find({from, to, is_urgent}); held != held_.end()) {
    held->second.flights.push_back(std::move(flight));
    return true;
  }
  bool is_lost = false;
  bool is_double = false;
  bool in_order = true;
  Micros delay = 100 + prng_.Below(900);
  for (const LinkFault& link_faults : link_faults_) {
    if ((link_faults.hosts & (SetOf(from) | SetOf(to))) == 0) continue;
    if (!prng_.Chance(link_faults.per_mille, 1000)) continue;
    switch (link_faults.kind) {
      case LinkFaultKind::kLoss:
        is_lost = true;
        break;
      case LinkFaultKind::kDuplicate:
        is_double = true;
        break;
      case LinkFaultKind::kReorder:
      case LinkFaultKind::kDelay:
        in_order = false;
        delay += prng_.Below(link_faults.delay_max + 1);
        break;
    }
  }
  if (is_lost) {
    ++lost_count_;
    return false;
  }
  Micros arrival = now + delay + extra;
  if (in_order && extra == 0) {
    Micros& last = last_arrival_[from][to];
    arrival = std::max(arrival, last + 1);
    last = arrival;
  }
  if (is_double) Launch(arrival + prng_.Below(50 * kMillisecond), to, flight);
  Launch(arrival, to, std::move(flight));
  return true;
}

void Network::Release(Micros now, const Lane& lane) {
  HeldMessages& held = held_.at(lane);
  if (--held.holds > 0) return;
  Micros& last = last_arrival_[lane.from][lane.to];
  for (Flight& flight : held.flights) {
    last = std::max(last, now) + 1;
    Launch(last, lane.to, std::move(flight));
  }
  held_.erase(lane);
}

void Network::Launch(Micros at, Slot to, Flight flight) {
  uint32_t place = static_cast<uint32_t>(flights_.size());
  if (free_places_.empty()) {
    flights_.push_back(std::move(flight));
  } else {
    place = free_places_.back();
    free_places_.pop_back();
    flights_[place] = std::move(flight);
  }
  queue_->Push({.at = at, .argument = place, .slot = to, .kind = EventKind::kDeliver});
}

Network::Flight Network::Take(uint64_t place) {
  free_places_.push_back(static_cast<uint32_t>(place));
  return std::move(flights_[place]);
}

void Network::RemoveLinkFault(uint64_t id) {
  std::erase_if(link_faults_, [id](const LinkFault& link_faults) { return link_faults.id == id; });
}

bool Network::IsRough(Slot slot) const {
  return std::any_of(
      link_faults_.begin(), link_faults_.end(),
      [slot](const LinkFault& link_faults) { return (link_faults.hosts & SetOf(slot)) != 0; });
}

}  // namespace keel::sim
