// Tests of etcdserverpb.Maintenance through a client: results, errors and their exact texts are
// etcd's.
#include <gtest/gtest.h>
#include <openssl/sha.h>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/keel/session.pb.h"
#include "kv/snapshot/snapshot_format.h"
#include "server/backup/etcd/bolt_reader.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

const std::string kMaintenanceService = "/etcdserverpb.Maintenance/";

Status PutValue(ApiCluster* cluster, const std::string& key, const std::string& value) {
  return cluster->Put(key, value).status;
}

Answered<pb::AlarmResponse> Alarm(ApiCluster* cluster, pb::AlarmRequest::AlarmAction action,
                                  pb::AlarmType type, uint64_t member = 0) {
  pb::AlarmRequest request;
  request.set_action(action);
  request.set_alarm(type);
  request.set_memberid(member);
  return cluster->Call<pb::AlarmResponse>(kMaintenanceService + "Alarm", request);
}

TEST(Maintenance, StatusReportsVersion3Point6) {
  ApiCluster cluster({.members = 3});
  ASSERT_TRUE(PutValue(&cluster, "k", "v").ok());
  for (size_t at = 0; at < 3; ++at) {
    const auto status =
        cluster.Call<pb::StatusResponse>(kMaintenanceService + "Status", pb::StatusRequest(), at);
    ASSERT_TRUE(status.status.ok()) << status.status;
    EXPECT_EQ(status.response.version(), "3.6.0");
    EXPECT_EQ(status.response.leader(), cluster.sim().Leader()->id().value());
    EXPECT_GT(status.response.raftindex(), 0u);
    EXPECT_GT(status.response.raftterm(), 0u);
    EXPECT_GT(status.response.raftappliedindex(), 0u);
    EXPECT_GT(status.response.dbsize(), 0);
    EXPECT_EQ(status.response.errors_size(), 0);
    EXPECT_FALSE(status.response.islearner());
    EXPECT_EQ(status.response.header().member_id(), cluster.sim().at(at).id().value());
  }
}

TEST(Maintenance, TheNospaceAlarmRefusesOnlyRequestsThatAddData) {
  ApiCluster cluster;
  ASSERT_TRUE(PutValue(&cluster, "k", "v").ok());
  const auto raised = Alarm(&cluster, pb::AlarmRequest::ACTIVATE, pb::NOSPACE);
  ASSERT_EQ(raised.response.alarms_size(), 1);
  EXPECT_EQ(raised.response.alarms(0).memberid(), 0u);
  const Status full = ResourceExhausted("etcdserver: mvcc: database space exceeded");
  EXPECT_EQ(PutValue(&cluster, "k", "w"), full);
  pb::LeaseGrantRequest grant;
  grant.set_ttl(10);
  EXPECT_EQ(cluster.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant).status,
            full);
  pb::DeleteRangeRequest remove;
  remove.set_key("k");
  EXPECT_TRUE(
      cluster.Call<pb::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", remove).status.ok());
  EXPECT_EQ(Alarm(&cluster, pb::AlarmRequest::GET, pb::NONE).response.alarms_size(), 1);
  EXPECT_EQ(Alarm(&cluster, pb::AlarmRequest::GET, pb::CORRUPT).response.alarms_size(), 0);
  const auto status =
      cluster.Call<pb::StatusResponse>(kMaintenanceService + "Status", pb::StatusRequest());
  EXPECT_EQ(status.response.errors_size(), 1);
  EXPECT_EQ(Alarm(&cluster, pb::AlarmRequest::DEACTIVATE, pb::NOSPACE).response.alarms_size(), 1);
  EXPECT_EQ(Alarm(&cluster, pb::AlarmRequest::DEACTIVATE, pb::NOSPACE).response.alarms_size(), 0);
  EXPECT_TRUE(PutValue(&cluster, "k", "w").ok());
}

TEST(Maintenance, WithoutRoomPutsStayOutOfTheLogAndASessionLearnsTheTruth) {
  ApiCluster cluster;
  const auto open = cluster.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest());
  ApiCluster::PutOptions repeated;
  repeated.metadata.Add({"keel-session", std::to_string(open.response.session())});
  repeated.metadata.Add({"keel-sequence", "1"});
  repeated.metadata.Add({"keel-nonce", "7"});
  ASSERT_EQ(cluster.Put("k", "v", repeated).status, Status());
  for (size_t i = 0; i < cluster.size(); ++i) {
    cluster.sim().at(i).node().ReportDisk({.reserve_bytes = 1 << 20, .is_low = true});
  }
  cluster.RunFor(1'000'000);
  const auto last_index = [&] {
    return cluster.Call<pb::StatusResponse>(kMaintenanceService + "Status", pb::StatusRequest())
        .response.raftindex();
  };
  const uint64_t before = last_index();
  EXPECT_EQ(cluster.Put("k").status.message(), "etcdserver: mvcc: database space exceeded");
  EXPECT_TRUE(cluster.Put("k", "v", repeated)
                  .status.message()
                  .starts_with("etcdserver: too many requests"));
  EXPECT_EQ(last_index(), before);
  ASSERT_EQ(Alarm(&cluster, pb::AlarmRequest::ACTIVATE, pb::NOSPACE).status, Status());
  cluster.RunFor(100'000);
  EXPECT_EQ(cluster.Put("k", "v", repeated).status, Status()) << "it took effect before the alarm";
}

// Returns the ids of the members that have an alarm.
std::vector<uint64_t> AlarmedMembers(const Answered<pb::AlarmResponse>& answered) {
  EXPECT_TRUE(answered.status.ok()) << answered.status;
  std::vector<uint64_t> members;
  for (const pb::AlarmMember& alarm : answered.response.alarms()) {
    members.push_back(alarm.memberid());
  }
  return members;
}

TEST(Maintenance, AnAlarmBelongsToTheRequestedMemberId) {
  using Members = std::vector<uint64_t>;
  ApiCluster cluster;
  for (const uint64_t member : {uint64_t{0}, uint64_t{5}}) {
    EXPECT_EQ(AlarmedMembers(Alarm(&cluster, pb::AlarmRequest::ACTIVATE, pb::NOSPACE, member)),
              Members{member});
  }
  // GET lists all alarms, whatever member the request names.
  EXPECT_EQ(AlarmedMembers(Alarm(&cluster, pb::AlarmRequest::GET, pb::NONE, 7)), (Members{0, 5}));
  const auto lower = [&cluster](uint64_t member) {
    return AlarmedMembers(Alarm(&cluster, pb::AlarmRequest::DEACTIVATE, pb::NOSPACE, member));
  };
  EXPECT_EQ(lower(7), Members{});
  EXPECT_EQ(lower(0), Members{0});
  EXPECT_EQ(AlarmedMembers(Alarm(&cluster, pb::AlarmRequest::GET, pb::NOSPACE)), Members{5});
  EXPECT_FALSE(PutValue(&cluster, "k", "v").ok());
  EXPECT_EQ(lower(5), Members{5});
  EXPECT_TRUE(PutValue(&cluster, "k", "v").ok());
}

TEST(Maintenance, TheCorruptAlarmRefusesWrites) {
  ApiCluster cluster;
  ASSERT_TRUE(Alarm(&cluster, pb::AlarmRequest::ACTIVATE, pb::CORRUPT).status.ok());
  EXPECT_EQ(PutValue(&cluster, "k", "v"), DataLoss("etcdserver: corrupt cluster"));
  ASSERT_TRUE(Alarm(&cluster, pb::AlarmRequest::DEACTIVATE, pb::CORRUPT).status.ok());
  EXPECT_TRUE(PutValue(&cluster, "k", "v").ok());
}

TEST(Maintenance, AllMembersReturnTheSameHash) {
  ApiCluster cluster({.members = 3});
  for (int i = 0; i < 20; ++i)
    ASSERT_TRUE(PutValue(&cluster, "k" + std::to_string(i % 7), "v").ok());
  ASSERT_TRUE(cluster.sim().RunUntilEqual());
  pb::HashKVRequest request;
  request.set_revision(15);
  std::set<uint32_t> hashes;
  for (size_t at = 0; at < 3; ++at) {
    const auto hash = cluster.Call<pb::HashKVResponse>(kMaintenanceService + "HashKV", request, at);
    ASSERT_TRUE(hash.status.ok()) << hash.status;
    EXPECT_EQ(hash.response.hash_revision(), 15);
    EXPECT_EQ(hash.response.compact_revision(), -1);
    EXPECT_EQ(hash.response.header().revision(), 21);
    hashes.insert(hash.response.hash());
  }
  EXPECT_EQ(hashes.size(), 1u);
  request.set_revision(99);
  EXPECT_EQ(cluster.Call<pb::HashKVResponse>(kMaintenanceService + "HashKV", request).status.code(),
            Code::kOutOfRange);
  EXPECT_TRUE(
      cluster.Call<pb::HashResponse>(kMaintenanceService + "Hash", pb::HashRequest()).status.ok());
}

TEST(Maintenance, OnlyTheLeaderCanTransferItsLeadership) {
  ApiCluster cluster({.members = 3});
  const size_t leader = cluster.LeaderAt();
  const size_t follower = cluster.FollowerAt();
  pb::MoveLeaderRequest request;
  request.set_targetid(cluster.sim().at(follower).id().value());
  EXPECT_EQ(
      cluster.Call<pb::MoveLeaderResponse>(kMaintenanceService + "MoveLeader", request, follower)
          .status,
      FailedPrecondition("etcdserver: not leader"));
  const auto moved =
      cluster.Call<pb::MoveLeaderResponse>(kMaintenanceService + "MoveLeader", request, leader);
  ASSERT_TRUE(moved.status.ok()) << moved.status;
  EXPECT_FALSE(moved.response.has_header());
  EXPECT_EQ(cluster.LeaderAt(), follower);
  request.set_targetid(99);
  EXPECT_EQ(
      cluster.Call<pb::MoveLeaderResponse>(kMaintenanceService + "MoveLeader", request, follower)
          .status,
      FailedPrecondition("etcdserver: bad leader transferee"));
}

TEST(Maintenance, DefragmentSucceedsAndDowngradeIsRefused) {
  ApiCluster cluster;
  const auto done = cluster.Call<pb::DefragmentResponse>(kMaintenanceService + "Defragment",
                                                         pb::DefragmentRequest());
  EXPECT_TRUE(done.status.ok());
  EXPECT_FALSE(done.response.has_header());
  pb::DowngradeRequest request;
  const auto downgrade = [&] {
    return cluster.Call<pb::DowngradeResponse>(kMaintenanceService + "Downgrade", request).status;
  };
  request.set_version("3.5");
  EXPECT_EQ(downgrade(), InvalidArgument("etcdserver: invalid downgrade target version"));
  request.set_version("three");
  EXPECT_EQ(downgrade(), InvalidArgument("etcdserver: wrong downgrade target version format"));
  request.set_action(pb::DowngradeRequest::CANCEL);
  EXPECT_EQ(downgrade(), FailedPrecondition("etcdserver: no inflight downgrade job"));
}

TEST(Maintenance, ASnapshotIsCompleteAndEndsWithItsChecksum) {
  ApiCluster cluster;
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(PutValue(&cluster, "k" + std::to_string(i), std::string(10'000, 'x')).ok());
  }
  Stream stream(&cluster, kMaintenanceService + "Snapshot");
  stream.Send(pb::SnapshotRequest());
  stream.CloseWrites();
  ASSERT_TRUE(stream.WaitDone());
  ASSERT_TRUE(stream.log().status.ok()) << stream.log().status;
  std::string file;
  uint64_t remaining = UINT64_MAX;
  std::vector<std::string> blobs;
  for (size_t i = 0; i < stream.log().messages.size(); ++i) {
    pb::SnapshotResponse response;
    ASSERT_TRUE(response.ParseFromString(stream.log().messages[i]));
    EXPECT_EQ(response.has_header(), i == 0);
    EXPECT_TRUE(response.SerializeAsString() == stream.log().messages[i]) << "the order of fields";
    EXPECT_TRUE(i == 0 || response.remaining_bytes() == remaining - response.blob().size());
    remaining = response.remaining_bytes();
    blobs.push_back(response.blob());
    EXPECT_LE(response.blob().size(), 32u << 10);
    file += response.blob();
  }
  EXPECT_EQ(remaining, 0u);
  EXPECT_EQ(file.size() % 512, 32u);
  ASSERT_EQ(blobs.back().size(), 32u);
  const std::string body = file.substr(0, file.size() - 32);
  unsigned char sum[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(body.data()), body.size(), sum);
  EXPECT_EQ(blobs.back(), std::string(reinterpret_cast<const char*>(sum), sizeof sum));
  EXPECT_TRUE(backup::IsBoltFile(body));
  EXPECT_GT(body.size(), 100u * 10'000);
}

// With this metadata, each message holds one chunk with its checksum.
TEST(Maintenance, ASnapshotCanBeSentWithOneChunkInEachMessage) {
  ApiCluster cluster;
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(PutValue(&cluster, "k" + std::to_string(i), std::string(10'000, 'x')).ok());
  }
  net::Metadata metadata;
  metadata.Add({"keel-snapshot", "chunks"});
  Stream stream(&cluster, kMaintenanceService + "Snapshot", 0, metadata);
  stream.Send(pb::SnapshotRequest());
  stream.CloseWrites();
  ASSERT_TRUE(stream.WaitDone());
  ASSERT_TRUE(stream.log().status.ok()) << stream.log().status;
  const std::vector<std::string>& messages = stream.log().messages;
  ASSERT_GT(messages.size(), 4u);
  uint64_t remaining = UINT64_MAX;
  uint64_t chain = 0;
  for (size_t i = 0; i < messages.size(); ++i) {
    pb::SnapshotResponse response;
    ASSERT_TRUE(response.ParseFromString(messages[i]));
    EXPECT_EQ(response.has_header(), i == 0);
    EXPECT_LE(response.remaining_bytes(), remaining);
    remaining = response.remaining_bytes();
    kv::ChunkBody chunk;
    ASSERT_TRUE(kv::IsOneChunk(response.blob()));
    ASSERT_TRUE(kv::OpenChunk(response.blob(), &chain, &chunk).ok()) << i;
    const auto kind = i == 0                     ? kv::ChunkBody::Kind::kHeader
                      : i + 1 == messages.size() ? kv::ChunkBody::Kind::kEnd
                                                 : kv::ChunkBody::Kind::kRecords;
    EXPECT_EQ(chunk.kind, kind) << i;
  }
  EXPECT_EQ(remaining, 0u);
}

TEST(Maintenance, ASnapshotEndsIfItsClientStopsReading) {
  ApiCluster cluster;
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(PutValue(&cluster, "k" + std::to_string(i), std::string(1'000'000, 'x')).ok());
  }
  Stream stream(&cluster, kMaintenanceService + "Snapshot");
  stream.Pause();
  stream.Send(pb::SnapshotRequest());
  stream.CloseWrites();
  cluster.RunFor(130'000'000);
  stream.Resume();
  ASSERT_TRUE(stream.WaitDone());
  EXPECT_EQ(stream.log().status.code(), Code::kUnavailable);
}

// A newer tool may request a format that this server does not know. It then gets the format that
// etcd's clients read.
TEST(Maintenance, AnUnknownSnapshotFormatGivesADatabaseOfEtcd) {
  ApiCluster cluster;
  ASSERT_TRUE(PutValue(&cluster, "k", "v").ok());
  net::Metadata metadata;
  metadata.Add({"keel-snapshot", "cards"});
  Stream stream(&cluster, kMaintenanceService + "Snapshot", 0, metadata);
  stream.Send(pb::SnapshotRequest());
  stream.CloseWrites();
  ASSERT_TRUE(stream.WaitDone());
  ASSERT_GE(stream.log().messages.size(), 2u);
  pb::SnapshotResponse response;
  ASSERT_TRUE(response.ParseFromString(stream.log().messages[0]));
  EXPECT_TRUE(backup::IsBoltFile(response.blob()));
}

}  // namespace
}  // namespace keel::api_test
