// Tests of --void-entry, and of the marker that names the entry at which a member has died.
#include "server/node/apply/voided_entries.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/command/command.h"
#include "server/node/apply/apply_marker.h"
#include "tests/support/node/sim_cluster.h"

namespace keel::node_test {
namespace {

using ::testing::HasSubstr;

// The apply roles stall at the deadly entry, so all members have it and none has applied it.
class VoidedEntry : public ::testing::Test {
 protected:
  static constexpr kv::SessionId kSession{9};

  void SetUp() override {
    ASSERT_TRUE(cluster_.RunUntilSettled());
    ASSERT_TRUE(Apply({.operation = kv::SessionOpenOp{kSession}}));
    ASSERT_TRUE(Apply(Put("before")));
    ASSERT_TRUE(cluster_.RunUntilEqual());
    for (size_t i = 0; i < 3; ++i) at(i).SetApplyStalled(true);
    deadly_ = Commit(Deadly());
    (void)Commit(Put("after"));
  }
  SimMember& at(size_t i) { return cluster_.at(i); }
  static kv::Command Put(const std::string& key) { return {.operation = kv::PutOp{.key = key}}; }
  static kv::Command Deadly() {
    return {.origin = {.session = kSession, .sequence = 1},
            .operation = kv::PutOp{.key = "deadly"}};
  }
  raft::Position Commit(const kv::Command& command) {
    cluster_.Leader()->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                                       .done = [](const node::ProposalOutcome&) {}});
    cluster_.world().RunFor(50'000);
    return cluster_.Leader()->node().core().log().last();
  }
  std::optional<kv::Outcome> Apply(const kv::Command& command) {
    std::optional<node::ProposalOutcome> outcome;
    cluster_.Leader()->node().Propose(
        {.command = Payload::Of(kv::EncodeCommand(command)),
         .done = [&](node::ProposalOutcome ended) { outcome = std::move(ended); }});
    EXPECT_TRUE(cluster_.world().RunUntil([&] { return outcome.has_value(); }, 10'000'000));
    const auto* applied = std::get_if<node::Applied>(&*outcome);
    return applied == nullptr ? std::nullopt : std::optional(applied->outcome);
  }
  void KillAll() {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (at(i).IsUp()) at(i).KillProcess();
    }
  }
  Status StartVoiding(size_t member, const raft::Position& entry) {
    at(member).SetVoidEntry(entry);
    Status started = at(member).Start();
    at(member).SetVoidEntry(std::nullopt);
    return started;
  }
  void VoidOnTwoMembers() {
    KillAll();
    for (const size_t i : {0, 1}) ASSERT_EQ(StartVoiding(i, deadly_), Status::Ok());
    ASSERT_TRUE(cluster_.RunUntilSettled());
  }
  // Lets the last member apply the entry, with the help of another one that does not.
  void ApplyOnLastMember() {
    at(2).SetApplyStalled(false);
    ASSERT_TRUE(cluster_.world().RunUntil([&] { return Has(2, "after"); }, 5'000'000));
  }
  bool Has(size_t member, const std::string& key) {
    const auto view = at(member).node().view();
    return view->Get(key, view->revision()).value().has_value();
  }
  void ExpectVoidEverywhere() {
    ASSERT_TRUE(cluster_.RunUntilEqual());
    std::vector<uint64_t> hashes;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      EXPECT_TRUE(Has(i, "before") && Has(i, "after") && !Has(i, "deadly")) << "member " << i;
      at(i).node().RunOnApply([&hashes](const node::StateMachine& machine) {
        hashes.push_back(machine.store().state().chain_hash);
      });
    }
    ASSERT_TRUE(
        cluster_.world().RunUntil([&] { return hashes.size() == cluster_.size(); }, 1'000'000));
    EXPECT_THAT(hashes, ::testing::Each(hashes.front()));
  }

  SimCluster cluster_{{.seed = 8, .on_environment = [](SimMember* member, auto* environment) {
                         environment->apply_marker =
                             std::make_shared<node::ApplyMarker>(&member->files(), "/data");
                       }}};
  raft::Position deadly_;
};

TEST_F(VoidedEntry, IsVoidOnAMemberThatWasDownAndOnOneThatJoins) {
  ASSERT_NO_FATAL_FAILURE(VoidOnTwoMembers());
  cluster_.StartAll();
  ExpectVoidEverywhere();
  SimMember& learner = cluster_.Add();
  ASSERT_TRUE(learner.InstallAsJoiner().ok());
  ASSERT_TRUE(learner.Start().ok());
  cluster_.Leader()->node().ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = learner.id()}}},
      [](const node::ProposalOutcome&) {});
  ExpectVoidEverywhere();
  EXPECT_EQ(learner.node().core().log().base().index, Index()) << "it must have applied the entry";
}

TEST_F(VoidedEntry, StaysVoidWithoutTheFlagAndWithoutTheState) {
  ASSERT_NO_FATAL_FAILURE(VoidOnTwoMembers());
  const size_t leader = cluster_.Leader() == &at(0) ? 0 : 1;
  for (const size_t i : {0, 1}) {
    at(i).KillWith({.mode = simfs::LossMode::kEverything});
    ASSERT_TRUE(at(i).LoseState().ok());
  }
  // Only the follower's memory of the void is left for the election.
  ASSERT_TRUE(at(1 - leader).Start().ok());
  ASSERT_TRUE(at(2).Start().ok());
  ASSERT_TRUE(cluster_.RunUntilSettled());
  EXPECT_EQ(StartVoiding(leader, deadly_), Status::Ok()) << "a forgotten flag does no harm";
  ExpectVoidEverywhere();
}

TEST_F(VoidedEntry, IsAnErrorForARetryInItsSession) {
  ASSERT_NO_FATAL_FAILURE(VoidOnTwoMembers());
  EXPECT_EQ(Apply(Deadly()).value().error, kv::KvError::kVoided);
  cluster_.StartAll();
  ExpectVoidEverywhere();
}

TEST_F(VoidedEntry, NeedsTheIndexAndTermOfACommandThatWasNotApplied) {
  KillAll();
  const auto [index, term] = deadly_;
  EXPECT_THAT(StartVoiding(0, {index, term.Next()}).message(), HasSubstr("has term"));
  EXPECT_THAT(StartVoiding(0, {index + 9, term}).message(), HasSubstr("log ends at"));
  EXPECT_THAT(StartVoiding(0, {index.Prev(), term}).message(), HasSubstr("has applied"));
  ASSERT_NO_FATAL_FAILURE(VoidOnTwoMembers());
}

TEST_F(VoidedEntry, IsRefusedByAMemberThatHasAppliedItEvenIfItsStateIsGone) {
  ASSERT_NO_FATAL_FAILURE(ApplyOnLastMember());
  KillAll();
  ASSERT_TRUE(at(2).LoseState().ok());
  EXPECT_THAT(StartVoiding(2, deadly_).message(), HasSubstr("has applied"));
}

TEST_F(VoidedEntry, StopsAMemberThatHasAppliedItWhenItReturns) {
  ASSERT_NO_FATAL_FAILURE(ApplyOnLastMember());
  ASSERT_NO_FATAL_FAILURE(VoidOnTwoMembers());
  cluster_.StartAll();
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return !at(2).failure().ok(); }, 5'000'000));
  EXPECT_THAT(at(2).failure().message(), HasSubstr("this member has applied it"));
}

TEST_F(VoidedEntry, IsNotVoidedByAFollowerAlone) {
  KillAll();
  for (const size_t i : {0, 1}) ASSERT_TRUE(at(i).Start().ok());
  ASSERT_TRUE(cluster_.RunUntilSettled());
  ASSERT_EQ(StartVoiding(2, deadly_), Status::Ok());
  ASSERT_TRUE(cluster_.world().RunUntil([&] { return !at(2).failure().ok(); }, 5'000'000));
  EXPECT_THAT(at(2).failure().message(), HasSubstr("the leader does not void"));
  at(2).KillProcess();
  cluster_.StartAll();
  ASSERT_TRUE(cluster_.RunUntilEqual());
  EXPECT_TRUE(Has(2, "deadly"));
}

TEST(VoidedEntries, RefusesEntriesThatAreNoCommandsOrWereNotReached) {
  raft::Log log;
  log.AppendUncached({Index(5), Term(1)});
  log.AppendUncached({Index(9), Term(2)});
  node::VoidedEntries voided({}, {.first = Index(7), .last = {Index(7), Term(2)}});
  EXPECT_THAT(voided.Request({Index(3), Term(1)}, log, true).message(), HasSubstr("only commands"));
  EXPECT_THAT(voided.Request({Index(6), Term(2)}, log, false).message(),
              HasSubstr("only commands"));
  EXPECT_THAT(voided.Request({Index(8), Term(2)}, log, false).message(), HasSubstr("entry 7:2"));
  EXPECT_FALSE(voided.Lead(log));
}

TEST(VoidedEntries, ReplacesACommandThatCannotBeDecoded) {
  raft::Entry entry{.term = Term(1), .index = Index(2), .payload = Payload::Of("\xff\xff")};
  const raft::Position voided{entry.index, entry.term};
  node::ReplaceVoided({&voided, 1}, {&entry, 1});
  const auto command = kv::DecodeCommand(node::DecodeEnvelope(entry.payload.view())->command);
  EXPECT_TRUE(std::holds_alternative<kv::VoidOp>(command.value().operation));
}

TEST(ApplyMarker, NarrowsAnInterruptedBatchDownToOneEntry) {
  simfs::SimulatedFileSystem files;
  ASSERT_TRUE(files.CreateDirectory("/data").ok());
  std::vector<raft::Entry> log;
  for (uint64_t i = 1; i <= 20; ++i) log.push_back({.term = Term(3), .index = Index(i)});
  // Each run starts without a state, takes batches of up to five entries, and dies at entry 8.
  const auto run = [&] {
    node::ApplyMarker marker(&files, "/data");
    for (std::span<const raft::Entry> rest = log;;) {
      const auto batch = rest.first(marker.CountNext(rest.first(5)));
      marker.Begin(batch);
      if (batch.back().index >= Index(8)) return node::ApplyMarker(&files, "/data").found();
      marker.End(batch.back().index);
      rest = rest.subspan(batch.size());
    }
  };
  EXPECT_EQ(run().first, Index(6));
  for (const uint64_t attempts : {1, 2}) {
    const node::ApplyProgress found = run();
    EXPECT_EQ(found.first, Index(8));
    EXPECT_EQ(found.last, (raft::Position{Index(8), Term(3)}));
    EXPECT_EQ(found.applied, Index(7));
    EXPECT_EQ(found.attempts, attempts);
  }
  ASSERT_TRUE(files.FlipBit("/data/applying", 3).ok());
  EXPECT_EQ(node::ApplyMarker(&files, "/data").found().applied, Index());
}

}  // namespace
}  // namespace keel::node_test
