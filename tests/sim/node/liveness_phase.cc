#include "tests/sim/node/liveness_phase.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

namespace keel::nodesim {

namespace {

constexpr uint64_t kWriteWithinUs = 15'000'000;
constexpr uint64_t kServeWithinUs = 20'000'000;
constexpr uint64_t kLeaderTimeouts = 20;
constexpr uint64_t kSettleUs = 40'000'000;
constexpr uint64_t kEndUs = 30'000'000;
constexpr uint64_t kKeysExpireUs = 5'000'000;
constexpr uint64_t kReadUs = 5'000'000;
constexpr uint64_t kArchiveUs = 15'000'000;
constexpr uint64_t kExposureMs = 1'000;
constexpr uint64_t kArchiveSettleUs = 1'000'000;

std::string Name(NodeId id) { return "member " + std::to_string(id.value()); }

// The complete state of a member, for comparison.
struct Contents {
  bool is_there = false;
  Index applied;
  uint64_t chain_hash = 0;
  Revision revision;
  Revision compacted;
  std::map<kv::LeaseId, kv::Lease> leases;
  std::string membership;
  std::vector<kv::KeyValue> keys;
};

// Names the first part in which the states differ; empty if they are equal.
std::string Difference(const Contents& first, const Contents& one) {
  if (one.chain_hash != first.chain_hash) return "the chain hash";
  if (one.revision != first.revision) return "the revision";
  if (one.compacted != first.compacted) return "the compacted revision";
  if (one.leases != first.leases) return "the leases";
  if (one.membership != first.membership) return "the membership";
  return one.keys != first.keys ? "the keys" : "";
}

Contents ContentsOf(const node::StateMachine& machine) {
  const kv::StoreState& state = machine.store().state();
  const auto view = machine.view();
  Contents contents{.applied = state.applied,
                    .chain_hash = state.chain_hash,
                    .revision = view->revision(),
                    .compacted = view->compacted(),
                    .leases = machine.store().leases().leases(),
                    .membership = machine.membership()};
  auto found = view->Range({.keys = kv::PrefixRange("")});
  if (!found.ok()) return contents;
  contents.keys = std::move(found->kvs);
  contents.is_there = true;
  return contents;
}

}  // namespace

uint64_t LivenessPhase::TimeoutsUs(uint64_t count) const {
  return count * simulation_->profile().election_timeout();
}

bool LivenessPhase::Await(uint64_t timeout_us, std::string_view rule,
                          const std::function<std::string()>& why_not,
                          const std::function<bool()>& is_exempt) {
  constexpr uint64_t kPollUs = 20'000;
  const uint64_t settled_by_us = simulation_->now_us() + std::max(timeout_us, kSettleUs);
  uint64_t left_us = timeout_us;
  while (true) {
    const std::string why = why_not();
    if (why.empty()) return true;
    if (left_us == 0 || simulation_->now_us() >= settled_by_us) {
      simulation_->checker().Report(
          rule, NodeId(),
          "not reached within " + std::to_string(timeout_us / 1000) + " ms: " + why);
      return false;
    }
    if (!simulation_->RunFor(kPollUs)) return false;
    if (is_exempt && is_exempt()) {
      exempt_us_ += kPollUs;
    } else {
      left_us -= std::min(left_us, kPollUs);
    }
  }
}

bool LivenessPhase::AwaitSinceHealing(uint64_t limit_us, std::string_view rule,
                                      const std::function<std::string()>& why_not,
                                      const std::function<bool()>& is_exempt) {
  const uint64_t used_us = simulation_->now_us() - healed_us_ - exempt_us_;
  return Await(limit_us - std::min(limit_us, used_us), rule, why_not, is_exempt);
}

// Returns whether the leader sends a snapshot. With chunks of 1 KiB, one at a time, that may take
// ten seconds; and in a joint config the leader may need this very voter to commit.
bool LivenessPhase::SendsSnapshot(bool to_voter) {
  MemberSlot* const leader = simulation_->Leader();
  if (leader == nullptr) return false;
  const raft::Raft& core = leader->member->node().core();
  return std::ranges::any_of(core.peers(), [&](const raft::Progress& peer) {
    return peer.flow.state == raft::FlowState::kSnapshot &&
           (!to_voter || core.config().IsVoter(peer.id));
  });
}

// Names what the cluster still waits for; empty if it has recovered.
std::string LivenessPhase::WhyNotSettled() {
  MemberSlot* leader = simulation_->WorkingLeader();
  if (leader == nullptr) return "there is no leader";
  const raft::Raft& core = leader->member->node().core();
  const raft::Config& config = core.config();
  if (config.IsJoint()) return "the config is joint";
  if (core.configs().current_index() > core.commit()) return "the config is not committed";
  for (const raft::Member& member : config.members()) {
    const MemberSlot& slot = simulation_->SlotOf(member.id);
    if (member.promote_when_caught_up) return Name(member.id) + " is not promoted";
    if (!slot.member->IsUp()) return Name(member.id) + " is down";
    const raft::Raft& other = slot.member->node().core();
    if (other.health() != raft::Health::kWhole) return Name(member.id) + " is damaged";
    if (!other.IsStateIntact()) return Name(member.id) + " needs a new state";
  }
  return "";
}

std::string LivenessPhase::WhyNotEqual() {
  if (const std::string why = WhyNotSettled(); !why.empty()) return why;
  const raft::Raft& core = simulation_->WorkingLeader()->member->node().core();
  for (const raft::Member& member : core.config().members()) {
    const raft::Raft& other = simulation_->SlotOf(member.id).member->node().core();
    if (other.applied() != core.log().last().index) {
      return Name(member.id) + " has applied " + std::to_string(other.applied().value()) + " of " +
             std::to_string(core.log().last().index.value());
    }
  }
  return "";
}

// Sends a read to each member that has not answered one yet. Returns "" once all have.
std::string LivenessPhase::ProbeMembers() {
  MemberSlot* const leader = simulation_->WorkingLeader();
  if (leader == nullptr) return "there is no leader";
  std::string why;
  for (const raft::Member& member : leader->member->node().core().config().members()) {
    const MemberSlot& slot = simulation_->SlotOf(member.id);
    Probe& probe = probes_[member.id];
    if (probe == Probe::kAnswered) continue;
    why = Name(member.id) + " answers no linearizable read";
    if (probe == Probe::kSent || !slot.member->IsUp()) continue;
    probe = Probe::kSent;
    simulation_->tracker().Read(slot.member, [&probe](const node::ReadOutcome* outcome) {
      const bool failed = outcome == nullptr || std::holds_alternative<raft::ReadRefusal>(*outcome);
      probe = failed ? Probe::kDue : Probe::kAnswered;
    });
  }
  return why;
}

bool LivenessPhase::ServesAgain() {
  const auto is_fed = [this] { return SendsSnapshot(/*to_voter=*/true); };
  const auto not_led = [this] {
    return simulation_->WorkingLeader() != nullptr ? "" : "no leader has committed in its term";
  };
  if (!AwaitSinceHealing(kWriteWithinUs, "leader-after-heal", not_led, is_fed)) return false;
  leader_after_timeouts_ = static_cast<double>(simulation_->now_us() - healed_us_) /
                           static_cast<double>(simulation_->profile().election_timeout());
  const uint64_t acknowledged = simulation_->tracker().tally().acknowledged_writes;
  const auto not_served = [this, acknowledged] {
    return simulation_->tracker().tally().acknowledged_writes > acknowledged
               ? ""
               : "no write was acknowledged";
  };
  if (!AwaitSinceHealing(kWriteWithinUs, "serves-after-heal", not_served, is_fed)) return false;
  if (!ArchiveKeepsUp()) return false;
  // With the small limits of a seed, a member may be too slow to catch up under this load.
  simulation_->tracker().Close();
  return AwaitSinceHealing(
      kServeWithinUs, "all-serve-after-heal", [this] { return ProbeMembers(); },
      [this] { return SendsSnapshot(/*to_voter=*/false); });
}

bool LivenessPhase::Run() {
  nemesis_->HealAll();
  healed_us_ = simulation_->now_us();
  if (!ServesAgain()) return false;
  nemesis_->MaybeHoldAlarm(simulation_->leases().LongestUs());
  if (!Await(kSettleUs, "settles-after-heal", [this] { return WhyNotSettled(); })) return false;
  // Clients with sessions retry at any member until they get a reply, and a removed member never
  // gives one. So stop the removed members.
  simulation_->RetireRemoved();
  const bool expired =
      Await(simulation_->leases().LongestUs() + TimeoutsUs(kLeaderTimeouts), "lease-ends",
            [this] { return simulation_->leases().WhyNotExpired(); });
  if (!expired) return false;
  const bool answered = Await(kEndUs, "every-request-ends", [this]() -> std::string {
    if (std::string why = simulation_->tracker().WhyNotIdle(); !why.empty()) return why;
    return simulation_->sessions().IsIdle() ? "" : "a put of a session has no reply";
  });
  if (!answered) return false;
  const auto not_expired = [this] { return simulation_->orders().WhyNotExpired(); };
  if (!Await(kKeysExpireUs + TimeoutsUs(kLeaderTimeouts), "keys-expire", not_expired)) return false;
  const auto not_built = [this] { return simulation_->shipping().WhyNotBuilt(); };
  if (!Await(kEndUs, "indexes-are-built", not_built)) return false;
  if (!Await(kEndUs, "replicas-equal", [this] { return WhyNotEqual(); })) return false;
  if (!AllMembersCanRead() || !StatesAreEqual() || !ArchiveIsWhole()) return false;
  // This wait comes last, because a lease may still expire during the others.
  const bool watched =
      Await(kEndUs, "watch", [this] { return simulation_->watch_clients().WhyNotComplete(); });
  return watched && Judge();
}

// Checks that the archive keeps up while clients write: no alarm is on, and no write waits for
// long.
bool LivenessPhase::ArchiveKeepsUp() {
  if (!simulation_->shared_archive().is_on()) return true;
  return Await(kArchiveUs, "archive-keeps-up", [this]() -> std::string {
    MemberSlot* const leader = simulation_->WorkingLeader();
    if (leader == nullptr) return "there is no leader";
    const auto counts = simulation_->shared_archive().CountsOf(leader->member->id());
    if (!counts.has_value() || !counts->leader.is_active)
      return "the leader's archiver does not write to the archive";
    if (counts->leader.has_alarm) return "the archiver's alarm is on";
    if (counts->leader.is_forked) return "the archiver reports a fork";
    return counts->exposure_ms <= kExposureMs ? ""
                                              : "a write has been waiting to be archived for " +
                                                    std::to_string(counts->exposure_ms) + " ms";
  });
}

bool LivenessPhase::ArchiveIsWhole() {
  if (!simulation_->shared_archive().is_on()) return true;
  Index applied;
  const bool is_quiet = Await(kArchiveUs, "archive-is-whole", [this, &applied]() -> std::string {
    MemberSlot* const leader = simulation_->WorkingLeader();
    if (leader == nullptr) return "there is no leader";
    const auto counts = simulation_->shared_archive().CountsOf(leader->member->id());
    if (!counts.has_value() || counts->exposure_ms > 0 || counts->leader.has_alarm) {
      return "some entries are not archived yet";
    }
    applied = leader->member->node().status().applied;
    return "";
  });
  if (!is_quiet) return false;
  // The reported exposure may be slightly old, so wait once more.
  simulation_->RunFor(kArchiveSettleUs);
  simulation_->archive_judge().JudgeEnd(applied);
  return simulation_->checker().IsClean();
}

// Every member must serve a linearizable read of every key; the history check then verifies the
// results.
bool LivenessPhase::AllMembersCanRead() {
  const std::vector<std::string> keys = simulation_->revision_history().Keys();
  size_t awaited = 0;
  const raft::Config& config = simulation_->WorkingLeader()->member->node().core().config();
  for (const raft::Member& member : config.members()) {
    ++awaited;
    SimMember* target = simulation_->SlotOf(member.id).member;
    const uint64_t requested_us = simulation_->now_us();
    simulation_->tracker().Read(target, [this, &awaited, &keys,
                                         requested_us](const node::ReadOutcome* outcome) {
      const auto* view =
          outcome == nullptr ? nullptr : std::get_if<std::shared_ptr<const kv::ReadView>>(outcome);
      if (view == nullptr) return;
      --awaited;
      for (const std::string& key : keys) {
        const auto found = (*view)->Get(key, (*view)->revision());
        if (!found.ok()) {
          return simulation_->tracker().Report("reads-after-heal", found.status().ToString());
        }
        const Revision mod = found->has_value() ? (*found)->mod : Revision();
        simulation_->tracker().history().Add({.kind = OpKind::kRead,
                                              .outcome = Outcome::kOk,
                                              .key = key,
                                              .invoked_us = requested_us,
                                              .returned_us = simulation_->now_us(),
                                              .revision = (*view)->revision(),
                                              .mod = mod});
      }
    });
  }
  return Await(kReadUs, "reads-after-heal", [&awaited]() -> std::string {
    return awaited == 0 ? "" : "a member does not reply to a linearizable read";
  });
}

// Compares the states of all members at the same applied index. A leader keeps writing lease
// checkpoints, so the states are read again until all indexes match.
bool LivenessPhase::StatesAreEqual() {
  std::shared_ptr<std::map<NodeId, Contents>> all;  // the states that were read last
  const raft::Config config = simulation_->WorkingLeader()->member->node().core().config();
  const bool comparable = Await(kEndUs, "replicas-equal", [&]() -> std::string {
    const bool is_one =
        all != nullptr && std::all_of(all->begin(), all->end(), [&](auto& one) {
          return one.second.is_there && one.second.applied == all->begin()->second.applied;
        });
    if (is_one) return "";
    all = std::make_shared<std::map<NodeId, Contents>>();
    for (const raft::Member& member : config.members()) {
      all->try_emplace(member.id);
      simulation_->SlotOf(member.id).member->node().RunOnApply(
          [all, id = member.id](const node::StateMachine& machine) {
            (*all)[id] = ContentsOf(machine);
          });
    }
    simulation_->RunFor(100'000);
    return "the members' states were never read at the same applied index";
  });
  if (!comparable) return false;
  const auto& first = *all->begin();
  for (const auto& [id, one] : *all) {
    if (const std::string what = Difference(first.second, one); !what.empty()) {
      simulation_->checker().Report("replicas-equal", id,
                                    what + ": not the same as on " + Name(first.first));
    }
  }
  return simulation_->checker().IsClean();
}

bool LivenessPhase::Judge() {
  for (const std::string& finding :
       simulation_->tracker().history().Check(simulation_->revision_history())) {
    simulation_->tracker().Report("linearizable", finding);
  }
  simulation_->watch_clients().Check();
  simulation_->leases().Check();
  simulation_->orders().Check();
  simulation_->shipping().Check();
  return simulation_->checker().IsClean();
}

}  // namespace keel::nodesim
