// Bugs that the simulator found, each reduced to a short test.
#include <gtest/gtest.h>

#include "tests/support/raft/cluster.h"
#include "tests/unit/raft/invariants_bench.h"

namespace keel::raft {
namespace {

std::unique_ptr<Raft> MakeCore(const Options& options, const Config& config) {
  return std::make_unique<Raft>(options, InitialState({.last = {}, .config = Shared(config)}));
}

Message AppendOf(NodeId leader, Term term, std::vector<Entry> entries, Index commit = {}) {
  AppendRequest append{.commit = commit};
  append.entries = std::move(entries);
  return {leader, 1_node, term, append};
}

// The leader of two voters removes itself and crashes when only its own log contains the final
// config. The other voter has the shorter log and needs the leader's vote, but the leader's log
// says that it is no longer a voter. One of them must still win an election.
TEST(FoundBySimulation, RemovedMemberMayLeadUntilItsRemovalIsCommitted) {
  Cluster cluster;
  cluster.Bootstrap(Ids({1, 2}));
  cluster.Elect(2_node);
  cluster.Hold(1_node, 2_node);
  cluster.Change(2_node, {{.kind = ConfigOpKind::kRemove, .id = 2_node}});
  cluster.Settle();
  ASSERT_TRUE(cluster.core(1_node).config().IsJoint());
  cluster.Hold(2_node, 1_node);
  cluster.Release(1_node, 2_node);
  cluster.Settle();
  ASSERT_FALSE(cluster.core(2_node).config().IsVoter(2_node))
      << "the log of member 2 must contain the final config";
  cluster.wire().DropAll({2_node, 1_node});
  cluster.Restart(2_node);
  cluster.Release(2_node, 1_node);
  cluster.Advance(20'000);
  EXPECT_EQ(cluster.leader(), 1_node);
  EXPECT_FALSE(cluster.core(1_node).config().IsJoint());
  EXPECT_TRUE(cluster.violations().empty());
}

// Member 2 has priority 0, but its log has entries that member 1 lost, so only member 2 can win the
// election.
TEST(FoundBySimulation, MemberWithPriorityZeroLeadsIfOnlyItsLogIsComplete) {
  Cluster cluster;
  cluster.Bootstrap(Ids({1, 2}));
  cluster.Elect(1_node);
  cluster.Change(1_node, {{.kind = ConfigOpKind::kSetPriority, .id = 2_node, .priority = 0}});
  cluster.Settle();
  cluster.node(1_node).disk_stalled = true;
  cluster.Propose(1_node, {"a", "b"});
  cluster.Settle();
  ASSERT_GT(cluster.core(2_node).log().last().index, cluster.core(1_node).durability().index());
  cluster.node(1_node).disk_stalled = false;
  cluster.Restart(1_node);
  cluster.Advance(20'000);
  EXPECT_EQ(cluster.leader(), 1_node)
      << "member 2 should have led for a while and then transferred leadership to member 1";
  EXPECT_EQ(cluster.core(1_node).log().last(), cluster.core(2_node).log().last());
  EXPECT_TRUE(cluster.violations().empty());
}

TEST(FoundBySimulation, EmptyFetchIsRetriedLater) {
  Options options = BenchOptions(1_node);
  options.cache_bytes_max = 0;
  const auto core = MakeCore(options, kThreeVoters);
  Output out;
  core->Step(std::vector<Input>{{Instant(1), AppendOf(2_node, 1_term, {MakeEntry(1, 1)})}}, out);
  core->Step(std::vector<Input>{{Instant(1), PersistDone{out.persist.id}}}, out);
  core->Step(
      std::vector<Input>{{Instant(1), Message{2_node, 1_node, 1_term,
                                              AppendRequest{.prev = At(1, 1), .commit = 1_index}}}},
      out);
  ASSERT_EQ(out.entries_wanted.size(), 1u);
  core->Step(std::vector<Input>{{Instant(2), EntriesFetched{.first = 1_index}}}, out);
  EXPECT_TRUE(out.entries_wanted.empty()) << "an immediate retry would loop without a pause";
  EXPECT_LE(out.wake_at, Instant(2) + options.heartbeat_ms);
  core->Step(std::vector<Input>{{out.wake_at, Tick{}}}, out);
  EXPECT_EQ(out.entries_wanted.size(), 1u);
}

TEST(FoundBySimulation, ReadsDoNotDelayTheLeadersTimer) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.BecomeLeaderWith(2_node);
  one.Persisted();
  one.Take(one.Reply(2_node, 1_index));
  const Instant led_at = one.now();
  // Starts a read every 30 ms, and confirms its round at once.
  for (uint64_t i = 1; i <= 10; ++i) {
    one.Pass(30);
    Output& out = one.Take(ReadRequest{{{1_node, BootId(1), i}}});
    uint64_t round = 0;
    for (const Message& message : out.send_now) {
      const auto* heartbeat = std::get_if<HeartbeatRequest>(&message.body);
      if (heartbeat != nullptr) round = heartbeat->round;
    }
    const Instant wake_at =
        one.Take(Message{2_node, 1_node, one.core().term(),
                         HeartbeatReply{.round = round, .boot = BootId(1), .commit = 1_index}})
            .wake_at;
    if (wake_at <= one.now()) return;  // the driver would tick now, so the timer was not delayed
  }
  FAIL() << "frequent reads have delayed the leader's timer since " << led_at.value();
}

TEST(FoundBySimulation, SecondDamageLowersTheMatchAgain) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, kThreeVoters);
  one.BecomeLeaderWith(2_node);
  one.Persisted();
  const auto reply = [&](uint64_t boot, bool success, Health health) {
    return Message{3_node, 1_node, one.core().term(),
                   AppendReply{.success = success,
                               .health = health,
                               .boot = BootId(boot),
                               .match = success ? 1_index : Index(),
                               .refused = success ? Index() : 1_index}};
  };
  const auto match_of_three = [&] { return one.core().peers().back().match; };
  one.Take(reply(1, true, Health::kWhole));
  EXPECT_EQ(match_of_three(), 1_index);
  one.Take(reply(2, false, Health::kDamaged));
  EXPECT_EQ(match_of_three(), Index());
  one.Take(reply(2, true, Health::kDamaged));
  one.Take(reply(3, false, Health::kDamaged));
  EXPECT_EQ(match_of_three(), Index())
      << "the second damage may have removed the entries that member 3 confirmed after the first";
}

TEST(FoundBySimulation, EmptyMemberRefusesALogInWhichItIsAVoter) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, Config());
  EXPECT_EQ(one.core().health(), Health::kEmpty);
  one.Secretly(Message{2_node, 1_node, 3_term, InstallSnapshot{{At(5, 2), Shared(kThreeVoters)}}});
  EXPECT_EQ(one.core().health(), Health::kEmpty);
  EXPECT_EQ(one.core().log().last(), Position());
  one.Secretly(AppendOf(2_node, 3_term, {MakeEntry(1, 2), MakeConfigEntry(2, 2, kThreeVoters)}));
  EXPECT_EQ(one.core().health(), Health::kEmpty)
      << "the member may take entries before that config, but must not become a voter";
  EXPECT_FALSE(one.core().config().IsVoter(1_node));
}

TEST(FoundBySimulation, JoiningMemberIsWholeWhenItsLogMakesItALearner) {
  ClusterChecker checker;
  BenchMember one(&checker, 1_node, Config());
  const Config learns =
      Config::OfMembers({{.id = 1_node, .learns = true}, {.id = 2_node, .votes = true}});
  one.Secretly(AppendOf(2_node, 3_term, {MakeEntry(1, 2)}));
  EXPECT_EQ(one.core().health(), Health::kEmpty);
  one.Secretly(
      Message{2_node, 1_node, 3_term,
              AppendRequest{.prev = At(1, 2), .entries = {MakeConfigEntry(2, 3, learns)}}});
  EXPECT_EQ(one.core().health(), Health::kWhole);
}

TEST(FoundBySimulation, OneOutputContainsAtMostOneBatch) {
  Options options = BenchOptions(1_node);
  options.committed_batch_bytes_max = 2 * (kEntryOverheadBytes + 1);
  options.cache_bytes_max = 3 * (kEntryOverheadBytes + 1);
  const auto core = MakeCore(options, kThreeVoters);
  Output out;
  std::vector<Entry> entries;
  for (uint64_t i = 1; i <= 5; ++i) entries.push_back(MakeEntry(i, 1));
  core->Step(std::vector<Input>{{Instant(1), AppendOf(2_node, 1_term, entries)}}, out);
  core->Step(std::vector<Input>{{Instant(1), PersistDone{out.persist.id}}}, out);
  ASSERT_TRUE(out.committed.empty());
  // The first two entries are no longer in memory. The third one is, but must be delivered after
  // them.
  const std::vector<Input> commit{
      {Instant(2),
       Message{2_node, 1_node, 1_term, AppendRequest{.prev = At(5, 1), .commit = 5_index}}}};
  core->Step(commit, out);
  ASSERT_EQ(out.entries_wanted.size(), 1u);
  const EntriesFetched fetched{.peer = {}, .first = 1_index, .entries = {entries[0], entries[1]}};
  core->Step(std::vector<Input>{{Instant(3), fetched}}, out);
  EXPECT_EQ(out.committed.size(), 2u);
}

TEST(FoundBySimulation, EntryTruncatedInTheSameStepIsNotAcknowledged) {
  const auto core = MakeCore(BenchOptions(1_node), kThreeVoters);
  Output out;
  const std::vector<Input> both{
      {Instant(1), AppendOf(2_node, 1_term, {MakeEntry(1, 1), MakeEntry(2, 1)})},
      {Instant(1), AppendOf(3_node, 2_term, {MakeEntry(1, 2)})}};
  core->Step(both, out);
  for (const Message& message : out.send_after_persist) {
    const auto* reply = std::get_if<AppendReply>(&message.body);
    ASSERT_NE(reply, nullptr);
    EXPECT_LE(reply->match, 1_index) << "entry 2 was truncated and never becomes durable";
    EXPECT_EQ(message.to, 3_node);
  }
}

TEST(FoundBySimulation, SnapshotReplacesEntriesDeliveredInTheSameStep) {
  const auto core = MakeCore(BenchOptions(1_node), kThreeVoters);
  Output out;
  core->Step(std::vector<Input>{{Instant(1), AppendOf(2_node, 1_term, {MakeEntry(1, 1)})}}, out);
  const PersistId written = out.persist.id;
  const std::vector<Input> both{
      {Instant(2), PersistDone{written}},
      {Instant(2), AppendOf(2_node, 1_term, {}, 1_index)},
      {Instant(2),
       Message{2_node, 1_node, 1_term, InstallSnapshot{{At(9, 1), Shared(kThreeVoters)}}}}};
  core->Step(both, out);
  EXPECT_TRUE(out.persist.snapshot.has_value());
  EXPECT_TRUE(out.committed.empty());
}

// A leader that gets no replies does not end a pre-vote, so a pre-candidate can learn from it that
// it has lost entries, or that it is no longer a voter.
TEST(FoundBySimulation, APreCandidateGivesUpWhenItMayNoLongerCampaign) {
  const Options options = BenchOptions(1_node);
  const auto role_after = [&options](const Message& news) {
    const auto core = MakeCore(options, kThreeVoters);
    Output out;
    Instant now(1);
    const auto step = [&](Event event) { core->Step(std::vector<Input>{{now, event}}, out); };
    step(Message{2_node, 1_node, 1_term, HeartbeatRequest{.round = 1, .is_unanswered = true}});
    step(PersistDone{out.persist.id});
    while (core->role() != Role::kPreCandidate && now < Instant(10'000)) {
      now = now + 1;
      step(Tick{});
    }
    step(news);
    for (const NodeId voter : {2_node, 3_node}) {
      step(Message{voter, 1_node, 1_term,
                   VoteReply{.pre = true, .granted = true, .for_term = 2_term, .round = 1}});
    }
    return core->role();
  };
  EXPECT_EQ(role_after(AppendOf(2_node, 1_term, {MakeEntry(1, 1)})), Role::kCandidate);
  EXPECT_EQ(role_after({2_node, 1_node, 1_term,
                        HeartbeatRequest{
                            .round = 2, .damaged_boot = options.boot, .is_unanswered = true}}),
            Role::kFollower);
  EXPECT_EQ(role_after(AppendOf(2_node, 1_term, {MakeConfigEntry(1, 1, Voters({2, 3}))}, 1_index)),
            Role::kFollower);
}

}  // namespace
}  // namespace keel::raft
