#include "tests/sim/raft/watchdog.h"

#include <algorithm>
#include <string>

#include "base/numbers.h"

namespace keel::sim {

bool Watchdog::IsWell(const Host& host) const {
  return host.IsReachable() && host.IsWhole() && host.HasFullSpeed(world_->now()) &&
         !world_->network().IsRough(host.slot());
}

bool Watchdog::IsConnected(SlotSet set) const {
  for (SlotSet rest = set; rest != 0; rest &= rest - 1) {
    const auto a = static_cast<Slot>(std::countr_zero(rest));
    for (SlotSet others = rest & (rest - 1); others != 0; others &= others - 1) {
      const auto b = static_cast<Slot>(std::countr_zero(others));
      if (!world_->network().IsWhole(a, b) || !world_->network().IsWhole(b, a)) return false;
    }
  }
  return true;
}

bool Watchdog::IsMajority(SlotSet set) const {
  for (SlotSet rest = set; rest != 0; rest &= rest - 1) {
    const Host& host = world_->HostAt(static_cast<Slot>(std::countr_zero(rest)));
    const raft::Config& config = host.core().config();
    if (!config.IsVoter(host.id())) return false;
    const raft::VoteResult verdict = raft::CountVotes(config, [set](NodeId voter) {
      const bool is_in = (set & SetOf(static_cast<Slot>(voter.value() - 1))) != 0;
      return is_in ? raft::Ballot::kYes : raft::Ballot::kMissing;
    });
    if (verdict != raft::VoteResult::kWon) return false;
  }
  return set != 0;
}

bool Watchdog::StillHolds() const {
  for (SlotSet rest = well_; rest != 0; rest &= rest - 1) {
    if (!IsWell(world_->HostAt(static_cast<Slot>(std::countr_zero(rest))))) return false;
  }
  return well_ != 0 && IsConnected(well_) && IsMajority(well_);
}

SlotSet Watchdog::FindWellMajority() const {
  std::vector<Slot> well;
  for (const auto& host : world_->hosts()) {
    if (!IsWell(*host)) continue;
    const raft::Member* self = host->core().config().Find(host->id());
    if (self != nullptr && self->IsVoter()) well.push_back(host->slot());
  }
  constexpr size_t kTriedMax = 10;  // limits the number of subsets that are tried
  if (well.size() > kTriedMax) well.resize(kTriedMax);
  for (uint32_t pick = (1u << well.size()) - 1; pick > 0; --pick) {
    SlotSet set = 0;
    for (size_t i = 0; i < well.size(); ++i) {
      if ((pick >> i & 1) != 0) set |= SetOf(well[i]);
    }
    if (IsMajority(set) && IsConnected(set)) return set;
  }
  return 0;
}

// Returns whether the leader has waited for its disk for more than an election timeout, while the
// healthy majority follows it and writes quickly.
bool Watchdog::IsFarBehind(const Host& leader) const {
  const raft::DurationMs timeout_ms = world_->profile().options.election_timeout_ms;
  const auto waiting_ms = [this](const Host& host) {
    return host.core().durability().WaitingMs(host.clock().Now(world_->now()));
  };
  if (waiting_ms(leader) <= timeout_ms || world_->network().IsRough(leader.slot())) return false;
  if (!IsConnected(well_ | SetOf(leader.slot()))) return false;
  const auto is_quick = [&](NodeId voter) {
    const Host& host = world_->HostOf(voter);
    const bool is_fit =
        (well_ & SetOf(host.slot())) != 0 && host.core().leader() == leader.id() &&
        host.core().health() == raft::Health::kWhole &&
        std::max(waiting_ms(host), host.core().durability().slowest_ms()) < timeout_ms / 4;
    return is_fit ? raft::Ballot::kYes : raft::Ballot::kNo;
  };
  return raft::CountVotes(leader.core().config(), is_quick) == raft::VoteResult::kWon;
}

void Watchdog::CheckSlowLeader(const Host* leader) {
  if (leader == nullptr || !IsFarBehind(*leader)) leader_was_fit_at_ = world_->now();
  if (leader == nullptr) return;
  if (world_->now() <= leader_was_fit_at_ + 2 * world_->profile().election_timeout()) return;
  world_->checker().Report("slow-leader-yields", leader->id(),
                           "it leads on although the disks of a majority are far ahead of its own");
}

void Watchdog::Poll() {
  if (!StillHolds()) {
    well_ = FindWellMajority();
    since_ = leader_was_fit_at_ = world_->now();
    return;
  }
  const Host* const leader = world_->Leader();
  CheckSlowLeader(leader);
  if (leader != nullptr && world_->network().IsRough(leader->slot())) since_ = world_->now();
  const Micros timeout = kProgressTimeouts * world_->profile().election_timeout();
  const Micros from = std::max(since_, world_->clients().last_write_acknowledged_at());
  if (world_->now() <= from + timeout) return;
  std::string who;
  for (SlotSet rest = well_; rest != 0; rest &= rest - 1) {
    who += " " + HexNumber(static_cast<uint64_t>(std::countr_zero(rest)) + 1);
  }
  world_->checker().Report("progress", NodeId(),
                           "no write was acknowledged for 20 election timeouts although a majority "
                           "was healthy and connected: members" +
                               who);
}

}  // namespace keel::sim
