// Lets each kind of operation on each kind of file of a member fail in turn. The member must go on
// by itself, or stop with that error and start again; and it must keep every acknowledged write.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cctype>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "kv/store/scrubber.h"
#include "server/node/apply/apply_marker.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

class FailingDiskTest : public testing::TestWithParam<Code> {
 protected:
  static constexpr char kMessage[] = "the test has failed this operation";
  static constexpr uint64_t kTimeoutUs = 20'000'000;
  // Later operations of the same kind on the same kind of file mostly come from the same code.
  static constexpr int kRepeatsMax = 4;

  void MakeCluster(size_t members, bool has_apply_marker = false) {
    SimCluster::Options options{.members = members, .level_engine = true};
    if (has_apply_marker) {
      options.on_environment = [](SimMember* member, node::Node::Environment* environment) {
        environment->apply_marker = std::make_shared<node::ApplyMarker>(&member->files(), "/data");
      };
    }
    options.node.segment_bytes = 16 << 10;
    options.node.raft.cache_bytes_max = 4 << 10;
    options.node.log_kept_bytes_max = 12 << 10;
    cluster_ = std::make_unique<SimCluster>(options);
    acknowledged_.clear();
    ASSERT_TRUE(cluster_->RunUntilSettled());
  }

  // Repeats the story until it has no operation left that has never failed.
  void Sweep(size_t faults_min, const std::function<void()>& story) {
    do {
      fault_.clear();
      story();
      ASSERT_FALSE(HasFailure()) << "the fault was: " << fault_;
    } while (!fault_.empty());
    EXPECT_GE(tried_.size(), faults_min);
  }
  void ExpectFault(const std::string& part_of_name) {
    EXPECT_THAT(tried_, testing::Contains(testing::HasSubstr(part_of_name)));
  }
  // From now on, the first operation of the member that has never failed before does so.
  void Arm(SimMember* member, const std::string& phase = "") {
    member->files().SetHook([this, phase, counts = std::make_shared<std::map<std::string, int>>()](
                                const simfs::Operation& operation) -> simfs::Fault {
      if (!fault_.empty()) return {};
      std::string name = phase + " " + simfs::OperationName(operation.kind) + " " + operation.path;
      std::erase_if(name, [](unsigned char letter) { return std::isdigit(letter) != 0; });
      const int count = ++(*counts)[name];
      name += ", number " + std::to_string(count);
      if (count > kRepeatsMax || !tried_.insert(name).second) return {};
      fault_ = name;
      return {.kind = simfs::Fault::Kind::kError, .status = {GetParam(), kMessage}};
    });
  }
  // Returns whether the member may go on.
  static bool IsOkOrTheFault(const Status& status) {
    if (!status.ok()) {
      EXPECT_THAT(status.ToString(), testing::HasSubstr(kMessage));
    }
    return status.ok();
  }
  // Returns false if the member stops instead.
  bool Await(SimMember* member, const std::function<bool()>& is_done) {
    const bool has_ended = cluster_->world().RunUntil(
        [&] { return !member->failure().ok() || is_done(); }, kTimeoutUs);
    EXPECT_TRUE(has_ended) << "the member is stuck";
    return has_ended && IsOkOrTheFault(member->failure());
  }
  bool Start(SimMember* member) {
    return IsOkOrTheFault(member->Start()) && Await(member, [&] { return IsUpToDate(member); });
  }
  bool IsUpToDate(SimMember* member) {
    return cluster_->HasSettled() && !member->node().is_installing() &&
           member->node().view()->applied() == cluster_->Leader()->node().core().log().last().index;
  }

  bool Apply(kv::Operation operation) {
    SimMember* const leader = cluster_->Leader();
    const auto outcome = std::make_shared<std::optional<node::ProposalOutcome>>();
    leader->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand({.operation = std::move(operation)})),
         .done = [outcome](node::ProposalOutcome ended) { *outcome = std::move(ended); }});
    const bool goes_on = Await(leader, [&] { return outcome->has_value(); });
    const bool is_applied =
        outcome->has_value() && std::holds_alternative<node::Applied>(**outcome);
    EXPECT_TRUE(is_applied || !goes_on);
    return is_applied;
  }
  bool Put(int count) {
    for (int i = 0; i < count; ++i) {
      const std::string key = "k" + std::to_string(i % 4 == 0 ? i : 1);
      const std::string value = std::to_string(++puts_) + std::string(2'000, '.');
      // A write without an acknowledgement may or may not have its effect.
      acknowledged_[key].insert(value);
      if (!Apply(kv::PutOp{.key = key, .value = value})) return false;
      acknowledged_[key] = {value};
    }
    return true;
  }
  bool CompactAndDefragment(SimMember* member) {
    return Apply(kv::CompactOp{member->node().view()->revision()}) && Defragment(member);
  }
  bool Defragment(SimMember* member) {
    SimExecutor executor(&cluster_->world(), {});
    const auto is_done = std::make_shared<bool>();
    member->node().Defragment(&executor, [is_done](const Status&) { *is_done = true; });
    return Await(member, [&] { return *is_done; });
  }

  SimMember* Follower() { return &cluster_->at(cluster_->Leader() == &cluster_->at(0) ? 1 : 0); }
  SimMember* Third(const SimMember* follower) {
    size_t i = 0;
    while (&cluster_->at(i) == follower || &cluster_->at(i) == cluster_->Leader()) ++i;
    return &cluster_->at(i);
  }
  // Afterwards the member has its records in an SSTable, and nothing in its caches.
  void Restart(SimMember* member) {
    ASSERT_TRUE(cluster_->RunUntilEqual());
    ASSERT_EQ(member->StopCleanly(), Status::Ok());
    ASSERT_TRUE(Start(member));
  }
  // Damages the newest value of the key in the member's files with this ending.
  void FlipValue(SimMember* member, const std::string& key, const std::string& ending) {
    int flipped = 0;
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      const size_t at = bytes->find(*acknowledged_.at(key).begin());
      if (!path.ends_with(ending) || at == std::string::npos) continue;
      ASSERT_EQ(member->files().FlipBit(path, 8 * (at + 100)), Status::Ok());
      ++flipped;
    }
    ASSERT_EQ(flipped, 1);
  }
  static bool IsIntact(SimMember* member) {
    return kv::FindKnownDamage(member->node().view()->engine()).ok();
  }
  static bool IsWhole(SimMember* member) {
    return member->node().core().health() == raft::Health::kWhole;
  }

  SimMember* StartLateFollower(bool needs_snapshot) {
    MakeCluster(3);
    SimMember* const leader = cluster_->Leader();
    SimMember* const follower = Follower();
    const Index last = leader->node().core().log().last().index;
    follower->KillProcess();
    EXPECT_TRUE(Put(needs_snapshot ? 9 : 4));
    const auto is_cut = [&] { return leader->node().core().log().base().index > last; };
    EXPECT_TRUE(!needs_snapshot || Await(leader, is_cut));
    EXPECT_EQ(follower->Start(), Status::Ok());
    return follower;
  }

  // A crash of the process leaves the data of a failed sync in the page cache. The power failure
  // afterwards shows whether the member has relied on that.
  void ExpectRecovery(SimMember* member) {
    member->files().SetHook(nullptr);
    for (const auto mode : {simfs::LossMode::kNothing, simfs::LossMode::kEverything}) {
      if (member->IsUp()) member->KillWith({.mode = mode});
      ASSERT_TRUE(Start(member));
      ExpectAcknowledgedWrites(member);
    }
  }
  void ExpectAcknowledgedWrites(SimMember* member) {
    const auto view = member->node().view();
    for (const auto& [key, values] : acknowledged_) {
      const auto found = view->Get(key, view->revision());
      ASSERT_TRUE(found.ok()) << found.status();
      EXPECT_TRUE(found->has_value() && values.contains((*found)->value)) << key;
    }
  }

  std::unique_ptr<SimCluster> cluster_;
  std::map<std::string, std::set<std::string>> acknowledged_;  // the possible values of each key
  int puts_ = 0;
  std::set<std::string> tried_;
  std::string fault_;  // of the current run; empty until it has occurred
};

// These are the codes of EIO and ENOSPC.
INSTANTIATE_TEST_SUITE_P(Errors, FailingDiskTest,
                         testing::Values(Code::kDataLoss, Code::kResourceExhausted));

TEST_P(FailingDiskTest, AFirstStartCanBeRepeated) {
  Sweep(20, [&] {
    SimCluster cluster({.members = 1, .starts = false});
    SimMember& member = cluster.Add();
    Arm(&member);
    IsOkOrTheFault(member.OpenFiles().status());
    member.files().SetHook(nullptr);
    EXPECT_EQ(member.InstallAsJoiner(), Status::Ok());
    EXPECT_EQ(member.Start(), Status::Ok());
  });
}

// No peer can hide a loss of the only member.
TEST_P(FailingDiskTest, TheOnlyMemberKeepsItsWrites) {
  Sweep(40, [&] {
    MakeCluster(1);
    SimMember* const member = &cluster_->at(0);
    ASSERT_TRUE(Put(13));
    const auto is_log_cut = [&] { return member->node().status().log_base > Index(15); };
    const std::pair<std::string, std::function<bool()>> phases[] = {
        {"writes", [&] { return Put(13); }},
        {"compaction", [&] { return CompactAndDefragment(member); }},
        {"cut of the log", [&] { return Await(member, is_log_cut); }},
        {"reuse of segments", [&] { return Put(9); }},
        {"stop", [&] { return IsOkOrTheFault(member->StopCleanly()); }}};
    for (const auto& [name, run] : phases) {
      Arm(member, name);
      if (!run()) break;
    }
    ExpectRecovery(member);
  });
}

TEST_P(FailingDiskTest, AFailedStartLosesNothing) {
  const auto tear_the_log_of_the_store = [](SimMember* member) {
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      if (!path.starts_with("/data/kv/") || !path.ends_with(".log")) continue;
      const auto file = member->files().OpenAppendable(path, OpenMode::kExisting).value();
      ASSERT_EQ(file->Append("half of a record"), Status::Ok());
    }
  };
  const auto lose_the_store = [](SimMember* member) { ASSERT_TRUE(member->LoseState().ok()); };
  for (const auto damage : {+tear_the_log_of_the_store, +lose_the_store}) {
    Sweep(60, [&] {
      MakeCluster(1);
      SimMember* const member = &cluster_->at(0);
      ASSERT_TRUE(Put(2));
      ASSERT_EQ(member->StopCleanly(), Status::Ok());
      ASSERT_TRUE(Start(member) && Put(1));
      member->KillProcess();
      damage(member);
      Arm(member);
      if (Start(member)) Put(1);
      ExpectRecovery(member);
    });
  }
}

TEST_P(FailingDiskTest, AMemberThatFailsToInstallASnapshotCatchesUpLater) {
  Sweep(40, [&] {
    SimMember* const follower = StartLateFollower(/*needs_snapshot=*/true);
    Arm(follower);
    if (Await(follower, [&] { return IsUpToDate(follower); })) {
      cluster_->world().RunFor(1'100'000);  // the old store is removed after a second
      follower->files().SetHook(nullptr);
      ExpectAcknowledgedWrites(follower);
    }
    ExpectRecovery(follower);
  });
}

TEST_P(FailingDiskTest, ALeaderThatFailsToReadForAFollowerTriesAgain) {
  for (const bool needs_snapshot : {false, true}) {
    Sweep(2, [&] {
      SimMember* const follower = StartLateFollower(needs_snapshot);
      SimMember* const leader = cluster_->Leader();
      Arm(leader);
      if (!Await(leader, [&] { return IsUpToDate(follower); })) ExpectRecovery(leader);
      ASSERT_TRUE(cluster_->RunUntilEqual());
      ExpectAcknowledgedWrites(follower);
    });
  }
}

// The log may drop a config entry only after the file `member` has that config.
TEST_P(FailingDiskTest, AMemberThatFailsToSaveItsConfigKeepsIt) {
  Sweep(5, [&] {
    MakeCluster(1);
    SimMember* const member = &cluster_->at(0);
    const NodeId learner(4242);
    const auto has_learner = [&] {
      return member->node().core().config().Find(learner) != nullptr;
    };
    member->node().ChangeMembers(
        {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = learner}}},
        [](const node::ProposalOutcome&) {});
    ASSERT_TRUE(Await(member, has_learner) && Put(9));
    Arm(member);
    if (Await(member, [&] { return member->node().status().log_base > Index(2); })) {
      cluster_->world().RunFor(50'000);  // the disk follows the core
    }
    ExpectRecovery(member);
    EXPECT_TRUE(has_learner());
  });
  ExpectFault("/data/member.new");
}

// The mark must be durable before the start cuts the log, which removes all other evidence.
TEST_P(FailingDiskTest, AMemberThatFailsToMarkItsLogAsDamagedStillKnowsIt) {
  Sweep(30, [&] {
    MakeCluster(3);
    SimMember* const member = Follower();
    member->SetApplyStalled(true);
    ASSERT_TRUE(Put(2));
    cluster_->world().RunFor(50'000);  // the log is sealed
    member->KillProcess();
    FlipValue(member, "k0", ".wal");
    Arm(member, "start");
    IsOkOrTheFault(member->Start());
    member->files().SetHook(nullptr);
    for (const auto mode : {simfs::LossMode::kNothing, simfs::LossMode::kEverything}) {
      member->KillWith({.mode = mode});
      ASSERT_EQ(member->Start(), Status::Ok());
      ASSERT_FALSE(IsWhole(member));
    }
    Arm(member, "healing");
    if (Await(member, [&] { return IsWhole(member); })) cluster_->world().RunFor(50'000);
    ExpectRecovery(member);
    EXPECT_TRUE(Await(member, [&] { return IsWhole(member); }));
  });
  ExpectFault("start sync /data/vote, number 4");
  ExpectFault("healing sync /data/vote");
}

// Only the leader can tell a member with an older copy of its directory that its log is damaged.
TEST_P(FailingDiskTest, AMemberThatFailsToSaveTheLeadersReportOfDamageHealsLater) {
  Sweep(8, [&] {
    MakeCluster(3);
    SimMember* const member = Follower();
    const simfs::Image copy = member->files().ImageNow();
    ASSERT_TRUE(Put(2) && cluster_->RunUntilEqual());
    member->KillProcess();
    member->files().Restore(copy);
    ASSERT_EQ(member->Start(), Status::Ok());
    Arm(member);
    if (Await(member, [&] { return member->notices().size() == 2; })) {
      cluster_->world().RunFor(50'000);
    }
    ExpectRecovery(member);
    EXPECT_TRUE(Await(member, [&] { return IsWhole(member); }));
  });
  ExpectFault("sync /data/vote, number 4");
}

// The follower has the entry in memory, and learns at once that it is void and that it is
// committed. If it applied the entry before it has saved the list, it could never follow a leader
// again.
TEST_P(FailingDiskTest, AMemberThatFailsToSaveAVoidedEntryVoidsItLater) {
  for (const bool arms_leader : {false, true}) {
    Sweep(5, [&] {
      MakeCluster(3, /*has_apply_marker=*/true);
      ASSERT_TRUE(Put(1) && cluster_->RunUntilEqual());
      SimMember* const follower = Follower();
      SimMember* const others[] = {cluster_->Leader(), Third(follower)};
      for (SimMember* other : others) other->SetApplyStalled(true);
      const Index index = follower->node().core().log().last().index.Next();
      const kv::PutOp put{.key = "k0", .value = "deadly"};
      others[0]->node().Propose({.command = Payload::Of(kv::EncodeCommand({.operation = put})),
                                 .done = [](const node::ProposalOutcome&) {}});
      ASSERT_TRUE(Await(follower, [&] { return follower->node().status().last == index; }));
      for (SimMember* other : others) cluster_->network().Cut(follower->id(), other->id());
      cluster_->world().RunFor(50'000);
      for (SimMember* other : others) {
        other->KillProcess();
        other->SetVoidEntry(follower->node().core().log().last());
        ASSERT_EQ(other->Start(), Status::Ok());
      }
      ASSERT_TRUE(Await(follower, [&] { return cluster_->Leader() != nullptr; }));
      SimMember* const member = arms_leader ? cluster_->Leader() : follower;
      if (arms_leader) follower->KillProcess();  // without the flag, it must not lead
      if (!arms_leader) cluster_->world().RunFor(200'000);
      Arm(member, arms_leader ? "leader" : "follower");
      member->SetDiskPace({10'000, 10'000});
      cluster_->network().ReconnectAll();
      Await(member, [&] { return member->node().view()->applied() > index; });
      ExpectRecovery(member);
    });
  }
  ExpectFault("follower sync /data/member.new");
  ExpectFault("leader sync /data/member.new");
}

TEST_P(FailingDiskTest, AFailedCompactionIsCompletedLater) {
  Sweep(20, [&] {
    MakeCluster(1);
    SimMember* const member = &cluster_->at(0);
    ASSERT_TRUE(Put(13));
    kv::TxnOp txn;  // its records fill blocks that no cache has after the restart
    for (int i = 0; i < 100; ++i) {
      txn.success.emplace_back(kv::PutOp{.key = std::to_string(i) + std::string(100, '.')});
    }
    ASSERT_TRUE(Apply(txn) && Apply(txn) && Put(1));
    Restart(member);
    const auto await_compaction = [&] {
      const auto ended = std::make_shared<std::optional<Status>>();
      member->node().AwaitCompaction([ended](const Status& status) { *ended = status; });
      return Await(member, [&] { return ended->has_value(); }) && IsOkOrTheFault(**ended);
    };
    member->SetPoolStalled(true);
    ASSERT_TRUE(Apply(kv::CompactOp{member->node().view()->revision()}));
    Arm(member, "compaction");
    member->SetPoolStalled(false);
    if (await_compaction()) {
      Arm(member, "collection");
      Defragment(member);
    }
    ExpectRecovery(member);
    EXPECT_TRUE(await_compaction());
    EXPECT_FALSE(member->node().view()->VersionAt("k1", Revision(3)).value().has_value());
  });
  ExpectFault("compaction read /data/kv/store-/.ldb");
  ExpectFault("collection write /data/kv/store-/.values");
}

// One read finds the damage, and the member must then ask again by itself until it has a copy.
TEST_P(FailingDiskTest, AFailedRepairOfAValueIsRepeated) {
  for (const bool arms_peer : {false, true}) {
    Sweep(10, [&] {
      MakeCluster(3);
      SimMember* const member = Follower();
      SimMember* const armed = arms_peer ? cluster_->Leader() : member;
      ASSERT_TRUE(Put(9) && cluster_->RunUntilEqual());
      cluster_->world().RunFor(500'000);  // the state is durable
      Third(member)->KillProcess();
      FlipValue(member, "k4", ".values");
      const auto can_read = [&] {
        const auto view = member->node().view();
        return view->Get("k4", view->revision()).ok();
      };
      ASSERT_FALSE(can_read());
      Arm(armed, arms_peer ? "peer" : "repair");
      // The store reports a failed sync at its next write.
      const auto is_repaired = [&] { return IsIntact(member) && IsIntact(armed); };
      (void)cluster_->world().RunUntil(is_repaired, kTimeoutUs / 10);
      armed->files().SetHook(nullptr);
      if (!IsOkOrTheFault(armed->failure()) || !Put(1) ||
          !Await(armed, [&] { return is_repaired() && IsUpToDate(armed); })) {
        armed->KillProcess();
        ASSERT_TRUE(Start(armed) && Await(member, can_read));
        ASSERT_TRUE(Await(member, [&] { return IsIntact(member); }));
      }
      ExpectRecovery(member);
    });
  }
  ExpectFault("repair write /data/kv/store-/.values");
  ExpectFault("peer read /data/kv/store-/.values");
}

// The damaged MANIFEST makes the scrubber write too.
TEST_P(FailingDiskTest, AScrubberThatFailsCompletesItsPassLater) {
  Sweep(10, [&] {
    MakeCluster(3);
    SimMember* const member = Follower();
    ASSERT_TRUE(Put(9));
    Restart(member);
    cluster_->world().RunFor(500'000);  // the member is idle
    for (const auto& [path, bytes] : member->files().ImageNow().files) {
      if (path.find("MANIFEST") == std::string::npos) continue;
      ASSERT_EQ(member->files().FlipBit(path, 80), Status::Ok());
    }
    Arm(member);
    kv::Scrubber scrubber;
    const auto step = [&] {
      const auto view = member->node().view();
      const auto progress = scrubber.Step(view->engine());
      IsOkOrTheFault(scrubber.Save(view->engine()));
      return IsOkOrTheFault(progress.status()) && progress->has_ended_pass;
    };
    if (Await(member, step)) Await(member, [&] { return IsIntact(member); });
    ExpectRecovery(member);
  });
  for (const char* file : {"MANIFEST", ".ldb", ".values", "SCRUB"}) ExpectFault(file);
}

}  // namespace
}  // namespace keel::node_test
