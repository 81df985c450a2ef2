// Tests simulated clusters under load whose stores are all damaged, and whose archive must heal
// them.
#include "server/backup/restore/store_rebuild.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/engine/sstable_files.h"
#include "kv/store/scrubber.h"
#include "server/backup/archiver/archive_source.h"
#include "server/backup/store/directory_store.h"
#include "tests/support/backup/sim_archiver.h"
#include "tests/support/kv/hash_keys.h"
#include "tests/support/node/workload.h"

namespace keel::restore {
namespace {

using node_test::SimCluster;
using node_test::SimMember;

// A cluster with clients, archivers, and a service manager that restarts the members.
class HealingCluster {
 public:
  static constexpr uint64_t kStepUs = 10'000;

  HealingCluster(uint64_t seed, size_t members) : cluster_(OptionsOf(seed, members)) {
    processes_.resize(members);
    for (const char* address : {"/first", "/second"})
      KEEL_CHECK(archive_disk.CreateDirectory(address).ok());
    SetArchive("/first");
    Apply({.operation = kv::SessionOpenOp{kv::SessionId(5)}});
    once_ = PutOnce();
    workload_.Start();
    RunUntilTrimmed();
    RunFor(200);  // otherwise a power failure could bring back the whole log
  }

  SimMember& at(size_t i) { return cluster_.at(i); }
  Prng& prng() { return cluster_.world().prng(); }

  bool RunUntil(const std::function<bool()>& holds, uint64_t timeout_ms = 100'000) {
    for (uint64_t passed_us = 0; passed_us < timeout_ms * 1'000; passed_us += kStepUs) {
      for (size_t i = 0; i < cluster_.size(); ++i) Supervise(i);
      if (holds()) return true;
      cluster_.world().RunFor(kStepUs);
    }
    return false;
  }
  void RunFor(uint64_t time_ms) {
    RunUntil([] { return false; }, time_ms);
  }
  // Afterwards no member's log has the entries that were written before the call.
  void RunUntilTrimmed() {
    const Index last = at(0).node().status().last;
    EXPECT_TRUE(RunUntil([&] {
      return All([&](SimMember& one) { return one.IsUp() && one.node().status().log_base > last; });
    }));
  }
  Revision Apply(const kv::Command& command) {
    std::optional<node::ProposalOutcome> outcome;
    KEEL_CHECK(RunUntil([this] { return cluster_.HasSettled(); }));
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand(command)),
         .done = [&](node::ProposalOutcome ended) { outcome = std::move(ended); }});
    KEEL_CHECK(RunUntil([&] { return outcome.has_value(); }));
    const kv::Outcome& applied = std::get<node::Applied>(*outcome).outcome;
    EXPECT_EQ(applied.error, kv::KvError::kNone);
    return applied.revision;
  }
  void SetArchive(const std::string& address) {
    Apply(
        {.origin = kv::Origin::OfCluster(),
         .operation = kv::SettingsOp{{{kv::Setting::kArchive, kv::SettingAction::kSet, address}}}});
  }
  void Kill(size_t i, bool loses_power = false) {
    processes_[i].reset();
    loses_power ? at(i).Kill() : at(i).KillProcess();
    workload_.OnKill(at(i).id());
  }
  void LoseStore(size_t i) {
    Kill(i, prng().OneIn(2));
    ASSERT_EQ(at(i).LoseState(), Status());
  }
  void BreakStore(size_t i, const std::string& file = "CURRENT") {
    const std::string store = at(i).node().view()->engine()->sstables()->directory();
    Kill(i);
    ASSERT_EQ(at(i).files().FlipBit((file == "ACTIVE" ? "/data/kv" : store) + "/" + file, 1),
              Status());
  }
  void NoteDamage(size_t i) {
    (void)at(i).node().view()->engine()->sstables()->NoteDamage("the scrubber has found something");
  }
  // The member runs on until it needs a file of its store.
  void FailReads(size_t i) {
    const std::string store = at(i).node().view()->engine()->sstables()->directory() + "/";
    at(i).files().SetHook([store](const simfs::Operation& operation) -> simfs::Fault {
      if (operation.kind != simfs::OperationKind::kRead || !operation.path.starts_with(store))
        return {};
      return {.kind = simfs::Fault::Kind::kError, .status = DataLoss("Input/output error")};
    });
    NoteDamage(i);
  }
  std::map<std::string, std::string> FilesOf(size_t i, const std::string& prefix) {
    std::map<std::string, std::string> files;
    for (const auto& [path, bytes] : at(i).files().ImageNow().files) {
      if (path.starts_with(prefix)) files[path] = *bytes;
    }
    return files;
  }

  [[nodiscard]] bool IsWhole() {
    return cluster_.HasSettled() && All([](SimMember& one) {
             return one.IsUp() && one.node().holds_state() &&
                    kv::FindKnownDamage(one.node().view()->engine()).ok();
           });
  }
  // Checks every acknowledged write, the revisions that readers saw, the session and the hashes.
  void ExpectHealed() {
    ASSERT_TRUE(RunUntil([this] { return IsWhole(); })) << testing::PrintToString(failures);
    const uint64_t applied = workload_.counts().applied;
    ASSERT_TRUE(RunUntil([&] { return workload_.counts().applied > applied + 5; }));
    StopClients();
    EXPECT_EQ(PutOnce(), once_);
    ASSERT_TRUE(cluster_.RunUntilEqual());
    for (auto& process : processes_) process.reset();
    cluster_.world().RunFor(500'000);
    workload_.CheckAtEnd();
    EXPECT_THAT(workload_.complaints(), testing::IsEmpty());
    const auto view = at(0).node().view();
    EXPECT_EQ(view->Get("once", view->revision()).value()->version, 1u);
    EXPECT_LE(view->revision().value(), view->applied().value()) << "the revision has jumped";
    EXPECT_TRUE(All([](SimMember& one) { return one.notices().empty(); })) << "a log was cut";
  }
  void StartClients() { workload_.Start(); }
  void StopClients() {
    workload_.Stop();
    ASSERT_TRUE(RunUntil([this] { return workload_.IsIdle(); }));
  }

  simfs::SimulatedFileSystem archive_disk;
  bool archives = true;
  size_t rebuilds = 0;
  std::vector<Status> failures;  // of rebuilds

 private:
  struct Process {
    Process(HealingCluster* owner, SimMember* member)
        : source(&member->node()),
          place(owner->Open(source.settings().TextOr(kv::Setting::kArchive, "")).value()),
          archiver({.world = &owner->cluster_.world(),
                    .clock = &member->clock(),
                    .store = place.get(),
                    .source = &source,
                    .open = std::bind_front(&HealingCluster::Open, owner)},
                   {.cluster_id = member->node().cluster_id(),
                    .member = member->id(),
                    .seed = owner->prng().Next(),
                    .address = place->address(),
                    .segment_pieces = 3,
                    .base_interval_ms = owner->prng().OneIn(2) ? 1'000u : 1'000'000u}) {}
    ~Process() { source.Close(); }

    server::NodeArchiveSource source;
    std::unique_ptr<backup::ObjectStore> place;
    node_test::SimArchiver archiver;
  };

  SimCluster::Options OptionsOf(uint64_t seed, size_t members) {
    SimCluster::Options options{.seed = seed, .members = members, .level_engine = true};
    options.node.archive_hold_bytes_max = uint64_t{16} << 20;
    options.on_environment = [this](SimMember*, node::Node::Environment* environment) {
      environment->is_archive_complete = [this] { return archives; };
      environment->rebuild_store = [this](const node::StoreRebuild& member) {
        const Status status =
            RebuildStore(member, {.open = std::bind_front(&HealingCluster::Open, this)}).status();
        status.ok() ? void(++rebuilds) : failures.push_back(status);
        return status;
      };
    };
    return options;
  }
  Result<std::unique_ptr<backup::ObjectStore>> Open(const std::string& address) {
    return std::unique_ptr<backup::ObjectStore>(
        new backup::DirectoryStore({.files = &archive_disk, .directory = address}));
  }
  bool All(const std::function<bool(SimMember&)>& holds) {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!holds(at(i))) return false;
    }
    return true;
  }
  void Supervise(size_t i) {
    SimMember& member = at(i);
    if (member.IsUp() && !member.failure().ok()) Kill(i);
    if (!member.IsUp() && (!prng().OneIn(20) || !member.Start().ok())) return;
    std::unique_ptr<Process>& process = processes_[i];
    if (process != nullptr && (!archives || process->source.IsOutdated())) process.reset();
    if (process == nullptr && archives && member.node().holds_state() &&
        !member.node().view()->settings().TextOr(kv::Setting::kArchive, "").empty()) {
      process = std::make_unique<Process>(this, &member);
    }
  }
  Revision PutOnce() {
    return Apply(
        {.origin = {.session = kv::SessionId(5), .sequence = 1, .lowest_unacknowledged = 1},
         .operation = kv::PutOp{.key = "once", .value = "v"}});
  }

  SimCluster cluster_;
  node_test::Workload workload_{&cluster_, {.clients = 3, .pause_us_max = 40'000}};
  std::vector<std::unique_ptr<Process>> processes_;
  Revision once_;
};

TEST(StoreRebuild, AClusterWhoseStoresAreAllDamagedHealsInAHundredRuns) {
  for (uint64_t seed = 1; seed <= 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const size_t members = seed % 4 == 0 ? 1 : 3;
    HealingCluster cluster(seed, members);
    // The logs and the archive end at different entries, and in different terms.
    cluster.Kill(cluster.prng().Below(members), /*loses_power=*/true);
    cluster.RunFor(cluster.prng().Below(600));
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.IsWhole(); }));
    cluster.archives = !cluster.prng().OneIn(3);
    cluster.RunFor(cluster.prng().Below(600));
    bool has_open_store = false;
    for (size_t i = 0; i < members; ++i) {
      const uint64_t kind = cluster.prng().Below(5);
      if (kind <= 1) cluster.LoseStore(i);
      if (kind == 2) cluster.BreakStore(i, "ACTIVE");
      if (kind == 3) cluster.BreakStore(i);
      if (kind == 4) cluster.FailReads(i);
      has_open_store |= kind == 4;
    }
    cluster.archives = true;
    cluster.ExpectHealed();
    // An open store may still send a snapshot from its memory.
    EXPECT_TRUE(cluster.rebuilds > 0 || (has_open_store && members > 1));
  }
}

TEST(StoreRebuild, APeerComesBeforeTheArchive) {
  HealingCluster cluster(1, 3);
  cluster.LoseStore(0);
  cluster.ExpectHealed();
  EXPECT_EQ(cluster.rebuilds, 0u);
}

TEST(StoreRebuild, OfMembersThatStillServeOnlyOneLeavesAndOnlyIfTheArchiveWorks) {
  HealingCluster cluster(1, 3);
  cluster.StopClients();
  for (size_t i = 0; i < 3; ++i) cluster.NoteDamage(i);
  cluster.archives = false;
  cluster.RunFor(40'000);
  EXPECT_EQ(cluster.rebuilds, 0u);
  cluster.archives = true;
  cluster.StartClients();
  cluster.ExpectHealed();
  EXPECT_EQ(cluster.rebuilds, 1u);
}

TEST(StoreRebuild, AValueThatIsDamagedInTheStoreAndInTheLogComesFromTheArchive) {
  for (const bool loses_store : {false, true}) {
    HealingCluster cluster(1, 1);
    cluster.StopClients();
    const std::string value(100, 'q');
    cluster.Apply({.operation = kv::PutOp{.key = "large", .value = value}});
    cluster.StartClients();
    cluster.RunFor(400);
    cluster.StopClients();
    cluster.RunFor(1'000);
    for (const auto& [path, bytes] : cluster.FilesOf(0, "/data/wal/")) {
      const size_t at = bytes.find(value);
      ASSERT_TRUE(at == std::string::npos || cluster.at(0).files().FlipBit(path, 8 * at).ok());
    }
    const auto read = [&] {
      const auto view = cluster.at(0).node().view();
      return view->Get("large", view->revision());
    };
    ASSERT_FALSE(read().ok());
    if (loses_store) cluster.LoseStore(0);
    cluster.StartClients();
    cluster.ExpectHealed();
    EXPECT_EQ(read().value()->value, value);
  }
}

TEST(StoreRebuild, AGapChangesNothingAndTheMemberHealsOnceItIsClosed) {
  HealingCluster cluster(1, 1);
  const simfs::Image old_archive = cluster.archive_disk.ImageNow();
  cluster.RunUntilTrimmed();
  cluster.RunUntilTrimmed();
  cluster.BreakStore(0);
  const simfs::Image whole_archive = cluster.archive_disk.ImageNow();
  cluster.archive_disk.Restore(old_archive);
  const auto store = cluster.FilesOf(0, "/data/kv/");
  const auto log = cluster.FilesOf(0, "/data/wal/");
  EXPECT_THAT(cluster.at(0).Start().message(),
              testing::AllOf(testing::HasSubstr("a gap"), testing::HasSubstr("keelctl restore")));
  EXPECT_EQ(cluster.FilesOf(0, "/data/kv/"), store);
  EXPECT_EQ(cluster.FilesOf(0, "/data/wal/"), log);
  cluster.archive_disk.Restore(whole_archive);
  cluster.ExpectHealed();
}

TEST(StoreRebuild, AFullDiskKeepsTheDamagedStore) {
  HealingCluster cluster(1, 1);
  cluster.BreakStore(0);
  const auto store = cluster.FilesOf(0, "/data/kv/");
  cluster.at(0).files().SetHook([](const simfs::Operation& operation) -> simfs::Fault {
    const bool is_full =
        operation.kind == simfs::OperationKind::kWrite && operation.path.ends_with(".log");
    if (!is_full) return {};
    return {.kind = simfs::Fault::Kind::kError, .status = ResourceExhausted("no space left")};
  });
  EXPECT_THAT(cluster.at(0).Start().message(), testing::HasSubstr("Enlarge the disk"));
  EXPECT_EQ(cluster.FilesOf(0, "/data/kv/"), store);
  cluster.at(0).files().SetHook(nullptr);
  cluster.ExpectHealed();
}

TEST(StoreRebuild, TheFormerAddressServesUntilTheNewOneHasABase) {
  HealingCluster cluster(1, 1);
  cluster.archives = false;
  cluster.SetArchive("/second");
  cluster.RunFor(500);
  cluster.LoseStore(0);
  cluster.ExpectHealed();
  EXPECT_EQ(cluster.rebuilds, 1u);
}

// The test starts a member twice from one disk. Both runs get the same term, so only hashes differ.
TEST(StoreRebuild, EachSideOfAForkGetsItsOwnHistory) {
  HealingCluster cluster(1, 1);
  SimMember& member = cluster.at(0);
  cluster.Kill(0);
  const simfs::Image before_fork = member.files().ImageNow();
  std::vector<std::pair<simfs::Image, uint64_t>> sides;
  const auto hash_of = [&member] { return kv::HashKeys(*member.node().view(), {}).value().hash; };
  for (int side = 0; side < 2; ++side) {
    member.files().Restore(before_fork);
    cluster.StartClients();
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.IsWhole(); }));
    cluster.RunUntilTrimmed();
    cluster.StopClients();
    cluster.RunFor(1'000);
    const uint64_t hash = hash_of();
    cluster.Kill(0);
    sides.emplace_back(member.files().ImageNow(), hash);
  }
  cluster.archives = false;
  for (const auto& [image, hash] : sides) {
    member.files().Restore(image);
    ASSERT_EQ(member.LoseState(), Status());
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.IsWhole(); }));
    EXPECT_EQ(hash_of(), hash);
    cluster.Kill(0);
  }
  EXPECT_EQ(cluster.rebuilds, 2u);
}

TEST(StoreRebuild, APowerFailureAtAnyStepIsSafe) {
  int step = 0;
  for (bool has_failed = true; has_failed && !HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    HealingCluster cluster(step + 1, 1);
    cluster.BreakStore(0, step % 2 == 0 ? "ACTIVE" : "CURRENT");
    SimMember& member = cluster.at(0);
    int syncs = 0;
    member.files().SetHook([&](const simfs::Operation& operation) -> simfs::Fault {
      syncs += operation.kind == simfs::OperationKind::kSync ||
               operation.kind == simfs::OperationKind::kSyncDirectory;
      if (syncs <= step) return {};
      return {.kind = simfs::Fault::Kind::kError, .status = Unavailable("the power is off")};
    });
    has_failed = !member.Start().ok();
    member.files().SetHook(nullptr);
    cluster.Kill(0, /*loses_power=*/true);
    cluster.ExpectHealed();
  }
  EXPECT_GT(step, 8);
}

}  // namespace
}  // namespace keel::restore
