#include "server/node/proposals/space_admission.h"

#include <algorithm>
#include <utility>

#include "kv/command/traits.h"
#include "raft/quorum.h"

namespace keel::node {

namespace {

// The store writes small values again after the log, and several members may share a disk and
// create their reserve files on it. The next report gives back what was not used.
constexpr uint64_t kDiskBytesPerLogByte = 16;
// About what the log adds to a command.
constexpr uint64_t kLogBytesPerCommand = 96;

constexpr int64_t kReserveCommandBytesMax = int64_t{64} << 10;
// Members judge an entry by its estimate even under the alarm, when it writes nothing.
constexpr uint64_t kReserveRewrittenBytesMax = uint64_t{4} << 20;
constexpr uint64_t kReserveBytesPerMs = 256;

// Within this time, all running members have measured their disks and reported that.
constexpr uint64_t kReportsArriveMs = 500;
constexpr uint64_t kStuckMs = 5'000;
// A member that only restarts keeps its alarm, and its turn to drop its store.
constexpr uint64_t kRestartMs = 10'000;
// A handover that fails stops the writes for an election timeout.
constexpr uint64_t kTimeoutsBetweenHandovers = 3;

bool IsRefusedByAlarm(const kv::CommandTraits& command) {
  return command.growth == kv::Growth::kRefusedWhenFull ||
         kv::AnyPart(command, &kv::OpTraits::Puts);
}

// Returns whether repeating the command can make the store grow without a limit.
bool StoresData(const kv::CommandTraits& command, uint64_t rewritten_bytes, bool has_alarm) {
  if (command.growth == kv::Growth::kAlsoWhenFull || IsRefusedByAlarm(command)) return true;
  // Under the alarm, no index is built, and sessions keep only small replies.
  return !has_alarm && (command.growth == kv::Growth::kPausedWhenFull || rewritten_bytes != 0);
}

// Returns whether a snapshot of the leader's store fits beside the member's own.
bool FitsBeside(const DiskReport& leader, const DiskReport& member) {
  return leader.store_bytes < member.RoomAbove(DiskFloor::kLowest);
}

}  // namespace

void SpaceAdmission::OnReport(NodeId member, const DiskReport& report, uint64_t now_ms) {
  Member& known = members_[member];
  if (report.applied != known.report.applied) known.advanced_ms = now_ms;
  known.report = report;
  known.present_until_ms = now_ms + options_.election_timeout_ms;
}

void SpaceAdmission::OnPeerLost(NodeId member) {
  if (members_.contains(member)) {
    members_.at(member).present_until_ms =
        std::min(members_.at(member).present_until_ms, updated_ms_);
  }
}

void SpaceAdmission::OnLeaderChanged(uint64_t now_ms) {
  // A follower's core refuses all commands.
  credit_bytes_ = room_bytes_ = DiskReport::kUnlimitedBytes;
  leads_since_ms_ = now_ms;
  rewritten_ = {};
  must_shorten_history_ = false;
  skipped_ = Index();
  dropper_ = must_drop_store_ = NodeId();
  hands_over_at_ms_ = now_ms + kReportsArriveMs;
  for (auto& [id, member] : members_) member.need = DiskNeed::kUnknown;
}

bool SpaceAdmission::HasQuorum(const raft::Config& config, const auto& counts) const {
  const auto ballot_of = [&](NodeId voter) {
    const auto found = members_.find(voter);
    const bool is_present = found != members_.end() && found->second.can_commit;
    return is_present && counts(voter, found->second.report) ? raft::Ballot::kYes
                                                             : raft::Ballot::kNo;
  };
  return raft::CountVotes(config, ballot_of) == raft::VoteResult::kWon;
}

NodeId SpaceAdmission::Update(const Now& now) {
  std::erase_if(members_, [&](const auto& one) { return now.config.Find(one.first) == nullptr; });
  OnReport(options_.self, now.own, now.now_ms);
  Index measured(UINT64_MAX);
  for (auto& [id, member] : members_) {
    const auto peer = std::ranges::find(now.peers, id, &raft::Progress::id);
    member.can_commit =
        now.now_ms < member.present_until_ms && (peer == now.peers.end() || peer->IsWhole());
    member.needs_snapshot = peer == now.peers.end()
                                ? !now.is_store_intact
                                : peer->status.state_health != raft::StateHealth::kIntact ||
                                      peer->flow.state == raft::FlowState::kSnapshot ||
                                      peer->flow.next <= now.log.base();
    const uint64_t room_bytes =
        (member.report.RoomAbove(DiskFloor::kWrites) + kDiskBytesPerLogByte - 1) /
        kDiskBytesPerLogByte;
    const uint64_t unmeasured_bytes =
        now.log.BytesAfter(member.report.applied) +
        rewritten_.After(member.report.applied) / kDiskBytesPerLogByte;
    member.credit_bytes = room_bytes - std::min(room_bytes, unmeasured_bytes);
    if (member.can_commit && !member.report.is_full && member.report.reserve_bytes != 0)
      measured = std::min(measured, member.report.applied);
  }
  rewritten_.ForgetThrough(std::max(measured, now.log.base()));
  // Without a quorum, nobody knows which of the voters will come back.
  const bool has_quorum = HasQuorum(now.config, [](NodeId, const DiskReport&) { return true; });
  const auto of_quorum = [&](const auto& bytes_of) -> uint64_t {
    if (!has_quorum) return DiskReport::kUnlimitedBytes;
    return raft::MajorityValue(now.config, [&](NodeId voter) -> uint64_t {
      const auto found = members_.find(voter);
      return found != members_.end() && found->second.can_commit ? bytes_of(found->second) : 0;
    });
  };
  const auto room_of = [](const Member& one) { return one.report.RoomAbove(DiskFloor::kWrites); };
  credit_bytes_ = of_quorum([](const Member& one) { return one.credit_bytes; });
  room_bytes_ = of_quorum(room_of);
  task_room_bytes_ = DiskReport::kUnlimitedBytes;
  is_out_of_space_ = false;
  for (auto& [id, member] : members_) {
    member.need = has_quorum ? FindNeed(now, id) : DiskNeed::kUnknown;
    const bool is_needed = member.need == DiskNeed::kNeeded;
    if (is_needed || id == options_.self || (!has_quorum && now.config.IsVoter(id))) {
      credit_bytes_ = std::min(credit_bytes_, member.credit_bytes);
      const uint64_t room_bytes = member.report.RoomAbove(DiskFloor::kSpareMember);
      task_room_bytes_ =
          std::min(task_room_bytes_,
                   room_bytes - std::min(room_bytes, rewritten_.After(member.report.applied)));
    }
    // A leader with a low disk hands over if the others have room, so its own room may not count.
    if (is_needed || (id == options_.self && !now.own.is_low)) {
      room_bytes_ = std::min(room_bytes_, room_of(member));
    }
    // An estimate can be far too high, so no single one may leave a healthy member behind.
    if (member.can_commit && !member.report.is_low && !member.report.is_full) {
      room_bytes_ = std::min(room_bytes_, member.report.RoomAbove(DiskFloor::kSpareMember));
    }
    is_out_of_space_ |= is_needed && room_of(member) == 0;
  }
  const uint64_t passed_ms = now.now_ms - std::exchange(updated_ms_, now.now_ms);
  reserve_credit_bytes_ =
      std::min(reserve_credit_bytes_ + static_cast<int64_t>(passed_ms * kReserveBytesPerMs),
               kReserveCommandBytesMax);
  credit_bytes_ -= std::min(credit_bytes_, unlogged_bytes_);
  has_alarm_ = std::ranges::any_of(
      now.alarms, [](const auto& alarm) { return alarm.first == kv::AlarmKind::kNoSpace; });
  if (has_alarm_) FindOrphanedAlarm(now);
  PlanRecovery(now);
  return ChooseSuccessor(now);
}

void SpaceAdmission::PlanRecovery(const Now& now) {
  must_shorten_history_ = false;
  skipped_ = Index();
  const NodeId last_dropper = std::exchange(dropper_, NodeId());
  for (const raft::Progress& peer : now.peers) {
    const auto found = members_.find(peer.id);
    if (found == members_.end() || now.now_ms >= found->second.present_until_ms + kRestartMs)
      continue;
    Member& member = found->second;
    const DiskReport& disk = member.report;
    const bool may_drop = MayDropStore(now, peer.id);
    // A member keeps the turn until it has its new store, unless that no longer fits.
    const bool has_turn =
        (peer.id == last_dropper || peer.status.state_health == raft::StateHealth::kLost) &&
        ((!disk.is_low && !disk.is_full) || FitsAlone(now, peer.id));
    if (member.needs_snapshot && (has_turn || (may_drop && dropper_.IsNone()))) dropper_ = peer.id;
    if (now.now_ms >= member.present_until_ms) continue;

    // A needed member compacts by itself, and a stale store gives way before the history does. A
    // quarter of the room for history is for the writes while the member catches up.
    const raft::Member& role = *now.config.Find(peer.id);
    must_shorten_history_ |=
        (role.IsVoter() || role.promote_when_caught_up) &&
        (member.needs_snapshot ? !may_drop : member.need == DiskNeed::kSpare) &&
        now.own.live_bytes < disk.capacity_bytes &&
        now.own.store_bytes > (3 * disk.capacity_bytes + now.own.live_bytes) / 4;
    // A full member usually goes on after its next measurement, which costs less than a snapshot.
    const bool snapshot_helps =
        disk.is_full && !member.needs_snapshot && (may_drop || FitsBeside(now.own, disk));
    if (!snapshot_helps) member.advanced_ms = now.now_ms;
    if (now.now_ms >= member.advanced_ms + kStuckMs)
      skipped_ = std::max(skipped_, peer.match.Next());
  }
  must_drop_store_ = !dropper_.IsNone() && MayDropStore(now, dropper_) ? dropper_ : NodeId();
  if (!must_drop_store_.IsNone() && must_drop_store_ == now.verified)
    members_.at(must_drop_store_).need = DiskNeed::kMayDropStore;
}

bool SpaceAdmission::HasWholeQuorumWithout(const Now& now, NodeId id) const {
  return HasQuorum(now.config, [&](NodeId voter, const DiskReport& report) {
    return voter != id && !report.is_full && !members_.at(voter).needs_snapshot;
  });
}

// Returns whether the snapshot would fit in the place of the member's store. While the quorum waits
// for the member, no compaction can be committed, so the snapshot may take half of the reserve.
bool SpaceAdmission::FitsAlone(const Now& now, NodeId id) const {
  const DiskReport& disk = members_.at(id).report;
  const bool uses_reserve = disk.capacity_bytes != 0 && !HasWholeQuorumWithout(now, id);
  return now.own.store_bytes < disk.capacity_bytes + (uses_reserve ? disk.reserve_bytes / 2 : 0);
}

// A learner must not take the turn of a voter for which the quorum waits.
bool SpaceAdmission::MayDropStore(const Now& now, NodeId id) const {
  return now.is_store_intact && (now.config.IsVoter(id) || HasWholeQuorumWithout(now, id)) &&
         FitsAlone(now, id) && !FitsBeside(now.own, members_.at(id).report);
}

void SpaceAdmission::FindOrphanedAlarm(const Now& now) {
  const auto has_room = [](NodeId, const DiskReport& report) {
    return report.reserve_bytes != 0 && !report.is_low && !report.is_full;
  };
  for (const auto& [kind, id] : now.alarms) {
    if (kind != kv::AlarmKind::kNoSpace || now.config.Find(id) == nullptr) continue;
    const uint64_t present_until_ms = members_.contains(id) ? members_.at(id).present_until_ms : 0;
    const uint64_t since_ms = std::max({present_until_ms, leads_since_ms_, orphaned_at_ms_});
    if (now.now_ms < since_ms + kRestartMs || !HasQuorum(now.config, has_room)) continue;
    orphaned_alarm_ = id;
    orphaned_at_ms_ = now.now_ms;
  }
}

DiskNeed SpaceAdmission::FindNeed(const Now& now, NodeId id) const {
  const auto is_other_with_room = [&](NodeId voter, const DiskReport& report) {
    return voter != id && !report.is_low && !report.is_full;
  };
  if (!now.config.IsVoter(id) || HasQuorum(now.config, is_other_with_room)) return DiskNeed::kSpare;
  // A needed member compacts the history, which cannot be undone. So wait for all reports.
  const Member& member = members_.at(id);
  if (!member.can_commit || now.now_ms < leads_since_ms_ + kReportsArriveMs) {
    return DiskNeed::kUnknown;
  }
  // A member that has fallen behind for lack of room cannot apply the deletes that would end its
  // alarm. So it counts only if there is no quorum without it.
  const auto keeps_up = [&](NodeId voter, const DiskReport& report) {
    const bool has_room = !report.is_full && report.RoomAbove(DiskFloor::kSpareMember) > 0;
    return voter == options_.self || has_room ||
           (report.applied >= now.log.base() &&
            now.log.BytesAfter(report.applied) <= kShortBacklogBytes);
  };
  if (keeps_up(id, member.report)) return DiskNeed::kNeeded;
  if (HasQuorum(now.config, keeps_up)) return DiskNeed::kSpare;
  // A part of its backlog would commit nothing, and take the room that it needs to recover.
  const bool fits =
      now.log.BytesAfter(member.report.applied) < member.report.RoomAbove(DiskFloor::kNeededMember);
  return fits ? DiskNeed::kNeeded : DiskNeed::kUnknown;
}

// The wait avoids a useless handover when all disks become low together.
NodeId SpaceAdmission::ChooseSuccessor(const Now& now) {
  if (!now.own.is_low || NeedOf(options_.self) != DiskNeed::kSpare) {
    hands_over_at_ms_ = std::max(hands_over_at_ms_, now.now_ms + kReportsArriveMs);
  }
  if (now.now_ms < hands_over_at_ms_) return {};
  hands_over_at_ms_ = now.now_ms + kTimeoutsBetweenHandovers * options_.election_timeout_ms;
  NodeId best;
  for (const auto& [id, member] : members_) {
    if (!member.can_commit || member.report.is_low || !now.config.IsVoter(id)) continue;
    if (member.needs_snapshot) continue;
    if (best.IsNone() || member.report.applied > members_.at(best).report.applied) best = id;
  }
  return best;
}

DiskNeed SpaceAdmission::NeedOf(NodeId member) const {
  const auto found = members_.find(member);
  return found == members_.end() ? DiskNeed::kUnknown : found->second.need;
}

bool SpaceAdmission::TakeCredit(uint64_t size_bytes, uint64_t rewritten_bytes) {
  if (rewritten_bytes > room_bytes_ || credit_bytes_ <= rewritten_bytes / kDiskBytesPerLogByte) {
    return false;
  }
  const uint64_t cost_bytes =
      size_bytes + kLogBytesPerCommand + rewritten_bytes / kDiskBytesPerLogByte;
  credit_bytes_ -= std::min(credit_bytes_, cost_bytes);
  unlogged_bytes_ += cost_bytes;
  unlogged_rewritten_bytes_ += rewritten_bytes;
  return true;
}

void SpaceAdmission::OnStep(Index last) {
  unlogged_bytes_ = 0;
  const uint64_t added_bytes = std::exchange(unlogged_rewritten_bytes_, 0);
  task_room_bytes_ -= std::min(task_room_bytes_, added_bytes);
  if (added_bytes != 0) rewritten_.Add(last, rewritten_.After(last.Prev()) + added_bytes);
}

Rejection SpaceAdmission::TakeReserve(const kv::Command& command, uint64_t size_bytes) {
  const uint64_t rewritten_bytes = RewrittenBytesMax(command);
  const kv::CommandTraits traits = kv::TraitsOfCommand(command.operation);
  const bool stores_data = StoresData(traits, rewritten_bytes, has_alarm_);
  // Workers must drain a queue that has filled the disk, but each claim writes its task again.
  const bool rewrites_tasks = !stores_data && kv::AnyPart(traits, [](const kv::OpTraits& part) {
    return part.rewritten != kv::Rewritten::kNothing;
  });
  if (rewrites_tasks && unlogged_rewritten_bytes_ + rewritten_bytes > task_room_bytes_) {
    return Rejection::kShortOfSpace;
  }
  // No flood of clients may delay an alarm, a compaction or an expiry.
  if (command.origin.IsCluster() && !stores_data) return Rejection::kNone;
  const auto cost_bytes = static_cast<int64_t>(size_bytes + kLogBytesPerCommand);
  const bool is_small =
      cost_bytes <= kReserveCommandBytesMax && rewritten_bytes <= kReserveRewrittenBytesMax;
  const bool may_use_reserve = !stores_data && is_small;
  // Only the log can tell whether an earlier attempt in a session has taken effect. Under the alarm
  // such a write stores nothing, so it may have what the deletes leave over.
  const bool has_session = !command.origin.session.IsNone();
  const bool may_ask_log = has_session && has_alarm_ && is_small && IsRefusedByAlarm(traits) &&
                           reserve_credit_bytes_ - cost_bytes >= kReserveCommandBytesMax / 2;
  // Large commands make no debt, so a flood of them cannot keep out an operator's small delete.
  const bool is_paid = reserve_credit_bytes_ >= (cost_bytes > 1'024 ? cost_bytes : 0);
  if (may_ask_log || (may_use_reserve && is_paid)) {
    reserve_credit_bytes_ -= cost_bytes;
    if (rewrites_tasks) unlogged_rewritten_bytes_ += rewritten_bytes;
    return Rejection::kNone;
  }
  if (may_use_reserve) return Rejection::kAwaitsSpace;
  // A waiting command holds up its member's others, so one that can never fit must not wait.
  if (!is_out_of_space_) {
    return rewritten_bytes <= room_bytes_ ? Rejection::kAwaitsSpace : Rejection::kShortOfSpace;
  }
  return has_session ? Rejection::kShortOfSpace : Rejection::kNoSpace;
}

}  // namespace keel::node
