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
    std::string plan;  // of --restore-from; empty: the flag is not set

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
    if (member.files->record().phase == MemberPhase::kNew) options.restore_plan = member.plan;
    member.bootstrap = std::make_unique<Bootstrap>(std::move(options));
    member.bootstrap->Start([&member](const Status& status) { member.ends.push_back(status); });
  }
  void Restore(const std::string& name, const std::string& plan) {
    members_.at(name).plan = plan;
    Start(name);
  }
  // Does what the first member does after its restore.
  void FinishRestore(const std::string& name) {
    MemberRecord record = members_.at(name).files->record();
    record.phase = MemberPhase::kMember;
    record.cluster_id = 9;
    ASSERT_TRUE(members_.at(name).files->Save(record).ok());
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

TEST_F(BootstrapTest, OnlyTheFirstMemberRestoresAndOnlyOnceAllHaveAnswered) {
  Restore("a", "x");
  Restore("b", "x");
  world_.RunFor(5'000'000);
  EXPECT_EQ(EndOf("a"), "waits");
  Restore("c", "x");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_) {
    EXPECT_EQ(EndOf(name), name == "a" ? "runs" : "waits");
    EXPECT_EQ(PhaseOf(name), MemberPhase::kNew);
  }
  EXPECT_THAT(members_.at("b").bootstrap->ExplainWait(), HasSubstr("waits for a; it answers"));
  FinishRestore("a");
  world_.RunFor(5'000'000);
  for (const char* name : {"b", "c"}) EXPECT_THAT(EndOf(name), HasSubstr("already running"));
}

TEST_F(BootstrapTest, MembersThatExpectDifferentRestoresBeginNone) {
  Restore("a", "x");
  Restore("b", "x");
  Restore("c", "y");
  world_.RunFor(5'000'000);
  for (auto& [name, member] : members_)
    EXPECT_THAT(EndOf(name), HasSubstr(name == "c" ? "x, but this one y" : "y, but this one x"));
}

TEST_F(BootstrapTest, NamesAMemberThatWaitsBecauseItsListIsLonger) {
  members_.at("a").initial.pop_back();
  Start("a");
  Start("b");
  world_.RunFor(5'000'000);
  members_.at("a").silent.clear();
  world_.RunFor(5'000'000);
  EXPECT_GT(members_.at("a").silent["b"], 10);
  EXPECT_THAT(members_.at("a").bootstrap->ExplainWait(), HasSubstr("waits for b; it answers"));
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
  }
}

TEST_F(BootstrapTest, AnEmptyMemberOfARunningClusterRestoresNothing) {
  for (auto& [name, member] : members_) Start(name);
  world_.RunFor(5'000'000);
  Wipe("a");
  Stop("c");
  Restore("a", "x");
  world_.RunFor(5'000'000);
  EXPECT_THAT(EndOf("a"), HasSubstr("keelctl member replace a"));
}

TEST_F(BootstrapTest, RefusesAMemberThatIsNotInTheInitialCluster) {
  Bootstrap::Options options;
  options.name = "d";
  options.initial = {{.name = "a"}, {.name = "b"}};
  EXPECT_EQ(Bootstrap::Validate(options).code(), Code::kInvalidArgument);
}

}  // namespace
}  // namespace keel::node
