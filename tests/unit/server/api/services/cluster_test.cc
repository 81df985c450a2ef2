// Tests of etcdserverpb.Cluster through a client: results, errors and their exact texts are etcd's.
#include <gtest/gtest.h>

#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

const std::string kClusterService = "/etcdserverpb.Cluster/";

Answered<pb::MemberAddResponse> Add(ApiCluster* cluster, const std::string& url,
                                    bool learner = false, size_t at = 0) {
  pb::MemberAddRequest request;
  request.add_peerurls(url);
  request.set_islearner(learner);
  return cluster->Call<pb::MemberAddResponse>(kClusterService + "MemberAdd", request, at);
}

Answered<pb::MemberListResponse> List(ApiCluster* cluster, size_t at = 0) {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  return cluster->Call<pb::MemberListResponse>(kClusterService + "MemberList", request, at);
}

Answered<pb::MemberRemoveResponse> Remove(ApiCluster* cluster, uint64_t id, size_t at = 0) {
  pb::MemberRemoveRequest request;
  request.set_id(id);
  return cluster->Call<pb::MemberRemoveResponse>(kClusterService + "MemberRemove", request, at);
}

Answered<pb::MemberPromoteResponse> Promote(ApiCluster* cluster, uint64_t id) {
  pb::MemberPromoteRequest request;
  request.set_id(id);
  return cluster->Call<pb::MemberPromoteResponse>(kClusterService + "MemberPromote", request);
}

Answered<pb::MemberUpdateResponse> Update(ApiCluster* cluster, uint64_t id,
                                          const std::string& url) {
  pb::MemberUpdateRequest request;
  request.set_id(id);
  request.add_peerurls(url);
  return cluster->Call<pb::MemberUpdateResponse>(kClusterService + "MemberUpdate", request);
}

TEST(Cluster, MemberListReturnsNoRevision) {
  ApiCluster cluster({.members = 3});
  for (size_t at = 0; at < 3; ++at) {
    const auto list = List(&cluster, at);
    ASSERT_TRUE(list.status.ok()) << list.status;
    EXPECT_EQ(list.response.members_size(), 3);
    EXPECT_FALSE(list.response.members(0).name().empty());
    EXPECT_EQ(list.response.header().revision(), 0);
    EXPECT_EQ(list.response.header().cluster_id(), 7u);
  }
}

TEST(Cluster, AnyMemberCanAddAMemberBeforeItStarts) {
  ApiCluster cluster({.members = 3});
  const size_t follower = cluster.FollowerAt();
  const auto added = Add(&cluster, "http://127.0.0.1:3380", false, follower);
  ASSERT_TRUE(added.status.ok()) << added.status;
  EXPECT_EQ(added.response.members_size(), 4);
  EXPECT_NE(added.response.member().id(), 0u);
  EXPECT_FALSE(added.response.member().islearner());
  for (const auto& member : added.response.members()) {
    EXPECT_EQ(member.name().empty(), member.id() == added.response.member().id());
    EXPECT_FALSE(member.islearner());
  }
  EXPECT_EQ(Add(&cluster, "http://127.0.0.1:3380").status,
            FailedPrecondition("etcdserver: Peer URLs already exists"));
  EXPECT_EQ(Add(&cluster, "127.0.0.1:3380").status,
            InvalidArgument("etcdserver: given member URLs are invalid"));
  const auto learner = Add(&cluster, "http://127.0.0.1:3381", true);
  ASSERT_TRUE(learner.status.ok()) << learner.status;
  EXPECT_TRUE(learner.response.member().islearner());
  // Members that have not started do not count as voters yet.
  EXPECT_EQ(cluster.sim().Leader()->node().core().config().VoterCount(), 3u);
}

TEST(Cluster, NeverReusesTheIdOfARemovedMember) {
  ApiCluster cluster({.members = 3});
  EXPECT_EQ(Remove(&cluster, 99).status, NotFound("etcdserver: member not found"));
  const uint64_t id = Add(&cluster, "http://127.0.0.1:3380").response.member().id();
  const auto removed = Remove(&cluster, id, cluster.FollowerAt());
  ASSERT_TRUE(removed.status.ok()) << removed.status;
  EXPECT_EQ(removed.response.members_size(), 3);
  EXPECT_EQ(Remove(&cluster, id).status, NotFound("etcdserver: member not found"));
  const auto again = Add(&cluster, "http://127.0.0.1:3380");
  ASSERT_TRUE(again.status.ok()) << again.status;
  EXPECT_NE(again.response.member().id(), id);
}

TEST(Cluster, ContinuesWithoutARemovedVoter) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const size_t contacted = (leader + 1) % 3;
  const auto removed = Remove(&cluster, cluster.sim().at((leader + 2) % 3).id().value(), contacted);
  ASSERT_TRUE(removed.status.ok()) << removed.status;
  EXPECT_EQ(removed.response.members_size(), 2);
  // The second change waits until the first one is committed.
  ASSERT_TRUE(Add(&cluster, "http://127.0.0.1:3380", false, contacted).status.ok());
  ASSERT_TRUE(Add(&cluster, "http://127.0.0.1:3381", false, contacted).status.ok());
  EXPECT_EQ(List(&cluster, contacted).response.members_size(), 4);
}

TEST(Cluster, AFollowerCanRemoveTheLeader) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const auto removed =
      Remove(&cluster, cluster.sim().at(leader).id().value(), cluster.FollowerAt());
  ASSERT_TRUE(removed.status.ok()) << removed.status;
  EXPECT_EQ(removed.response.members_size(), 2);
}

Answered<pb::AlarmResponse> RaiseAlarm(ApiCluster* cluster, pb::AlarmType alarm, uint64_t member) {
  pb::AlarmRequest request;
  request.set_action(pb::AlarmRequest::ACTIVATE);
  request.set_alarm(alarm);
  request.set_memberid(member);
  return cluster->Call<pb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm", request);
}

int AlarmCount(ApiCluster* cluster, size_t at) {
  const auto list =
      cluster->Call<pb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm", pb::AlarmRequest(), at);
  EXPECT_TRUE(list.status.ok()) << list.status;
  return list.response.alarms_size();
}

// No other member clears them, so writes would go on failing.
TEST(Cluster, TheAlarmsOfARemovedMemberEndAndThoseOfOthersStay) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const uint64_t removed = cluster.sim().at((leader + 1) % 3).id().value();
  for (const pb::AlarmType alarm : {pb::NOSPACE, pb::CORRUPT}) {
    for (const uint64_t member : {removed, cluster.sim().at(leader).id().value(), uint64_t{0}}) {
      ASSERT_TRUE(RaiseAlarm(&cluster, alarm, member).status.ok());
    }
  }
  ASSERT_EQ(AlarmCount(&cluster, leader), 6);
  ASSERT_TRUE(Remove(&cluster, removed, leader).status.ok());
  EXPECT_TRUE(cluster.RunUntil([&] { return AlarmCount(&cluster, leader) == 4; }));
  cluster.RunFor(1'000'000);
  EXPECT_EQ(AlarmCount(&cluster, leader), 4);
}

TEST(Cluster, TheAlarmOfARemovedLeaderEnds) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const size_t other = cluster.FollowerAt();
  const uint64_t removed = cluster.sim().at(leader).id().value();
  ASSERT_TRUE(RaiseAlarm(&cluster, pb::NOSPACE, removed).status.ok());
  ASSERT_TRUE(Remove(&cluster, removed, other).status.ok());
  EXPECT_TRUE(cluster.RunUntil([&] { return AlarmCount(&cluster, other) == 0; }));
}

TEST(Cluster, TheLastVoterCannotBeRemoved) {
  ApiCluster cluster;
  // etcd has no code of its own for this error, so it returns UNKNOWN.
  EXPECT_EQ(Remove(&cluster, cluster.sim().at(0).id().value()).status,
            Status(Code::kUnknown,
                   "etcdserver: re-configuration failed due to not enough started members"));
}

const Status kUnhealthy = Unavailable("etcdserver: unhealthy cluster");

// After this time the leader knows that a killed member is down.
constexpr uint64_t kMissedUs = 1'000'000;

TEST(Cluster, RefusesChangesThatWouldCostTheMajority) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const size_t down = (leader + 1) % 3;
  const size_t other = (leader + 2) % 3;
  const uint64_t down_id = cluster.sim().at(down).id().value();
  const uint64_t other_id = cluster.sim().at(other).id().value();
  cluster.Kill(down);
  cluster.RunFor(kMissedUs);
  for (const size_t at : {leader, other}) {
    EXPECT_EQ(Remove(&cluster, other_id, at).status, kUnhealthy);
    EXPECT_EQ(Add(&cluster, "http://127.0.0.1:3380", false, at).status, kUnhealthy);
  }
  // A learner may be added, because it does not vote.
  const auto learner = Add(&cluster, "http://127.0.0.1:3381", true, other);
  ASSERT_TRUE(learner.status.ok()) << learner.status;
  ASSERT_TRUE(Remove(&cluster, learner.response.member().id(), other).status.ok());
  const auto removed = Remove(&cluster, down_id, other);
  ASSERT_TRUE(removed.status.ok()) << removed.status;
  const auto added = Add(&cluster, "http://127.0.0.1:3380", false, other);
  ASSERT_TRUE(added.status.ok()) << added.status;
  EXPECT_EQ(added.response.members_size(), 3);
}

TEST(Cluster, MemberListIgnoresAnUncommittedRemoval) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const uint64_t removed = cluster.sim().at((leader + 1) % 3).id().value();
  cluster.Kill((leader + 1) % 3);
  cluster.Kill((leader + 2) % 3);
  // The leader does not know yet that the others are down, so it appends the removal to its log.
  EXPECT_FALSE(Remove(&cluster, removed, leader).status.ok());
  const auto list = cluster.Call<pb::MemberListResponse>(kClusterService + "MemberList",
                                                         pb::MemberListRequest(), leader);
  ASSERT_TRUE(list.status.ok()) << list.status;
  EXPECT_EQ(list.response.members_size(), 3);
}

TEST(Cluster, AnOperatorCanDisableTheChecksOfMemberChanges) {
  ApiCluster::Options options{.members = 3};
  options.node.reconfig.strict = false;
  ApiCluster cluster(options);
  const size_t leader = cluster.LeaderAt();
  cluster.Kill((leader + 1) % 3);
  cluster.RunFor(kMissedUs);
  EXPECT_TRUE(Add(&cluster, "http://127.0.0.1:3380", false, leader).status.ok());
}

// Clients would take an empty reply to mean that the cluster has no data.
TEST(Cluster, AJoiningMemberRefusesRequestsUntilItHasTheState) {
  ApiCluster cluster({.members = 3});
  pb::PutRequest put;
  put.set_key("k");
  ASSERT_TRUE(cluster.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put).status.ok());
  const size_t leader = cluster.LeaderAt();
  const size_t at = cluster.sim().size();
  node_test::SimMember& joiner = cluster.sim().Add();
  ASSERT_TRUE(joiner.InstallAsJoiner().ok());
  cluster.Start(at);
  cluster.RunFor(100'000);

  const Status fetching = Unavailable(
      "etcdserver: this member is new or has crashed, and must catch up with a leader first: use "
      "another member, or run keelctl doctor");
  pb::RangeRequest get;
  get.set_key("k");
  get.set_serializable(true);
  const auto read = [&] {
    return cluster.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", get, at);
  };
  EXPECT_EQ(read().status, fetching);
  EXPECT_EQ(cluster.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, at).status, fetching);
  EXPECT_EQ(
      cluster.Call<pb::StatusResponse>("/etcdserverpb.Maintenance/Status", pb::StatusRequest(), at)
          .status,
      fetching);
  Stream early(&cluster, "/etcdserverpb.Watch/Watch", at);
  ASSERT_TRUE(early.WaitDone());
  EXPECT_EQ(early.log().status, fetching);

  // Once it is added, the leader sends it the state and makes it a voter. It must never send an
  // empty reply.
  bool is_added = false;
  cluster.sim().at(leader).node().ChangeMembers(
      {.ops = {{.kind = raft::ConfigOpKind::kAddLearner, .id = joiner.id()},
               {.kind = raft::ConfigOpKind::kPromoteWhenCaughtUp, .id = joiner.id()}},
       .members = {{.id = joiner.id(), .name = "joiner"}}},
      [&is_added](const node::ProposalOutcome& outcome) {
        is_added = std::holds_alternative<node::Applied>(outcome);
      });
  auto answer = read();
  for (int i = 0; i < 1'000 && !answer.status.ok(); ++i) {
    EXPECT_EQ(answer.status, fetching);
    cluster.RunFor(5'000);
    answer = read();
  }
  ASSERT_TRUE(answer.status.ok()) << answer.status;
  // The leader may apply the change later than the new member.
  EXPECT_TRUE(cluster.RunUntil([&] { return is_added; }, 1'000'000));
  EXPECT_EQ(answer.response.count(), 1);
  EXPECT_EQ(answer.response.header().revision(), 2);
  Status status = fetching;
  for (int i = 0; i < 1'000 && status == fetching; ++i) {
    cluster.RunFor(5'000);
    status = cluster.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, at).status;
  }
  EXPECT_TRUE(status.ok()) << status;
}

// Its log begins after the lost state, so the member cannot rebuild the state from its own disk.
TEST(Cluster, AMemberThatLostItsStateRefusesRequestsUntilItHasItAgain) {
  ApiCluster cluster({.members = 3});
  const size_t at = cluster.FollowerAt();
  node_test::SimMember& lost = cluster.sim().at(at);
  pb::PutRequest put;
  put.set_key("k");
  put.set_value(std::string(1'000, 'v'));
  while (lost.node().core().log().base().index.IsNone()) {
    ASSERT_TRUE(
        cluster.Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, cluster.LeaderAt()).status.ok());
  }
  cluster.Kill(at);
  ASSERT_TRUE(lost.LoseState().ok());
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (i != at) cluster.sim().network().Cut(lost.id(), cluster.sim().at(i).id());
  }
  cluster.Start(at);
  cluster.RunFor(100'000);
  pb::RangeRequest get;
  get.set_key("k");
  get.set_serializable(true);
  const auto read = [&] {
    return cluster.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", get, at);
  };
  EXPECT_EQ(read().status.code(), Code::kUnavailable);
  cluster.sim().network().ReconnectAll();
  auto answer = read();
  for (int i = 0; i < 1'000 && !answer.status.ok(); ++i) {
    cluster.RunFor(5'000);
    answer = read();
  }
  ASSERT_TRUE(answer.status.ok()) << answer.status;
  EXPECT_EQ(answer.response.count(), 1);
}

TEST(Cluster, LimitsTheNumberOfLearners) {
  const auto too_many = FailedPrecondition("etcdserver: too many learner members in cluster");
  ApiCluster cluster({.members = 3});
  const auto learner = Add(&cluster, "http://127.0.0.1:3380", true);
  ASSERT_TRUE(learner.status.ok()) << learner.status;
  for (size_t at = 0; at < 3; ++at) {
    EXPECT_EQ(Add(&cluster, "http://127.0.0.1:3381", true, at).status, too_many);
  }
  EXPECT_TRUE(Add(&cluster, "http://127.0.0.1:3382").status.ok())
      << "a member that becomes a voter is no learner";
  ASSERT_TRUE(Remove(&cluster, learner.response.member().id()).status.ok());
  EXPECT_TRUE(Add(&cluster, "http://127.0.0.1:3383", true).status.ok());
}

TEST(Cluster, UpdatesAddresses) {
  ApiCluster cluster;
  const uint64_t id = cluster.sim().at(0).id().value();
  const auto updated = Update(&cluster, id, "https://[::1]:2380");
  ASSERT_TRUE(updated.status.ok()) << updated.status;
  EXPECT_EQ(updated.response.members(0).peerurls(0), "https://[::1]:2380");
  EXPECT_EQ(updated.response.members(0).name(), "m1");
  EXPECT_EQ(Update(&cluster, 99, "http://x:1").status, NotFound("etcdserver: member not found"));
  EXPECT_EQ(Update(&cluster, 99, "nonsense").status, NotFound("etcdserver: member not found"));
  EXPECT_EQ(Update(&cluster, id, "http://x").status,
            InvalidArgument("etcdserver: given member URLs are invalid"));
}

TEST(Cluster, PromotesLearnersThatHaveStartedAndCaughtUp) {
  ApiCluster cluster;
  EXPECT_EQ(Promote(&cluster, 99).status, NotFound("etcdserver: member not found"));
  EXPECT_EQ(Promote(&cluster, cluster.sim().at(0).id().value()).status,
            FailedPrecondition("etcdserver: can only promote a learner member"));
  const uint64_t id = Add(&cluster, "http://127.0.0.1:3380", true).response.member().id();
  EXPECT_EQ(Promote(&cluster, id).status,
            FailedPrecondition(
                "etcdserver: can only promote a learner member which is in sync with leader"));
}

}  // namespace
}  // namespace keel::api_test
