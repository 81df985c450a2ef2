#include "tests/sim/node/simulation.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/check.h"
#include "kv/engine/sstable_files.h"
#include "kv/store/scrubber.h"
#include "server/node/messages/envelope.h"

namespace keel::nodesim {

namespace {

// Reserved at the start, because other objects point to the slots.
constexpr size_t kMemberSlotsMax = 24;
constexpr uint64_t kSimulationPollUs = 50'000;
constexpr uint64_t kJudgeUs = 8'000'000;
constexpr uint64_t kStopTimeoutUs = 30'000'000;
constexpr uint64_t kStartRetryUs = 200'000;
// Right clocks differ by up to two minutes, wrong ones by days.
constexpr double kLogTimeOffMsMax = 600'000;

}  // namespace

node_test::SimCluster::Options Simulation::ClusterOptions() {
  return {.seed = profile_.seed,
          .members = profile_.voters,
          .starts = false,
          .node = profile_.node,
          .latency = profile_.latency,
          .uses_tcp = profile_.uses_tcp,
          .dns_flaws = profile_.dns_flaws,
          .walls_apart_us = profile_.has_good_clocks ? uint64_t{200'000} : uint64_t{60'000'000},
          .level_engine = profile_.level_engine,
          .on_environment =
              [this](SimMember* member, node::Node::Environment* environment) {
                checker_feed_.AddHooks(member, environment);
                environment->on_value_damaged = [this, member](const auto& names) {
                  if (SlotOf(member->id()).may_have_damaged_values) return;
                  checker_.Report("values-intact", member->id(),
                                  "a value of " + names.front().key + " is damaged");
                };
              },
          .on_opened =
              [this](SimMember* member) {
                checker_feed_.OnOpened(member);
                watch_clients_.OnOpened(member);
                shared_archive_.OnOpened(member);
              }};
}

Simulation::Simulation(const NodeProfile& profile, sim::TraceLog* trace_log)
    : profile_(profile),
      trace_log_(trace_log),
      cluster_(ClusterOptions()),
      timeline_(&cluster_.world()),
      phases_(this),
      checker_feed_(
          {.world = &cluster_.world(),
           .checker = &checker_,
           .phases = &phases_,
           .trace = &trace_,
           .trace_log = trace_log,
           .on_output =
               [this](const raft::Output& out) {
                 archive_judge_.OnCommitted(out.committed);
                 JudgeLogTime(out.committed);
                 settings_.OnCommitted(out.committed);
                 leases_.OnAppended(out.persist.entries);
                 upgrades_.OnCommitted(out.committed);
                 listener_->OnOutput(out);
               },
           .later =
               [this](std::function<void()> action) { timeline_.After(0, std::move(action)); }}),
      tracker_({.cluster = &cluster_,
                .checker = &checker_,
                .revision_history = &revision_history_,
                .seed = profile.seed ^ 0x6465736bu}),
      clients_(&tracker_, profile_),
      bank_(&tracker_),
      orders_({.tracker = &tracker_,
               .uses_ttls = profile.has_good_clocks,
               .epoch_us = node_test::SimClock(&cluster_.world(), 0).WallUs() - now_us()}),
      sessions_(&tracker_, &orders_),
      leases_(&tracker_, &phases_),
      watch_clients_(&tracker_, &revision_history_),
      archive_judge_({.shared_archive = &shared_archive_,
                      .checker = &checker_,
                      .clock = &cluster_.at(0).clock(),
                      .seed = profile.seed ^ 0x6a75646765u,
                      .log = [this](const std::string& line) { Log(line); }}),
      shared_archive_({.world = &cluster_.world(),
                       .timeline = &timeline_,
                       .phases = &phases_,
                       .profile = profile.archive,
                       .seed = profile.seed ^ 0x6465706f74u,
                       .log = [this](const std::string& line) { Log(line); }}) {
  cluster_.network().SetTap([this](const raft::Message& message) { checker_.OnSend(message); });
  slots_.reserve(kMemberSlotsMax);
  for (size_t i = 0; i < cluster_.size(); ++i) slots_.push_back({.member = &cluster_.at(i)});
}

void Simulation::StartClients() {
  for (MemberSlot& slot : slots_) Start(slot);
  clients_.Start();
  bank_.Start();
  sessions_.Start();
  shipping_.Start();
  leases_.Start();
  steady_lease_.Start();
  watch_clients_.StartClients();
  upgrades_.Start();
  ManageMembers();
  JudgeArchive();
}

bool Simulation::RunFor(uint64_t duration_us) {
  return !RunUntil([] { return false; }, duration_us) && checker_.IsClean();
}

bool Simulation::RunUntil(const std::function<bool()>& holds, uint64_t timeout_us) {
  timeline_.RunUntil(now_us() + timeout_us, [&] { return !checker_.IsClean() || holds(); });
  return checker_.IsClean() && holds();
}

Simulation::MemberSlot& Simulation::SlotOf(NodeId id) {
  const auto found = std::find_if(slots_.begin(), slots_.end(),
                                  [id](const MemberSlot& one) { return one.member->id() == id; });
  KEEL_CHECK(found != slots_.end()) << "there is no member with this id";
  return *found;
}

Simulation::MemberSlot& Simulation::AddJoiner() {
  KEEL_CHECK(slots_.size() < kMemberSlotsMax) << "too many members";
  SimMember& member = cluster_.Add();
  const Status installed = member.InstallAsJoiner();
  KEEL_CHECK(installed.ok()) << installed;
  slots_.push_back({.member = &member});
  Start(slots_.back());
  return slots_.back();
}

void Simulation::OnEnded(MemberSlot& slot) {
  slot.is_stopping = false;
  slot.restart_us = 0;
  slot.member->files().SetHook({});
  checker_feed_.OnEnded(slot.member->id());
  watch_clients_.OnEnded(slot.member);
  tracker_.OnEnded(slot.member);
}

void Simulation::Kill(MemberSlot& slot, const simfs::Loss& loss) {
  if (!slot.member->IsUp()) return;
  Log("member " + std::to_string(slot.member->id().value()) + " dies: " + loss.ToString());
  shared_archive_.OnEnding(slot.member->id());
  slot.member->KillWith(loss);
  OnEnded(slot);
}

void Simulation::Stop(MemberSlot& slot, std::function<void()> stopped) {
  if (slot.is_stopping || !slot.member->IsUp()) return;
  slot.is_stopping = true;
  slot.member->BeginStop();
  AwaitStop(slot, std::move(stopped), now_us() + kStopTimeoutUs);
}

void Simulation::AwaitStop(MemberSlot& slot, std::function<void()> stopped, uint64_t deadline_us) {
  timeline_.After(10'000, [this, &slot, stopped = std::move(stopped), deadline_us]() mutable {
    if (!slot.is_stopping) return;  // the member died meanwhile
    if (slot.member->HasStopped()) {
      shared_archive_.OnEnding(slot.member->id());
      slot.member->EndStopped();
      OnEnded(slot);
      return stopped();
    }
    // This timeout is longer than any stall of a disk.
    if (now_us() > deadline_us) {
      return checker_.Report("stops", slot.member->id(),
                             "the member was target to stop, but does not");
    }
    AwaitStop(slot, std::move(stopped), deadline_us);
  });
}

void Simulation::StartLater(MemberSlot& slot, uint64_t delay_us) {
  slot.is_starting = true;
  timeline_.After(delay_us, [this, &slot] {
    if (slot.is_starting) Start(slot);
  });
}

void Simulation::Start(MemberSlot& slot) {
  slot.is_starting = false;
  if (slot.is_retired || slot.member->IsUp()) return;
  slot.member->SetProgramVersion(upgrades_.PickProgramVersion());
  const Status started = slot.member->Start();
  if (started.ok()) return JudgeShownState(slot);
  Log("member " + std::to_string(slot.member->id().value()) +
      " does not start: " + started.ToString());
  // The flipped bits may be in the member's state. An operator would delete that state, so do the
  // same.
  if (started.code() == Code::kDataLoss && slot.has_lost_data && profile_.level_engine) {
    const Status removed = slot.member->LoseState();
    KEEL_CHECK(removed.ok()) << removed;
  } else if (started.code() != Code::kResourceExhausted &&
             !upgrades_.Explains(*slot.member, started)) {
    return checker_.Report("starts", slot.member->id(), started.ToString());
  }
  StartLater(slot, kStartRetryUs);
}

void Simulation::RetireRemoved() {
  MemberSlot* const leader = WorkingLeader();
  if (leader == nullptr) return;
  const raft::Config config = leader->member->node().core().config();
  for (MemberSlot& slot : slots_) {
    if (!config.WasRemoved(slot.member->id())) continue;
    slot.is_retired = true;
    if (slot.member->IsUp()) Kill(slot, {.mode = simfs::LossMode::kNothing});
  }
}

Simulation::MemberSlot* Simulation::Leader() {
  MemberSlot* leader = nullptr;
  for (MemberSlot& slot : slots_) {
    if (!slot.member->IsUp() || slot.member->is_paused()) continue;
    const raft::Raft& core = slot.member->node().core();
    if (core.role() != raft::Role::kLeader) continue;
    if (leader == nullptr || core.term() > leader->member->node().core().term()) leader = &slot;
  }
  return leader;
}

Simulation::MemberSlot* Simulation::WorkingLeader() {
  MemberSlot* const leader = Leader();
  if (leader == nullptr) return nullptr;
  const raft::Raft& core = leader->member->node().core();
  return core.log().TermAt(core.commit()) == core.term() ? leader : nullptr;
}

// Checks the archive from time to time, as a loss of power would leave it.
void Simulation::JudgeArchive() {
  if (!shared_archive_.is_on()) return;
  timeline_.After(shared_archive_.prng().Between(kJudgeUs, 3 * kJudgeUs), [this] {
    archive_judge_.JudgeNow();
    JudgeArchive();
  });
}

// The log's time must be close to the real time, because the nemesis keeps most clocks right.
void Simulation::JudgeLogTime(std::span<const raft::Entry> committed) {
  for (const raft::Entry& entry : committed) {
    if (entry.index <= timed_ || entry.kind != raft::EntryKind::kCommand) continue;
    timed_ = entry.index;
    const auto envelope = node::DecodeEnvelope(entry.payload.view());
    if (envelope.has_value()) log_time_ms_ = kv::NextLogTime(log_time_ms_, envelope->stamped_ms);
    const double true_ms =
        static_cast<double>(node_test::SimClock(&cluster_.world(), /*wall_ahead_us=*/0).WallMs());
    const double ahead_ms = static_cast<double>(log_time_ms_) - true_ms;
    if (std::abs(ahead_ms) < kLogTimeOffMsMax) continue;
    checker_.Report("log-time", NodeId(),
                    "it is " + std::to_string(ahead_ms / 1'000) + " s ahead at index " +
                        std::to_string(entry.index.value()));
  }
}

// A member never takes back a revision that it has shown, not even after a crash.
void Simulation::JudgeShownState(MemberSlot& slot) {
  if (!settings_.Matches(*slot.member->node().view())) {
    checker_.Report("settings", slot.member->id(), "its settings differ from those in its log");
  }
  if (!slot.member->node().holds_state()) return;
  const Revision now = slot.member->node().view()->revision();
  const Revision before = std::exchange(slot.shown, now);
  if (now >= before) return;
  checker_.Report("revision-never-goes-back", slot.member->id(),
                  "it serves revision " + std::to_string(now.value()) + " after " +
                      std::to_string(before.value()));
}

void Simulation::ManageMembers() {
  for (MemberSlot& slot : slots_) {
    if (slot.member->IsUp()) ManageMember(slot);
  }
  timeline_.After(kSimulationPollUs, [this] { ManageMembers(); });
}

void Simulation::ManageMember(MemberSlot& slot) {
  SimMember& member = *slot.member;
  JudgeShownState(slot);
  upgrades_.Check(&member);
  const auto& notices = member.notices();
  const bool is_removed = std::any_of(notices.begin(), notices.end(), [](const auto& notice) {
    return notice.kind == raft::NoticeKind::kRemoved;
  });
  if (is_removed || member.IsRefusedAsRemoved()) {
    slot.is_retired = true;
    return Kill(slot, {.mode = simfs::LossMode::kNothing});
  }
  const raft::Raft& core = member.node().core();
  const bool is_back = slot.has_lost_data && member.starts() > slot.lost_data_at_start;
  if (is_back && core.health() == raft::Health::kWhole && core.IsStateIntact() &&
      !kv::IsStoreDamage(kv::FindKnownDamage(member.node().view()->engine())) &&
      core.applied() >= checker_.committed()) {
    slot.has_lost_data = false;
  }
  if (member.failure().ok()) return;
  // A failed LevelDB write stops the member for good, so a full disk explains the failure.
  const bool is_full = profile_.level_engine && member.failure().code() == Code::kResourceExhausted;
  // No peer had a copy of a damaged value, and no leader has sent a new store in time.
  const bool must_lose_state =
      slot.may_have_damaged_values &&
      member.failure().message().find("no peer has sent a copy") != std::string::npos;
  if (!slot.may_fail && !is_full && !must_lose_state &&
      !upgrades_.Explains(member, member.failure())) {
    return checker_.Report("fails-for-a-reason", member.id(), member.failure().ToString());
  }
  if (slot.restart_us == 0) slot.restart_us = now_us() + tracker_.prng().Below(500'000);
  if (now_us() < slot.restart_us) return;
  slot.may_fail = false;
  Kill(slot, member.AnyLossNow());
  if (must_lose_state) {
    MarkDataLoss(slot);
    KEEL_CHECK(member.LoseState().ok());
  }
  StartLater(slot, tracker_.prng().Below(1'000'000));
}

void Simulation::OnPhaseBegun(sim::Phase phase) { listener_->OnPhaseBegun(phase); }

void Simulation::Log(const std::string& line) {
  if (trace_log_ == nullptr) return;
  trace_log_->SetTime(now_us());
  trace_log_->Log(line);
}

}  // namespace keel::nodesim
