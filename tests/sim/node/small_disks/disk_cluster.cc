#include "tests/sim/node/small_disks/disk_cluster.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.h"

namespace keel::nodesim {

namespace {

constexpr uint64_t kWatchEveryUs = 20'000;
constexpr uint64_t kLogMembersEveryUs = 2'000'000;
constexpr uint64_t kReopenUsMax = 1'500'000;
constexpr uint64_t kFoundingUs = 20'000'000;

}  // namespace

node_test::SimCluster::Options DiskCluster::ClusterOptions() {
  return {.seed = profile_.seed,
          .members = profile_.voters,
          .starts = false,
          .level_engine = true,
          .on_environment =
              [this](node_test::SimMember* process, node::Node::Environment* environment) {
                checker_feed_.AddHooks(process, environment);
              },
          .on_opened =
              [this](node_test::SimMember* process) {
                checker_feed_.OnOpened(process);
                MemberOf(process).OnOpened();
              }};
}

DiskCluster::DiskCluster(const DiskProfile& profile, sim::TraceLog* trace_log)
    : profile_(profile),
      trace_log_(trace_log),
      cluster_(ClusterOptions()),
      checker_feed_(
          {.world = &cluster_.world(),
           .checker = &checker_,
           .phases = &phases_,
           .trace = &trace_,
           .on_output = [](const raft::Output&) {},
           .later = [this](std::function<void()> task) { timeline_.After(0, std::move(task)); }}),
      tracker_({.cluster = &cluster_, .checker = &checker_, .seed = profile.seed ^ 0x6c6f6164u}) {
  network().SetTap([this](const raft::Message& message) { checker_.OnSend(message); });
  for (size_t i = 0; i < profile_.disk_bytes.size(); ++i) {
    const bool is_voter = i < profile_.voters;
    if (!is_voter) KEEL_CHECK(cluster_.Add().InstallAsJoiner().ok());
    members_.push_back(std::make_unique<DiskMember>(
        DiskMember::Options{.world = &cluster_.world(),
                            .process = &cluster_.at(i),
                            .name = is_voter ? "m" + std::to_string(i + 1) : "learner",
                            .disk_bytes = profile_.disk_bytes[i],
                            .is_voter = is_voter}));
  }
}

DiskMember& DiskCluster::MemberOf(const node_test::SimMember* process) {
  return **std::ranges::find_if(members_, [&](auto& one) { return &one->process() == process; });
}

bool DiskCluster::Found() {
  Log(profile_.ToString());
  for (const auto& member : members_) Start(member.get());
  Watch();
  const uint64_t deadline_us = now_us() + kFoundingUs;
  const DiskMember& last = *members_.back();
  return Await("founding", deadline_us, [&] {
    if (Leader() == nullptr) return "there is no leader";
    if (last.node().status().committed_config->Find(last.id()) != nullptr) return "";
    Leader()->node().ChangeMembers({.ops = {{raft::ConfigOpKind::kAddLearner, last.id()}},
                                    .members = {{.id = last.id(), .name = last.name()}}},
                                   [](const node::ProposalOutcome&) {});
    return "the learner has not joined";
  });
}

void DiskCluster::Start(DiskMember* member) {
  if (member->IsUp()) return;
  Log(member->name() + " starts");
  const Status started = member->process().Start();
  if (!started.ok()) checker_.Report("starts", member->id(), started.ToString());
}

void DiskCluster::Kill(DiskMember* member) {
  if (!member->IsUp()) return;
  CheckMember(member);
  const simfs::Loss loss = member->process().AnyLossNow();
  Log(member->name() + " dies: " + loss.ToString());
  End(member, loss);
}

void DiskCluster::End(DiskMember* member, const simfs::Loss& loss) {
  member->Kill(loss);
  checker_feed_.OnEnded(member->id());
  tracker_.OnEnded(&member->process());
}

bool DiskCluster::RunFor(uint64_t duration_us) {
  timeline_.RunUntil(now_us() + duration_us, [this] { return !checker_.IsClean(); });
  return checker_.IsClean();
}

bool DiskCluster::Await(std::string_view rule, uint64_t deadline_us,
                        const std::function<std::string()>& why_not) {
  while (checker_.IsClean()) {
    const std::string why = why_not();
    if (why.empty()) return true;
    if (now_us() >= deadline_us) checker_.Report(rule, NodeId(), why);
    RunFor(kWatchEveryUs);
  }
  return false;
}

DiskMember* DiskCluster::Leader() {
  const node_test::SimMember* const leader = cluster_.Leader();
  return leader == nullptr ? nullptr : &MemberOf(leader);
}

void DiskCluster::CheckMember(DiskMember* member) {
  const bool had_store = member->has_store();
  const simfs::Scarcity scarcity = member->Observe();
  if (had_store != member->has_store()) Log(member->Describe());
  if (scarcity.available_bytes == 0) {
    checker_.Report("disk-never-full", member->id(),
                    scarcity.path + " has filled the disk of " + member->name());
  }
  if (member->IsUp() && !member->process().failure().ok() && !member->has_dropped_store()) {
    checker_.Report("never-fails", member->id(), member->process().failure().ToString());
  }
}

void DiskCluster::Watch() {
  timeline_.After(kWatchEveryUs, [this] { Watch(); });
  Index applied;
  Index stored;
  bool was_voter_low = false;
  bool is_compacted = false;
  for (const auto& member : members_) {
    CheckMember(member.get());
    if (member->has_dropped_store()) {
      End(member.get(), {.mode = simfs::LossMode::kNothing});
      timeline_.After(tracker_.prng().Below(kReopenUsMax),
                      [this, &member] { Start(member.get()); });
    }
    if (!member->is_voter()) continue;
    applied = std::max(applied, member->applied_max());
    if (member->has_store()) stored = std::max(stored, member->applied_max());
    was_voter_low |= member->was_low();
    is_compacted |= member->IsUp() && !member->node().view()->compacted().IsNone();
  }
  if (stored < applied) {
    checker_.Report("newest-store-stays", NodeId(),
                    "no voter has a store with entry " + std::to_string(applied.value()));
  }
  if (is_compacted && !was_voter_low) {
    checker_.Report("history-stays", NodeId(), "it is compacted, but no voter's disk was low");
  }
  if (now_us() >= logged_us_ + kLogMembersEveryUs) LogMembers();
}

void DiskCluster::LogMembers() {
  logged_us_ = now_us();
  if (trace_log_ == nullptr) return;
  for (const auto& member : members_) Log("  " + member->Describe());
}

void DiskCluster::Log(const std::string& line) {
  if (trace_log_ == nullptr) return;
  trace_log_->SetTime(now_us());
  trace_log_->Log(line);
}

}  // namespace keel::nodesim
