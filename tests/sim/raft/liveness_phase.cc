#include "tests/sim/raft/liveness_phase.h"

#include <algorithm>
#include <string>

#include "base/numbers.h"

namespace keel::sim {

namespace {

constexpr Micros kWriteWithin = 15 * kSecond;
constexpr Micros kServeWithin = 20 * kSecond;
constexpr uint64_t kLeaderTimeouts = 20;
constexpr uint64_t kSettleTimeouts = 60;
constexpr uint64_t kEqualTimeouts = 20;
constexpr uint64_t kQuietTimeouts = 6;
// Messages that a link fault delayed may still arrive for this long after healing.
constexpr Micros kStormsEchoFor = 5 * kSecond;
constexpr Micros kPollTimeouts = 20 * kMillisecond;

std::string Name(NodeId id) { return HexNumber(id.value()); }

uint64_t PriorityOf(const Host& host) {
  const raft::Member* const self = host.core().config().Find(host.id());
  return self == nullptr ? 0 : self->priority;
}

}  // namespace

Micros LivenessPhase::Timeouts(uint64_t count) const {
  return count * world_->profile().election_timeout();
}

template <class Holds, class Why>
bool LivenessPhase::AwaitUntil(Micros deadline, std::string_view rule, const Holds& holds,
                               const Why& why) {
  while (!holds()) {
    if (world_->now() >= deadline) {
      const Micros waited_ms = (deadline - healed_at_) / kMillisecond;
      world_->checker().Report(
          rule, NodeId(),
          "not within " + std::to_string(waited_ms) + " ms after healing: " + why());
      return false;
    }
    if (!world_->RunUntil(world_->now() + kPollTimeouts)) return false;
  }
  return true;
}

template <class Holds, class Why>
bool LivenessPhase::Await(uint64_t timeouts, std::string_view rule, const Holds& holds,
                          const Why& why) {
  return AwaitUntil(world_->now() + Timeouts(timeouts), rule, holds, why);
}

// Sends a read to each member that has not answered one yet. Returns "" once all have. A wiped
// member is left out, because it is replaced.
std::string LivenessPhase::ProbeMembers() {
  const Host* const leader = WorkingLeader();
  if (leader == nullptr) return "there is no leader";
  const std::vector<raft::Member> members = leader->core().config().members();
  History& history = world_->clients().history();
  std::string why;
  for (const raft::Member& member : members) {
    Host& host = world_->HostOf(member.id);
    OpId& probe = probes_[member.id];
    const Outcome outcome = probe == 0 ? Outcome::kRefused : history.At(probe).outcome;
    if (outcome == Outcome::kOk || host.disk().is_wiped()) continue;
    why = Name(member.id) + " answers no linearizable read";
    if (outcome == Outcome::kOpen || !host.IsReachable()) continue;
    probe = history.Add({.kind = OpKind::kRead, .key = 0, .invoked_at = world_->now()});
    host.Read({{probe, 0}});
  }
  return why;
}

// Returns the leader if it has committed an entry of its own term, or null.
Host* LivenessPhase::WorkingLeader() const {
  Host* const leader = world_->Leader();
  if (leader == nullptr) return nullptr;
  const raft::Raft& core = leader->core();
  return core.log().TermAt(core.commit()) == core.term() ? leader : nullptr;
}

// Returns why the cluster is not yet back to normal, or "" if it is.
std::string LivenessPhase::WhyNotSettled() const {
  Host* const leader = WorkingLeader();
  if (leader == nullptr) return "there is no leader";
  const raft::Raft& core = leader->core();
  const raft::Config& config = core.config();
  if (config.IsJoint()) return "the config is joint";
  if (core.configs().current_index() > core.commit()) return "the config is not committed";
  for (const raft::Member& member : config.members()) {
    const Host& host = world_->HostOf(member.id);
    if (member.promote_when_caught_up) return Name(member.id) + " is not promoted";
    if (host.disk().is_wiped()) return Name(member.id) + " was wiped and has not been replaced";
    if (!host.IsWhole()) return Name(member.id) + " has lost data and is not repaired";
    if (host.core().health() != raft::Health::kWhole)
      return Name(member.id) + " does not report itself as healthy";
  }
  return "";
}

std::string LivenessPhase::WhyNotEqual() const {
  Host* const leader = WorkingLeader();
  if (leader == nullptr) return "there is no leader";
  for (const raft::Member& member : leader->core().config().members()) {
    const Host& host = world_->HostOf(member.id);
    if (host.state().applied() != leader->core().log().last()) {
      return Name(member.id) + " has not applied everything";
    }
    if (host.state().hash() != leader->state().hash()) {
      return Name(member.id) + " has a different state than the leader";
    }
  }
  return "";
}

bool LivenessPhase::Run() {
  healed_at_ = world_->now();
  const bool led = AwaitUntil(
      healed_at_ + kWriteWithin, "leader-after-heal", [this] { return WorkingLeader() != nullptr; },
      [] { return std::string("no leader has committed an entry of its term"); });
  if (!led) return false;
  leader_after_timeouts_ = static_cast<double>(world_->now() - healed_at_) /
                           static_cast<double>(world_->profile().election_timeout());
  const uint64_t acknowledged = world_->clients().tally().acknowledged_writes;
  const bool serves = AwaitUntil(
      healed_at_ + kWriteWithin, "serves-after-heal",
      [&] { return world_->clients().tally().acknowledged_writes > acknowledged; },
      [] { return std::string("no write was acknowledged"); });
  if (!serves) return false;
  // With small limits a member may be too slow for this load, so the clients stop first.
  world_->StopClients();
  const bool all_serve = AwaitUntil(
      healed_at_ + kServeWithin, "all-serve-after-heal", [this] { return ProbeMembers().empty(); },
      [this] { return ProbeMembers(); });
  if (!all_serve) return false;
  const bool settled = Await(
      kSettleTimeouts, "settles-after-heal",
      [this] {
        (void)nemesis_->ReplaceWiped();
        return WhyNotSettled().empty();
      },
      [this] { return WhyNotSettled(); });
  if (!settled) return false;
  const bool equal = Await(
      kEqualTimeouts, "replicas-equal", [this] { return WhyNotEqual().empty(); },
      [this] { return WhyNotEqual(); });
  if (!equal) return false;
  const Micros calm_at = healed_at_ + kStormsEchoFor;
  if (world_->now() < calm_at && !world_->RunUntil(calm_at)) return false;
  return StaysQuiet() && AllMembersCanRead() && JudgeHistory();
}

// Only a transfer to a member with a higher priority may change the leader now.
bool LivenessPhase::StaysQuiet() {
  const bool leads = Await(
      kLeaderTimeouts, "quiet-after-heal", [this] { return WorkingLeader() != nullptr; },
      [] { return std::string("the cluster has lost its leader"); });
  if (!leads) return false;
  Host* leader = world_->Leader();
  Term term = leader->core().term();
  for (Micros end = world_->now() + Timeouts(kQuietTimeouts); world_->now() < end;) {
    if (!world_->RunUntil(world_->now() + kPollTimeouts)) return false;
    Host* const now_leads = world_->Leader();
    if (now_leads == leader && leader->core().term() == term) continue;
    const raft::Member* before = leader->core().config().Find(leader->id());
    const raft::Config& config = leader->core().config();
    bool outranked = false;
    for (const raft::Member& member : config.members()) {
      outranked |= before == nullptr || (member.votes && member.priority > before->priority);
    }
    if (!outranked) {
      world_->checker().Report("quiet-after-heal", leader->id(),
                               "its leadership of term " + std::to_string(term.value()) +
                                   " ended although no fault was active");
      return false;
    }
    const bool led = Await(
        kLeaderTimeouts, "quiet-after-heal", [this] { return WorkingLeader() != nullptr; },
        [] {
          return std::string("the transfer to a member with a higher priority did not finish");
        });
    if (!led) return false;
    leader = world_->Leader();
    term = leader->core().term();
    end = world_->now() + Timeouts(kQuietTimeouts);
  }
  return true;
}

// Every member must answer a linearizable read of every key. The history check then verifies the
// values.
bool LivenessPhase::AllMembersCanRead() {
  const Host& leader = *world_->Leader();
  std::vector<OpId> requested;
  for (const raft::Member& member : leader.core().config().members()) {
    std::vector<Host::ReadRequested> reads;
    for (uint32_t key = 0; key < KvState::kKeys; ++key) {
      const Op op{.kind = OpKind::kRead, .key = key, .invoked_at = world_->now()};
      reads.push_back({world_->clients().history().Add(op), key});
      requested.push_back(reads.back().op);
    }
    // The limit on pending reads may be small, so the members get one read at a time.
    for (const Host::ReadRequested& read : reads) {
      world_->HostOf(member.id).Read({read});
      if (!world_->RunUntil(world_->now() + kPollTimeouts)) return false;
    }
  }
  const auto all_answered = [&] {
    return std::ranges::all_of(requested, [this](OpId op) {
      return world_->clients().history().At(op).outcome == Outcome::kOk;
    });
  };
  // A preferred member may get the leadership late, and the core then refuses the open reads.
  const auto was_outranked = [&] {
    const Host* const successor = WorkingLeader();
    return successor != nullptr && PriorityOf(*successor) > PriorityOf(leader);
  };
  const bool has_ended = Await(
      5, "reads-after-heal", [&] { return all_answered() || was_outranked(); },
      [] { return std::string("a member does not answer a linearizable read"); });
  return has_ended && (all_answered() || (StaysQuiet() && AllMembersCanRead()));
}

bool LivenessPhase::JudgeHistory() {
  world_->clients().GiveUp(world_->now());
  for (const std::string& finding : world_->clients().history().Check()) {
    world_->checker().Report("linearizable", NodeId(), finding);
  }
  return world_->checker().IsClean();
}

}  // namespace keel::sim
