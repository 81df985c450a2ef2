#include "server/node/members/bootstrap.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <utility>

#include "tests/support/node/world.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::node {
namespace {

using node_test::SimExecutor;
using node_test::World;
using testing::HasSubstr;

// Members that can reach each other by name.
class BootstrapTest : public testing::Test {
 protected:
  struct Member final : MemberProber {
    BootstrapTest* test = nullptr;
    std::string name;
    simfs::SimulatedFileSystem disk;
    std::unique_ptr<MemberFiles> files;
    std::unique_ptr<Bootstrap> bootstrap;
    std::unique_ptr<SimExecutor> node_role;
    std::unique_ptr<SimExecutor> wal_role;
    std::vector<MemberInfo> initial = {{.name = "a"}, {.name = "b"}, {.name = "c"}};
    std::vector<Status> ends;
    std::map<std::string, int> silent;
    std::string backup;  // the state that --restore-from gives; empty: the flag is not set
    int restores = 0;
    std::string prepared;  // the state that is in the data directory

    void Probe(const MemberInfo& peer, OnceCallback<Result<MemberDescription>> done) override {
      Result<MemberDescription> answer = Unavailable("the member is down");
      Member& target = test->members_.at(peer.name);
      // Encode the reply, as a real connection would.
      if (target.bootstrap != nullptr) {
        answer =
            *DecodeMemberDescription(EncodeMemberDescription(target.bootstrap->DescribeSelf()));
      }
      node_role->PostAfter(test->world_.prng().Below(1'000),
                           [answer = std::move(answer), done = std::move(done)]() mutable {
                             std::move(done)(std::move(answer));
                           });
    }
  };

  BootstrapTest() {
    for (const char* name : {"a", "b", "c"}) {
      members_[name].test = this;
      members_[name].name = name;
    }
  }

  void Start(const std::string& name) {
    Stop(name);
    Member& member = members_.at(name);
    member.node_role = std::make_unique<SimExecutor>(&world_, SimExecutor::Pace{});
    member.wal_role = std::make_unique<SimExecutor>(&world_, SimExecutor::Pace{100, 2'000});
    auto files = MemberFiles::Open(
        &member.disk, {.directory = "/d", .cluster_token = "t", .random = world_.prng().Next()});
    ASSERT_TRUE(files.ok()) << files.status();
    member.files = std::move(*files);
    Run(name, "");
  }
  // The first bootstrap waits until all members answer. The member then restores its backup, and
  // the second bootstrap makes the members agree on the restored state.
  void Run(const std::string& name, const std::string& restore_point) {
    Member& member = members_.at(name);
    Bootstrap::Options options;
    options.roles.node = member.node_role.get();
    options.roles.wal = member.wal_role.get();
    options.name = name;
    options.initial = member.initial;
    options.files = member.files.get();
    options.member_prober = &member;
    options.on_unresponsive = [&member](const std::string& silent, const Status& why) {
      EXPECT_FALSE(why.message().empty());
      ++member.silent[silent];
    };
    options.restores = !member.backup.empty() && member.files->record().phase == MemberPhase::kNew;
    options.restore_point = restore_point;
    if (!restore_point.empty()) {
      options.on_prepare = [this, &member, restore_point](MemberRecord* record) {
        record->base = {Index(1), Term(1)};
        member.prepared = restore_point;
        return prepared_;
      };
    }
    const bool will_restore = options.restores && restore_point.empty();
    member.bootstrap = std::make_unique<Bootstrap>(std::move(options));
    member.bootstrap->Start([this, &member, will_restore](const Status& status) {
      if (!status.ok() || !will_restore) return member.ends.push_back(status);
      ++member.restores;
      member.node_role->PostAfter(world_.prng().Below(500'000),
                                  [this, &member] { Run(member.name, member.backup); });
    });
  }
  void Restore(const std::string& name, const std::string& backup) {
    members_.at(name).backup = backup;
    Start(name);
  }
  [[nodiscard]] MemberPhase PhaseOf(const std::string& name) {
    return members_.at(name).files->record().phase;
  }
  [[nodiscard]] std::string EndOf(const std::string& name) {
    const std::vector<Status>& ends = members_.at(name).ends;
    return ends.empty() ? "waits" : ends[0].ok() ? "runs" : ends[0].ToString();
  }
  // Kills the member's process. The executors go first and destroy the tasks that never ran.
  void Stop(const std::string& name) {
    Member& member = members_.at(name);
    member.wal_role.reset();
    member.node_role.reset();
    member.bootstrap.reset();
    member.files.reset();
    member.ends.clear();
  }
  void Wipe(const std::string& name) {
    Stop(name);
    Member& member = members_.at(name);
    for (const char* file : {"VERSION", "member", "vote", "LOCK"}) {
      ASSERT_TRUE(member.disk.Remove(std::string("/d/") + file).ok());
    }
  }

  World world_{1};
  Status prepared_;  // the result of on_prepare
  std::map<std::string, Member> members_;
};

TEST_F(BootstrapTest, AllMembersAgreeOnTheSameIds) {
  Start("a");
  Start("b");
  world_.RunFor(5'000'000);
  EXPECT_TRUE(members_.at("a").ends.empty());  // c has not started yet
  EXPECT_GT(members_.at("a").silent["c"], 10) << "a must report that it waits for c";
  Start("c");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    ASSERT_EQ(member.ends.size(), 1u) << name;
    EXPECT_TRUE(member.ends[0].ok()) << member.ends[0];
    const MemberRecord& record = member.files->record();
    EXPECT_EQ(record.phase, MemberPhase::kMember);
    EXPECT_EQ(record.cluster_id, members_.at("a").files->record().cluster_id);
    EXPECT_EQ(record.config, members_.at("a").files->record().config);
    const ConfigAndMembers config = DecodeConfigEntry(record.config);
    EXPECT_TRUE(config.config->IsVoter(record.member));
    EXPECT_EQ(config.membership->Find(record.member)->name, name);
  }
}

TEST_F(BootstrapTest, AMemberThatRestartsDuringTheBootstrapContinues) {
  Start("a");
  Start("b");
  Start("c");
  world_.RunFor(3'000);
  Start("b");
  world_.RunFor(10'000'000);
  for (auto& [name, member] : members_) {
    ASSERT_EQ(member.ends.size(), 1u) << name;
    EXPECT_TRUE(member.ends[0].ok()) << member.ends[0];
  }
}

// Pitfall 54: the member lost its vote together with its directory.
TEST_F(BootstrapTest, AWipedMemberOfARunningClusterIsRefused) {
  Start("a");
  Start("b");
  Start("c");
  world_.RunFor(10'000'000);
  Wipe("b");
  Start("b");
  world_.RunFor(5'000'000);
  ASSERT_EQ(members_.at("b").ends.size(), 1u);
  const Status& end = members_.at("b").ends[0];
  EXPECT_EQ(end.code(), Code::kFailedPrecondition);
  EXPECT_NE(end.message().find("keelctl member replace b"), std::string_view::npos) << end;
}

TEST_F(BootstrapTest, MembersRestoreOnceAllHaveAnsweredAndThenFormOneCluster) {
  Restore("a", "x");
  Restore("b", "x");
  world_.RunFor(5'000'000);
  EXPECT_EQ(members_.at("a").restores, 0);
  Restore("c", "x");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    EXPECT_EQ(EndOf(name), "runs");
    EXPECT_EQ(member.prepared, "x");
    EXPECT_EQ(member.files->record().base.index, Index(1));
    EXPECT_EQ(member.files->record().cluster_id, members_.at("a").files->record().cluster_id);
  }
}

TEST_F(BootstrapTest, MembersThatRestoredDifferentStatesPromiseNothing) {
  Restore("a", "x");
  Restore("b", "x");
  Restore("c", "y");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    EXPECT_THAT(EndOf(name), HasSubstr(name == "c" ? "x, but this one y" : "y, but this one x"));
    EXPECT_EQ(PhaseOf(name), MemberPhase::kNew);
  }
  for (auto& [name, member] : members_) Restore(name, "y");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) EXPECT_EQ(EndOf(name), "runs");
}

TEST_F(BootstrapTest, NamesAMemberThatWaitsBecauseItsListIsLonger) {
  members_.at("a").initial.pop_back();
  for (const char* backup : {"x", ""}) {
    Restore("a", backup);
    Restore("b", backup);
    world_.RunFor(5'000'000);
    members_.at("a").silent.clear();
    world_.RunFor(5'000'000);
    EXPECT_GT(members_.at("a").silent["b"], 10) << backup;
    EXPECT_THAT(members_.at("a").bootstrap->ExplainWait(), HasSubstr("waits for b; it answers"));
    Stop("a");
    Stop("b");
  }
}

TEST_F(BootstrapTest, AllMembersMustRestoreOrNone) {
  Restore("a", "x");
  Restore("b", "x");
  Start("c");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    EXPECT_THAT(EndOf(name),
                HasSubstr(name == "c" ? "has --restore-from" : "c lacks --restore-from"));
    EXPECT_EQ(PhaseOf(name), MemberPhase::kNew);
    EXPECT_EQ(member.restores, 0);
  }
}

TEST_F(BootstrapTest, AnEmptyMemberOfARunningClusterRestoresNothing) {
  for (auto& [name, member] : members_) Restore(name, "x");
  world_.RunFor(5'000'000);
  Wipe("b");
  Stop("c");
  Start("b");
  world_.RunFor(5'000'000);
  EXPECT_THAT(EndOf("b"), HasSubstr("keelctl member replace b"));
  EXPECT_EQ(members_.at("b").restores, 1);
}

TEST_F(BootstrapTest, AMemberThatCannotPrepareItsStatePromisesNothing) {
  prepared_ = ResourceExhausted("no space");
  for (auto& [name, member] : members_) Restore(name, "x");
  world_.RunFor(5'000'000);
  EXPECT_THAT(EndOf("a"), HasSubstr("no space"));
  EXPECT_EQ(PhaseOf("a"), MemberPhase::kNew);
}

TEST_F(BootstrapTest, ARestoreContinuesAfterACrashBeforeAndAfterThePromise) {
  for (auto& [name, member] : members_) Restore(name, "x");
  // The member dies when the others have promised, and it is about to.
  members_.at("b").wal_role->SetStalled(true);
  world_.RunFor(5'000'000);
  ASSERT_EQ(PhaseOf("a"), MemberPhase::kPrepared);
  ASSERT_EQ(PhaseOf("b"), MemberPhase::kNew);
  Restore("b", "y");
  world_.RunFor(5'000'000);
  EXPECT_THAT(EndOf("b"), HasSubstr("empty the directories of all initial members"));
  Restore("a", "y");
  Restore("b", "x");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    EXPECT_EQ(EndOf(name), "runs");
    EXPECT_EQ(member.prepared, "x");
  }
  EXPECT_EQ(members_.at("a").restores, 1) << "a prepared member keeps its state";
}

// The members crash at random, and a start may find another state in the archive, or lack the flag.
TEST_F(BootstrapTest, NoMemberRunsBesideOneWithAnotherState) {
  const std::string backups[] = {"x", "x", "x", "x", "y", ""};
  Prng& prng = world_.prng();
  int clusters = 0;
  for (int round = 0; round < 300; ++round) {
    for (auto& [name, member] : members_) Restore(name, "x");
    for (int crash = 0; crash < 8; ++crash) {
      world_.RunFor(prng.Below(prng.OneIn(2) ? 600'000 : 3'000));
      const std::string name(1, "abc"[prng.Below(3)]);
      if (PhaseOf(name) == MemberPhase::kNew) members_.at(name).prepared.clear();
      Restore(name, backups[prng.Below(std::size(backups))]);
    }
    world_.RunFor(2'000'000);
    std::set<std::string> states;
    bool runs = false;
    for (auto& [name, member] : members_) {
      runs = runs || PhaseOf(name) == MemberPhase::kMember;
      states.insert(std::exchange(member.prepared, ""));
    }
    ASSERT_TRUE(!runs || states.size() == 1) << "round " << round;
    clusters += runs ? 1 : 0;
    for (auto& [name, member] : members_) Wipe(name);
  }
  EXPECT_GT(clusters, 50);
}

TEST_F(BootstrapTest, RefusesAMemberThatIsNotInTheInitialCluster) {
  Bootstrap::Options options;
  options.name = "d";
  options.initial = {{.name = "a"}, {.name = "b"}};
  EXPECT_EQ(Bootstrap::Validate(options).code(), Code::kInvalidArgument);
}

}  // namespace
}  // namespace keel::node
