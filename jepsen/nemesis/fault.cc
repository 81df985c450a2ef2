#include "jepsen/nemesis/fault.h"

#include <algorithm>
#include <array>

#include "api/etcdserverpb/maintenance.pb.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kStatusTimeoutUs = 500'000;

using enum FaultGroup;

constexpr std::array kFaults = {
    FaultEntry{"kill", kProcess, "kill a minority with SIGKILL and restart it later", &MakeKill},
    FaultEntry{"kill-all", kProcess, "kill every node with SIGKILL", &MakeKillAll},
    FaultEntry{"pause", kProcess, "pause a minority with SIGSTOP", &MakePause},
    FaultEntry{"restart", kProcess, "restart the nodes one by one with SIGTERM",
               &MakeRollingRestart},
    FaultEntry{"partition-halves", kNetwork, "separate two random halves", &MakeHalves},
    FaultEntry{"partition-minority", kNetwork, "isolate a random minority", &MakeMinority},
    FaultEntry{"partition-leader", kNetwork, "isolate the leader", &MakeLeaderAlone},
    FaultEntry{"partition-bridge", kNetwork, "separate two halves that can both reach one node",
               &MakeBridge},
    FaultEntry{"partition-one-way", kNetwork, "cut a node's links in one direction", &MakeOneWay},
    FaultEntry{"partition-ring", kNetwork, "let every node hear a different majority", &MakeRing},
    FaultEntry{"partition-clients", kNetwork, "separate the clients from one node", &MakeClientsCut,
               false, FaultNeeds::kNothing, true},
    FaultEntry{"delay", kNetwork, "delay all messages between nodes", &MakeDelay, false,
               FaultNeeds::kNetem},
    FaultEntry{"loss", kNetwork, "delay bytes as if packets were lost, and close connections",
               &MakeLoss},
    FaultEntry{"slow-links", kNetwork, "limit the bandwidth between nodes", &MakeSlowLinks},
    FaultEntry{"reorder", kNetwork, "reorder packets between nodes", &MakeReorder, false,
               FaultNeeds::kPackets},
    FaultEntry{"duplicate", kNetwork, "duplicate packets between nodes", &MakeDuplicate, false,
               FaultNeeds::kPackets},
    FaultEntry{"transfer", kControl, "transfer the leadership to another node", &MakeTransfer,
               false, FaultNeeds::kNothing, true},
    FaultEntry{"member-replace", kControl, "remove a member and add a new one in its place",
               &MakeReplace, true},
    FaultEntry{"snapshot-restore", kControl,
               "save a snapshot, restore it and compare it with the cluster", &MakeSnapshotRestore,
               true},
    FaultEntry{"lost-writes", kDisk,
               "simulate a power failure: kill nodes and undo unsynced writes", &MakeLostWrites,
               true},
    FaultEntry{"sync-error", kDisk, "make fdatasync fail with EIO", &MakeSyncError, true},
    FaultEntry{"disk-full", kDisk, "make writes fail with ENOSPC", &MakeDiskFull, true},
    FaultEntry{"slow-disk", kDisk, "slow down every sync", &MakeSlowDisk, true},
    FaultEntry{"bit-flip", kDisk, "flip a bit in the files of a killed node", &MakeBitFlip, true},
    FaultEntry{"bit-rot", kDisk, "flip bits in the log and the values of a running node",
               &MakeBitRot, true},
    FaultEntry{"clock-jump", kDisk, "set the wall clock wrong by up to an hour", &MakeClockJump,
               true},
    FaultEntry{"clock-drift", kDisk, "let the wall clock run up to 20 % too fast or too slow",
               &MakeClockDrift, true},
    FaultEntry{.name = "forgotten-connections",
               .group = kNetwork,
               .help = "drop the packets of all open connections between nodes for ever",
               .make = &MakeForgottenConnections,
               .needs = FaultNeeds::kSwitch,
               .alone_ms = 3'000},
    FaultEntry{.name = "new-address",
               .group = kNetwork,
               .help = "cut the power of a node and restart it at another address",
               .make = &MakeNewAddress,
               .needs = FaultNeeds::kSwitch,
               .alone_ms = 3'000},
    FaultEntry{.name = "blackout",
               .group = kNetwork,
               .help = "drop all packets between nodes for 70 s",
               .make = &MakeBlackout,
               .needs = FaultNeeds::kPackets,
               .alone_ms = 70'000},
    FaultEntry{.name = "slow-dns",
               .group = kNetwork,
               .help = "restart a node while names take seconds to resolve",
               .make = &MakeSlowDns,
               .needs = FaultNeeds::kSwitch,
               .alone_ms = 3'000},
    FaultEntry{.name = "silent-dns",
               .group = kNetwork,
               .help = "make nodes connect again while no name resolves",
               .make = &MakeSilentDns,
               .keel_only = true,
               .needs = FaultNeeds::kSwitch,
               .alone_ms = 3'000},
    FaultEntry{.name = "degrading-disk",
               .group = kDisk,
               .help = "make the leader's syncs slower step by step, up to 6.5 s",
               .make = &MakeDegradingDisk,
               .keel_only = true,
               .alone_ms = 18'000},
    FaultEntry{.name = "huge-delete",
               .group = kControl,
               .help = "write up to a million keys and delete them at once",
               .make = &MakeHugeDelete,
               .alone_ms = 25'000},
};

}  // namespace

std::span<const FaultEntry> Faults() { return kFaults; }

const FaultEntry* FindFault(std::string_view name) {
  const auto* found = std::find_if(kFaults.begin(), kFaults.end(),
                                   [&](const FaultEntry& entry) { return entry.name == name; });
  return found == kFaults.end() ? nullptr : found;
}

uint64_t FaultContext::MemberId(size_t node) {
  const auto answer =
      SendRequest<etcdserverpb::StatusResponse>({.node = node,
                                                 .path = "/etcdserverpb.Maintenance/Status",
                                                 .timeout_us = kStatusTimeoutUs,
                                                 .metadata = {}},
                                                etcdserverpb::StatusRequest());
  return answer.ok() ? answer->header().member_id() : 0;
}

std::optional<size_t> FaultContext::Leader() {
  std::optional<size_t> leader;
  uint64_t term = 0;
  const std::vector<size_t> running = cluster_->RunningNodes();
  const auto answers =
      QueryEach<etcdserverpb::StatusResponse>(running,
                                              {.node = 0,
                                               .path = "/etcdserverpb.Maintenance/Status",
                                               .timeout_us = kStatusTimeoutUs,
                                               .metadata = {}},
                                              etcdserverpb::StatusRequest());
  for (size_t i = 0; i < running.size(); i++) {
    const auto& answer = answers[i];
    if (!answer.ok() || answer->leader() == 0) continue;
    // An old leader that is cut off may still report itself as the leader, so the highest term
    // wins.
    if (answer->leader() != answer->header().member_id() || answer->raftterm() < term) continue;
    term = answer->raftterm();
    leader = running[i];
  }
  return leader;
}

bool FaultContext::KeepsMajority(const Loss& loss) {
  std::vector<bool> is_up(cluster_->size(), false);
  for (const size_t node : cluster_->RunningNodes()) is_up[node] = true;
  for (const size_t node : loss.down) is_up[node] = false;
  Links links = links_;
  for (const Links::Way& way : loss.cut) links.At(way).is_cut = true;
  return HasMajority(links, is_up);
}

std::vector<size_t> FaultContext::Victims(size_t count, Prng* prng) {
  const std::optional<size_t> leader = prng->OneIn(2) ? Leader() : std::nullopt;
  return ChooseKeepingMajority(prng, [&] {
    const std::vector<size_t> victims = DrawVictims(count, leader, prng);
    return std::pair(victims, Loss{.down = victims, .cut = {}});
  });
}

std::vector<size_t> FaultContext::DrawVictims(size_t count, std::optional<size_t> leader,
                                              Prng* prng) {
  std::vector<size_t> running = cluster_->RunningNodes();
  const size_t down = cluster_->size() - running.size();
  if (down >= MinorityMax()) return {};
  count = std::min(count, MinorityMax() - down);
  for (size_t i = running.size(); i > 1; i--) std::swap(running[i - 1], running[prng->Below(i)]);
  if (leader) {
    const auto at = std::find(running.begin(), running.end(), *leader);
    if (at != running.end()) std::iter_swap(running.begin(), at);
  }
  running.resize(count);
  return running;
}

Status FaultContext::RunDeferredTasks() {
  for (size_t i = 0; i < deferred_tasks_.size();) {
    auto done = deferred_tasks_[i].work();
    if (!done.ok()) return done.status().WithContext(deferred_tasks_[i].what);
    if (*done) {
      deferred_tasks_.erase(deferred_tasks_.begin() + static_cast<std::ptrdiff_t>(i));
    } else {
      i++;
    }
  }
  return {};
}

Status FaultContext::AddChange(const std::string& name, Change change) {
  changes_[name] = std::move(change);
  return Apply();
}

Status FaultContext::RemoveChange(const std::string& name) {
  changes_.erase(name);
  return Apply();
}

Status FaultContext::Apply() {
  links_ = Links(cluster_->size());
  for (const auto& [name, change] : changes_) change(&links_);
  return network()->Change([&](Links* links) { *links = links_; });
}

}  // namespace keel::jepsen
