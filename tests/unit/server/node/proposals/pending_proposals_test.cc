#include "server/node/proposals/pending_proposals.h"

#include <gtest/gtest.h>

#include <optional>

namespace keel::node {
namespace {

constexpr NodeId kSelfInPending(1);
constexpr NodeId kOther(2);

class PendingTest : public testing::Test {
 protected:
  // Proposes a command, and returns the list of its outcomes, which must never hold more than one.
  std::vector<ProposalOutcome>& Propose(std::string command, Term leader_term = {}) {
    outcomes_.push_back(std::make_unique<std::vector<ProposalOutcome>>());
    auto* kept = outcomes_.back().get();
    pending_.Add({.command = Payload::Of(std::move(command)),
                  .leader_term = leader_term,
                  .done = [kept](const ProposalOutcome& outcome) { kept->push_back(outcome); }},
                 now_ms_);
    return *kept;
  }
  uint64_t TakeOne(NodeId leader = kOther) {
    const auto taken = pending_.Take({leader, Term(2)}, SIZE_MAX, now_ms_);
    EXPECT_EQ(taken.size(), 1u);
    return taken.empty() ? 0 : taken.front().sequence;
  }
  static DropReason Why(const std::vector<ProposalOutcome>& outcomes) {
    EXPECT_EQ(outcomes.size(), 1u);
    return std::get<Dropped>(outcomes.at(0)).reason;
  }

  uint64_t now_ms_ = 1'000;
  std::vector<std::unique_ptr<std::vector<ProposalOutcome>>> outcomes_;
  PendingProposals pending_{{.self = kSelfInPending,
                             .boot = raft::BootId(1),
                             .proposals_bytes_max = 100'000,
                             .proposals_max = 4,
                             .leader_timeout_ms = 100,
                             .settle_ms = 50,
                             .proposal_timeout_ms = 500}};
};

TEST_F(PendingTest, AnAppliedProposalEndsOnce) {
  auto& outcomes = Propose("a");
  const uint64_t sequence = TakeOne();
  pending_.OnAppended(sequence, {Index(5), Term(2)});
  pending_.OnApplied(sequence, {.index = Index(5), .term = Term(2)});
  pending_.OnAppliedThrough({Index(9), Term(2)}, now_ms_);
  pending_.OnApplied(sequence, {.index = Index(5), .term = Term(2)});
  pending_.Shutdown();
  ASSERT_EQ(outcomes.size(), 1u);
  EXPECT_TRUE(std::holds_alternative<Applied>(outcomes[0]));
  EXPECT_EQ(pending_.late_count(), 1u);
  EXPECT_EQ(pending_.size_bytes(), 0u);
}

TEST_F(PendingTest, ACommittedProposalTimesOutOnlyWhenTheStateMachineStands) {
  auto& committed = Propose("a");
  pending_.OnAppended(TakeOne(), {Index(5), Term(2)});
  auto& uncommitted = Propose("b");
  pending_.OnAppended(TakeOne(), {Index(6), Term(2)});
  for (int step = 0; step < 10; ++step) {
    pending_.Settle(now_ms_ += 400);
    pending_.OnApplyProgress(Index(5), now_ms_);
  }
  EXPECT_TRUE(committed.empty());
  EXPECT_EQ(uncommitted.size(), 1u);
  pending_.Settle(now_ms_ + 500);
  EXPECT_TRUE(std::holds_alternative<Unknown>(committed.at(0)));
}

TEST_F(PendingTest, IsDroppedIfAnotherEntryTakesItsIndexAndItsTimeIsUp) {
  auto& outcomes = Propose("a");
  pending_.OnAppended(TakeOne(), {Index(5), Term(2)});
  pending_.OnAppliedThrough({Index(4), Term(2)}, now_ms_);
  EXPECT_TRUE(outcomes.empty());
  pending_.OnAppliedThrough({Index(5), Term(2)}, now_ms_ + 100);
  EXPECT_EQ(Why(outcomes), DropReason::kSuperseded);
}

TEST_F(PendingTest, ALaterLeaderMayAssignALowerIndex) {
  auto& first = Propose("a");
  pending_.OnAppended(TakeOne(), {Index(9), Term(2)});
  auto& second = Propose("b");
  pending_.OnAppended(TakeOne(), {Index(5), Term(3)});
  pending_.OnAppliedThrough({Index(5), Term(4)}, now_ms_);
  EXPECT_TRUE(first.empty());
  EXPECT_TRUE(second.empty());
  EXPECT_EQ(pending_.Take({kOther, Term(4)}, SIZE_MAX, now_ms_).at(0).command.view(), "b");
}

TEST_F(PendingTest, ProposalsEndInAnyOrderAndEachAtItsOwnDeadline) {
  auto& oldest = Propose("a");
  TakeOne();
  for (int i = 0; i < 100; ++i) {
    Propose("b");
    pending_.OnApplied(TakeOne(), {});
  }
  auto& early = Propose("c");
  now_ms_ += 60;
  auto& late = Propose("d");
  pending_.Settle(now_ms_ + 40);
  EXPECT_EQ(Why(early), DropReason::kNoLeader);
  EXPECT_EQ(pending_.held(), 1u);
  const auto taken = pending_.Take({kOther, Term(2)}, SIZE_MAX, now_ms_);
  ASSERT_EQ(taken.size(), 1u);
  pending_.Settle(now_ms_ + 440);
  EXPECT_EQ(oldest.size(), 1u);
  EXPECT_TRUE(late.empty());
  pending_.Settle(now_ms_ + 500);
  EXPECT_EQ(late.size(), 1u);
  EXPECT_EQ(pending_.size(), 0u);
  EXPECT_EQ(taken[0].command.view(), "d") << "the command must outlive its proposal";
}

TEST_F(PendingTest, WaitsForALeaderAndIsThenDropped) {
  auto& outcomes = Propose("a");
  pending_.Settle(now_ms_ + 99);
  EXPECT_TRUE(outcomes.empty());
  pending_.Settle(now_ms_ + 100);
  EXPECT_EQ(Why(outcomes), DropReason::kNoLeader);
  EXPECT_TRUE(pending_.Take({kOther, Term(2)}, SIZE_MAX, now_ms_).empty());
}

TEST_F(PendingTest, IsUnknownAfterTheLeaderIsLostUnlessItIsApplied) {
  auto& lost = Propose("a");
  auto& found = Propose("b");
  const auto taken = pending_.Take({kOther, Term(2)}, SIZE_MAX, now_ms_);
  ASSERT_EQ(taken.size(), 2u);
  pending_.OnLeaderLost(kOther, UnknownReason::kLinkLost, now_ms_);
  pending_.OnApplied(taken[1].sequence, {.index = Index(3), .term = Term(1)});
  pending_.Settle(now_ms_ + 50);
  ASSERT_EQ(lost.size(), 1u);
  EXPECT_EQ(std::get<Unknown>(lost[0]).reason, UnknownReason::kLinkLost);
  ASSERT_EQ(found.size(), 1u);
  EXPECT_TRUE(std::holds_alternative<Applied>(found[0]));
}

TEST_F(PendingTest, ACommitInALaterTermLetsTheProposalsOfALostLeaderGoToTheNewOne) {
  auto& forwarded = Propose("a");
  auto& placed = Propose("b");
  const auto taken = pending_.Take({kOther, Term(2)}, SIZE_MAX, now_ms_);
  ASSERT_EQ(taken.size(), 2u);
  pending_.OnAppended(taken[1].sequence, {Index(9), Term(2)});
  pending_.OnLeaderLost(kOther, UnknownReason::kLinkLost, now_ms_);
  auto& next = Propose("c");
  const auto again = pending_.Take({kSelfInPending, Term(3)}, SIZE_MAX, now_ms_);
  ASSERT_EQ(again.size(), 1u);
  // Entries of the lost leader may be committed before those of the new one.
  pending_.OnAppliedThrough({Index(6), Term(2)}, now_ms_);
  EXPECT_FALSE(pending_.HasHeld());
  pending_.OnAppliedThrough({Index(7), Term(3)}, now_ms_);
  const auto repeated = pending_.Take({kSelfInPending, Term(3)}, SIZE_MAX, now_ms_);
  ASSERT_EQ(repeated.size(), 2u);
  EXPECT_GT(repeated[0].sequence, again[0].sequence);
  // Late news of the first attempts change nothing.
  pending_.Refused(taken[0].sequence, raft::ProposalRefusal::kNotLeader, now_ms_);
  pending_.OnAppliedThrough({Index(9), Term(4)}, now_ms_);
  EXPECT_FALSE(pending_.HasHeld());
  EXPECT_TRUE(forwarded.empty() && placed.empty() && next.empty());
}

TEST_F(PendingTest, AProposalForOneTermIsNotRepeatedInTheNext) {
  auto& outcomes = Propose("a", Term(2));
  TakeOne(kSelfInPending);
  pending_.OnLeaderLost(kSelfInPending, UnknownReason::kLeaderChanged, now_ms_);
  pending_.OnAppliedThrough({Index(7), Term(3)}, now_ms_);
  EXPECT_EQ(Why(outcomes), DropReason::kSuperseded);
}

// A connection that breaks and recovers does not change the log.
TEST_F(PendingTest, ACommitInALaterTermKeepsTheProposalsOfOtherLeaders) {
  auto& outcomes = Propose("a");
  ASSERT_EQ(pending_.Take({kSelfInPending, Term(3)}, SIZE_MAX, now_ms_).size(), 1u);
  pending_.OnLeaderLost(kOther, UnknownReason::kLinkLost, now_ms_);
  pending_.OnAppliedThrough({Index(7), Term(4)}, now_ms_);
  EXPECT_TRUE(outcomes.empty());
}

// Pitfall 58: a new leader alone does not prove that a forwarded proposal is in no log.
TEST_F(PendingTest, IsNotForwardedAgainAfterALeaderChange) {
  Propose("a");
  TakeOne();
  pending_.OnLeaderLost(kOther, UnknownReason::kLeaderChanged, now_ms_);
  EXPECT_TRUE(pending_.Take({kSelfInPending, Term(2)}, SIZE_MAX, now_ms_).empty());
}

TEST_F(PendingTest, IsSentAgainWithANewSequenceNumberAfterARefusal) {
  auto& outcomes = Propose("a");
  const uint64_t first = TakeOne();
  pending_.Refused(first, raft::ProposalRefusal::kTransferring, now_ms_);
  const uint64_t second = TakeOne();
  EXPECT_GT(second, first);
  pending_.OnApplied(first, {});  // an outcome for the old sequence number must be ignored
  EXPECT_TRUE(outcomes.empty());
  pending_.OnApplied(second, {.index = Index(3), .term = Term(1)});
  EXPECT_EQ(outcomes.size(), 1u);
}

TEST_F(PendingTest, IsUnknownIfASnapshotCoversItsIndex) {
  auto& under_way = Propose("a");
  TakeOne();
  auto& held = Propose("b");
  pending_.OnSnapshotInstalled();
  ASSERT_EQ(under_way.size(), 1u);
  EXPECT_EQ(std::get<Unknown>(under_way[0]).reason, UnknownReason::kReplacedBySnapshot);
  EXPECT_TRUE(held.empty());
}

TEST_F(PendingTest, ALocalProposalIsDroppedOnAFollower) {
  auto& outcomes = Propose("a", Term(2));
  EXPECT_TRUE(pending_.Take({kOther, Term(2)}, SIZE_MAX, now_ms_).empty());
  EXPECT_EQ(Why(outcomes), DropReason::kNoLeader);
}

TEST_F(PendingTest, ALocalProposalDoesNotWaitForTheNextTermOfItsLeader) {
  auto& stale = Propose("a", Term(1));
  Propose("b", Term(2));
  TakeOne(kSelfInPending);
  EXPECT_EQ(Why(stale), DropReason::kNoLeader);
}

TEST_F(PendingTest, AtTheLimitOnlyEssentialProposalsAreAccepted) {
  for (int i = 0; i < 4; ++i) Propose("a");
  EXPECT_EQ(Why(Propose("b")), DropReason::kOverloaded);
  bool called = false;
  pending_.Add({.command = Payload::Of("c"),
                .essential = true,
                .done = [&](const ProposalOutcome&) { called = true; }},
               now_ms_);
  EXPECT_FALSE(called);
}

TEST_F(PendingTest, AtShutdownOnlyForwardedProposalsAreUnknown) {
  auto& under_way = Propose("a");
  TakeOne();
  auto& held = Propose("b");
  pending_.Shutdown();
  EXPECT_EQ(Why(held), DropReason::kShuttingDown);
  ASSERT_EQ(under_way.size(), 1u);
  EXPECT_EQ(std::get<Unknown>(under_way[0]).reason, UnknownReason::kShuttingDown);
  EXPECT_EQ(Why(Propose("c")), DropReason::kShuttingDown);
}

}  // namespace
}  // namespace keel::node
