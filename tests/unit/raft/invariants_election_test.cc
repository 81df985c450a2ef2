// For each rule on votes and leadership, a test breaks the rule and expects the checker to report
// it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/raft/invariants_bench.h"

namespace keel::raft {
namespace {

using ::testing::Contains;
using ::testing::IsEmpty;

TEST(InvariantsOfElections, CorrectElectionBreaksNoRule) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.BecomeLeaderWith(2_node);
  EXPECT_EQ(one.core().role(), Role::kLeader);
  EXPECT_THAT(RulesOf(checker), IsEmpty());
}

TEST(InvariantsOfElections, ACandidateNeedsAMajorityOfPreVotes) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.Pass(10'000);
  one.Take(Tick{});
  one.Secretly(one.Ballot(2_node));
  one.Take(Tick{});
  EXPECT_THAT(RulesOf(checker), Contains("pre-vote-majority"));
}

TEST(InvariantsOfElections, ALeaderNeedsAMajorityOfVotes) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.Pass(10'000);
  one.Take(Tick{});
  one.Take(one.Ballot(2_node));
  one.Persisted();
  one.Secretly(one.Ballot(2_node));
  one.Take(Tick{});
  EXPECT_THAT(RulesOf(checker), Contains("vote-majority"));
}

TEST(InvariantsOfElections, LeadersOwnVoteMustBeDurable) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.Pass(10'000);
  one.Take(Tick{});
  one.Take(one.Ballot(2_node));
  one.Persisted(/*really=*/false);
  one.Take(one.Ballot(2_node));
  EXPECT_THAT(RulesOf(checker), Contains("vote-is-durable"));
}

TEST(InvariantsOfElections, TermHasAtMostOneLeader) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  BenchMember two(&checker, 2_node, kThreeVoters);
  one.BecomeLeaderWith(3_node);
  two.BecomeLeaderWith(3_node);
  EXPECT_EQ(one.core().term(), two.core().term());
  EXPECT_THAT(RulesOf(checker), Contains("election-safety"));
}

TEST(InvariantsOfElections, LeaderMustHaveAllEntriesCommittedInEarlierTerms) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  BenchMember two(&checker, 2_node, kThreeVoters, {}, {2_term, NodeId()});
  one.BecomeLeaderWith(3_node);
  one.Persisted();
  one.Take(one.Reply(3_node, 1_index));
  ASSERT_EQ(one.core().commit(), 1_index);
  EXPECT_THAT(RulesOf(checker), IsEmpty());
  two.BecomeLeaderWith(3_node);
  EXPECT_THAT(RulesOf(checker), Contains("leader-completeness"));
}

TEST(InvariantsOfElections, VoteMustBeDurableBeforeItIsSent) {
  ClusterChecker checker;
  checker.OnSend({2_node, 1_node, 4_term, VoteReply{.granted = true, .for_term = 4_term}});
  EXPECT_THAT(RulesOf(checker), Contains("vote-is-durable"));
}

TEST(InvariantsOfElections, MemberVotesForOneCandidatePerTerm) {
  ClusterChecker checker;
  const auto votes_for = [&](NodeId candidate) {
    checker.OnDurable(2_node, {.id = PersistId(1), .vote = Vote{4_term, candidate}});
    checker.OnSend({2_node, candidate, 4_term, VoteReply{.granted = true, .for_term = 4_term}});
  };
  votes_for(1_node);
  EXPECT_THAT(RulesOf(checker), IsEmpty());
  votes_for(3_node);
  EXPECT_THAT(RulesOf(checker), Contains("one-vote"));
}

TEST(InvariantsOfElections, CandidatesOwnVoteMustBeDurableBeforeItsRequest) {
  ClusterChecker checker;
  checker.OnSend({2_node, 1_node, 4_term, VoteRequest{.for_term = 4_term, .round = 1}});
  EXPECT_THAT(RulesOf(checker), Contains("vote-is-durable"));
}

TEST(InvariantsOfElections, VoteDoesNotChangeAndTermDoesNotDecrease) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters, {}, {4_term, 2_node});
  Options options = BenchOptions(1_node);
  InitialState other({.last = {}, .config = Shared(kThreeVoters)});
  other.vote = {4_term, 3_node};
  checker.OnStep(Raft(options, std::move(other)), {});
  EXPECT_THAT(RulesOf(checker), Contains("one-vote"));
  InitialState earlier({.last = {}, .config = Shared(kThreeVoters)});
  earlier.vote = {3_term, NodeId()};
  checker.OnStep(Raft(options, std::move(earlier)), {});
  EXPECT_THAT(RulesOf(checker), Contains("term-forward"));
}

TEST(InvariantsOfElections, DamagedMemberMustNotCampaign) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters, {}, {4_term, NodeId()}, /*damaged=*/true);
  Output out;
  out.send_now.push_back({1_node, 2_node, 4_term, VoteRequest{.pre = true, .for_term = 5_term}});
  checker.OnStep(one.core(), out);
  EXPECT_THAT(RulesOf(checker), Contains("unfit-does-not-stand"));
}

TEST(InvariantsOfElections, DamagedMemberMustNotVote) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters, {}, {4_term, NodeId()}, /*damaged=*/true);
  Output out;
  out.send_now.push_back({1_node, 2_node, 4_term, VoteReply{.pre = true, .granted = true}});
  checker.OnStep(one.core(), out);
  EXPECT_THAT(RulesOf(checker), Contains("damaged-does-not-vote"));
}

TEST(InvariantsOfElections, WipedMemberMustNotVote) {
  ClusterChecker checker;
  checker.OnDiskWiped(2_node);
  checker.OnSend({2_node, 1_node, 1_term, VoteReply{.pre = true, .granted = true}});
  EXPECT_THAT(RulesOf(checker), Contains("wiped-is-inert"));
}

TEST(InvariantsOfElections, FollowerOfALiveLeaderMustNotGrantPreVotes) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.Take(Message{2_node, 1_node, 1_term, HeartbeatRequest{.round = 1}});
  const Message asks{3_node, 1_node, 1_term,
                     VoteRequest{.pre = true, .for_term = 2_term, .round = 1}};
  checker.OnInput(one.core(), {one.now(), asks});
  Output out;
  out.send_now.push_back(
      {1_node, 3_node, 1_term, VoteReply{.pre = true, .granted = true, .for_term = 2_term}});
  checker.OnStep(one.core(), out);
  EXPECT_THAT(RulesOf(checker), Contains("sticks-to-leader"));
}

TEST(InvariantsOfElections, LeaderWithAMajorityMustNotStepDown) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.BecomeLeaderWith(2_node);
  one.Persisted();
  one.Take(one.Reply(2_node, 1_index));
  // Reports a core that is a follower in the same term, as if the leader had stepped down.
  InitialState other({.last = {}, .config = Shared(kThreeVoters)});
  other.vote = one.core().vote();
  checker.OnInput(one.core(), {one.now(), Tick{}});
  checker.OnStep(Raft(BenchOptions(1_node), std::move(other)), {});
  EXPECT_THAT(RulesOf(checker), Contains("leads-on"));
}

}  // namespace
}  // namespace keel::raft
