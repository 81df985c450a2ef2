#include "tests/sim/node/small_disks/oracle.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "server/log/log.h"
#include "tests/sim/node/small_disks/disk_nemesis.h"

namespace keel::nodesim {

namespace {

constexpr uint64_t kRecoverWithinUs = 90 * kUsPerSecond;
constexpr uint64_t kSurviveWithinUs = 30 * kUsPerSecond;
constexpr uint64_t kWriteRetryUs = 250'000;

class DiskOracle {
 public:
  DiskOracle(const DiskProfile& profile, sim::TraceLog* trace_log) : cluster_(profile, trace_log) {}

  sim::SeedResult Run() {
    const uint64_t begin_us = cluster_.now_us();
    sim::SeedResult result{.seed = cluster_.profile().seed};
    result.elected_under_faults = cluster_.Found();
    if (result.elected_under_faults && RunFaults()) {
      result.acknowledged_under_faults = cluster_.tracker().tally().acknowledged_writes > 0;
      if (Heal() && Recover() && SurviveEachCrash()) CompareStates();
    }
    cluster_.LogMembers();
    result.trace_hash = cluster_.trace_hash();
    result.simulated = cluster_.now_us() - begin_us;
    result.violations = cluster_.checker().violations();
    result.faults = nemesis_.started();
    result.tally = cluster_.tracker().tally();
    return result;
  }

 private:
  bool RunFaults() {
    clients_.Start();
    nemesis_.Start();
    return cluster_.RunFor(cluster_.profile().faults_us);
  }

  bool Heal() {
    nemesis_.HealAll();
    if (!cluster_.RunFor(cluster_.profile().load_after_faults_us)) return false;
    clients_.StopWrites();
    return cluster_.Await("deletes-pass", cluster_.now_us() + kRecoverWithinUs, [this] {
      return clients_.has_burst() ? "the delete of a burst is not acknowledged" : "";
    });
  }

  // A learner cannot make the cluster compact, so for it the history must fit too.
  bool MustCatchUp(const DiskMember& member) {
    const DiskMember* const leader = cluster_.Leader();
    return member.is_voter() || leader == nullptr ||
           leader->node().StateBytes() <= DiskMember::FittingBytes(member.disk());
  }

  // Returns "" if all members have applied everything, and nothing is short of space.
  std::string WhyNotRecovered() {
    const DiskMember* const leader = cluster_.Leader();
    if (leader == nullptr) return "there is no leader";
    const Index last = leader->node().core().log().last().index;
    for (const auto& member : cluster_.members()) {
      if (!MustCatchUp(*member)) continue;
      if (!member->IsUp() || !member->has_store()) return member->name() + " has no store";
      if (member->node().view()->applied() != last) return member->name() + " is behind";
      if (member->node().status().is_disk_full) return member->name() + " is full";
    }
    return leader->node().alarms().empty() ? "" : "an alarm is raised";
  }

  bool WriteThroughEach(std::string_view rule, uint64_t deadline_us,
                        const DiskMember* crashed = nullptr) {
    enum class Probe : uint8_t { kDue, kSent, kAcknowledged };
    return std::ranges::all_of(cluster_.members(), [&](const auto& member) {
      const auto probe = std::make_shared<Probe>(Probe::kDue);
      uint64_t next_us = 0;
      return cluster_.Await(rule, deadline_us, [&]() -> std::string {
        if (*probe == Probe::kAcknowledged || member.get() == crashed || !MustCatchUp(*member))
          return "";
        if (*probe == Probe::kDue && member->IsUp() && cluster_.now_us() >= next_us) {
          *probe = Probe::kSent;
          next_us = cluster_.now_us() + kWriteRetryUs;
          clients_.Overwrite(&member->process(), [probe](bool is_acknowledged) {
            *probe = is_acknowledged ? Probe::kAcknowledged : Probe::kDue;
          });
        }
        return "no write succeeds through " + member->name();
      });
    });
  }

  bool Recover() {
    const uint64_t deadline_us = cluster_.now_us() + kRecoverWithinUs;
    const auto why_not = [this] { return WhyNotRecovered(); };
    if (!cluster_.Await("recovers", deadline_us, why_not)) return false;
    if (!WriteThroughEach("writes-resume", deadline_us)) return false;
    if (!cluster_.Await("recovers", deadline_us, why_not)) return false;
    cluster_.Log("the cluster has recovered");
    return true;
  }

  bool SurviveEachCrash() {
    return std::ranges::all_of(cluster_.members(), [this](const auto& member) {
      if (!member->is_voter() || cluster_.profile().voters < 3) return true;
      cluster_.Kill(member.get());
      const uint64_t deadline_us = cluster_.now_us() + kSurviveWithinUs;
      if (!WriteThroughEach("survives-a-crash", deadline_us, member.get())) return false;
      cluster_.Start(member.get());
      return Recover();
    });
  }

  // All members are at the same index, because Recover() has just returned.
  void CompareStates() {
    const auto expected = cluster_.Leader()->node().view();
    const auto expected_keys = expected->Range({.keys = kv::PrefixRange("")});
    for (const auto& member : cluster_.members()) {
      if (!member->IsUp()) continue;
      const auto view = member->node().view();
      if (view->applied() != expected->applied() && !MustCatchUp(*member)) continue;
      clients_.CheckAll(*view);
      const auto keys = view->Range({.keys = kv::PrefixRange("")});
      if (!keys.ok() || !expected_keys.ok() || keys->kvs != expected_keys->kvs ||
          view->chain_hash() != expected->chain_hash() ||
          view->revision() != expected->revision() || view->compacted() != expected->compacted()) {
        cluster_.checker().Report("replicas-equal", member->id(),
                                  "the state of " + member->name() + " is not the leader's");
      }
    }
  }

  DiskCluster cluster_;
  DiskClients clients_{&cluster_};
  DiskNemesis nemesis_{&cluster_, &clients_};
};

}  // namespace

sim::SeedResult RunSmallDiskSeed(uint64_t seed, uint32_t voters, sim::TraceLog* trace_log) {
  if (std::getenv("GLOG_minloglevel") == nullptr) FLAGS_minloglevel = google::GLOG_FATAL;
  return DiskOracle(MakeDiskProfile(seed, voters), trace_log).Run();
}

}  // namespace keel::nodesim
