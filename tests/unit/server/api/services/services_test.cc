// Tests of features that all services share: sessions, health, reflection and shutdown.
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/grpc/health/v1/health.pb.h"
#include "api/keel/session.pb.h"
#include "server/api/translate/errors.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

net::Metadata InSession(uint64_t session, uint64_t sequence, uint64_t acknowledged = 0) {
  net::Metadata metadata;
  metadata.Add({"keel-session", std::to_string(session)});
  metadata.Add({"keel-sequence", std::to_string(sequence)});
  metadata.Add({"keel-nonce", "7"});
  if (acknowledged != 0) metadata.Add({"keel-acknowledged", std::to_string(acknowledged)});
  return metadata;
}

Answered<pb::PutResponse> PutWithMetadata(ApiCluster* cluster, const net::Metadata& metadata,
                                          size_t at = 0) {
  pb::PutRequest put;
  put.set_key("k");
  put.set_prev_kv(true);
  return cluster->Call<pb::PutResponse>("/etcdserverpb.KV/Put", put, at, metadata);
}

TEST(Sessions, ASequenceNumberOfAnotherKindOfRequestIsRefused) {
  ApiCluster cluster;
  const auto opened = cluster.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest());
  const net::Metadata first = InSession(opened.response.session(), 1);
  ASSERT_TRUE(PutWithMetadata(&cluster, first).status.ok());
  pb::DeleteRangeRequest remove;
  remove.set_key("k");
  EXPECT_EQ(cluster.Call<pb::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", remove, 0, first)
                .status,
            server_api::StatusOf(ApiError::kBadSession));
}

TEST(Sessions, ARepeatedCommandTakesEffectOnce) {
  ApiCluster cluster({.members = 3});
  const auto opened = cluster.Call<api::OpenResponse>("/keel.api.Session/Open", api::OpenRequest());
  ASSERT_TRUE(opened.status.ok()) << opened.status;
  const uint64_t session = opened.response.session();
  for (size_t at = 0; at < 3; ++at) {
    const auto done = PutWithMetadata(&cluster, InSession(session, 1), at);
    ASSERT_TRUE(done.status.ok()) << done.status;
    EXPECT_EQ(done.response.header().revision(), 2);
    EXPECT_FALSE(done.response.has_prev_kv());
  }
  EXPECT_EQ(PutWithMetadata(&cluster, InSession(session, 2, 1)).response.header().revision(), 3);
  EXPECT_EQ(PutWithMetadata(&cluster, InSession(session, 1)).status.code(),
            Code::kFailedPrecondition);
  // A refused command also gets the same reply each time.
  pb::CompactionRequest compact;
  compact.set_revision(99);
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(cluster
                  .Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact, 0,
                                                InSession(session, 3))
                  .status.code(),
              Code::kOutOfRange);
  }
  api::CloseRequest close;
  close.set_session(session);
  ASSERT_TRUE(cluster.Call<api::CloseResponse>("/keel.api.Session/Close", close).status.ok());
  EXPECT_EQ(PutWithMetadata(&cluster, InSession(session, 4)).status,
            FailedPrecondition("etcdserver: session not found"));
}

TEST(Sessions, RefusesInvalidSessionMetadata) {
  ApiCluster cluster;
  for (const char* sequence : {"", "0", "-1", "x", "1x", "99999999999999999999"}) {
    net::Metadata metadata;
    metadata.Add({"keel-session", "5"});
    metadata.Add({"keel-sequence", sequence});
    metadata.Add({"keel-nonce", "7"});
    EXPECT_EQ(PutWithMetadata(&cluster, metadata).status,
              server_api::StatusOf(ApiError::kBadSession))
        << sequence;
  }
  net::Metadata alone;
  alone.Add({"keel-sequence", "1"});
  EXPECT_EQ(PutWithMetadata(&cluster, alone).status.code(), Code::kInvalidArgument);
  alone.Add({"keel-session", "5"});
  EXPECT_EQ(PutWithMetadata(&cluster, alone).status.code(), Code::kInvalidArgument) << "no nonce";
}

TEST(Services, AllServicesAreRegistered) {
  ApiCluster cluster;
  const std::vector<std::string> services = cluster.server(0).methods().Services();
  for (const char* name :
       {"etcdserverpb.KV", "etcdserverpb.Watch", "etcdserverpb.Lease", "etcdserverpb.Cluster",
        "etcdserverpb.Maintenance", "v3lockpb.Lock", "v3electionpb.Election", "keel.api.Session",
        "grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection"}) {
    EXPECT_NE(std::find(services.begin(), services.end(), name), services.end()) << name;
  }
}

auto CheckHealth(ApiCluster* cluster, size_t at = 0) {
  return cluster
      ->Call<grpc::health::v1::HealthCheckResponse>("/grpc.health.v1.Health/Check",
                                                    grpc::health::v1::HealthCheckRequest(), at)
      .response.status();
}

TEST(Services, HealthFollowsTheReadinessWithoutDelay) {
  ApiCluster cluster;
  cluster.server(0).SetReady(false);
  EXPECT_EQ(CheckHealth(&cluster), grpc::health::v1::HealthCheckResponse::NOT_SERVING);
  cluster.server(0).SetReady(true);
  EXPECT_EQ(CheckHealth(&cluster), grpc::health::v1::HealthCheckResponse::SERVING);
}

TEST(Services, StopEndsStreamsAndReportsNotServing) {
  ApiCluster cluster;
  EXPECT_EQ(CheckHealth(&cluster), grpc::health::v1::HealthCheckResponse::SERVING);
  Stream before(&cluster, "/etcdserverpb.Watch/Watch");
  cluster.RunFor(1'000);
  cluster.server(0).services().Stop();
  EXPECT_EQ(CheckHealth(&cluster), grpc::health::v1::HealthCheckResponse::NOT_SERVING);
  const Status stopped = Unavailable("etcdserver: server stopped");
  Stream after(&cluster, "/etcdserverpb.Watch/Watch");
  for (Stream* stream : {&before, &after}) {
    ASSERT_TRUE(stream->WaitDone());
    EXPECT_EQ(stream->log().status, stopped);
  }
  // Clients that have not noticed the shutdown yet are served until the connection closes.
  EXPECT_TRUE(PutWithMetadata(&cluster, {}).status.ok());
}

// Sends a get every 50 µs for 20 ms, and a put with every tenth.
TEST(Services, GetsThatShareAReadSeeAllWritesThatWereAcknowledgedBefore) {
  ApiCluster cluster;
  net::LocalChannel* const channel = &cluster.server(0).channel();
  pb::PutRequest put;
  put.set_key("k");
  pb::RangeRequest get;
  get.set_key("k");
  int64_t acknowledged = 0;
  size_t answered = 0;
  constexpr size_t kGets = 400;
  for (size_t i = 0; i < kGets; ++i) {
    if (i % 10 == 0) {
      net::CallUnary(channel, {.path = "/etcdserverpb.KV/Put"}, net::SerializeMessage(put),
                     [&](const net::UnaryResult& result) { acknowledged += result.status.ok(); });
    }
    net::CallUnary(channel, {.path = "/etcdserverpb.KV/Range"}, net::SerializeMessage(get),
                   [&, puts_before = acknowledged](const net::UnaryResult& result) {
                     pb::RangeResponse reply;
                     EXPECT_TRUE(reply.ParseFromString(result.response));
                     EXPECT_GT(reply.header().revision(), puts_before) << result.status;
                     ++answered;
                   });
    cluster.RunFor(50);
  }
  EXPECT_TRUE(cluster.RunUntil([&] { return answered == kGets && acknowledged == 40; }));
}

TEST(Services, AnInvalidMessageFailsWithInternal) {
  ApiCluster cluster;
  EXPECT_EQ(cluster.CallBytes("/etcdserverpb.KV/Put", Payload::Of("\xff\xff"), 0, {}).status.code(),
            Code::kInternal);
}

TEST(Services, ALateReplyIsIgnoredAfterTheServicesAreDestroyed) {
  ApiCluster cluster;
  Stream watch(&cluster, "/etcdserverpb.Watch/Watch");
  pb::PutRequest put;
  put.set_key("k");
  for (int i = 0; i < 10; ++i) {
    net::CallUnary(&cluster.server(0).channel(), {.path = "/etcdserverpb.KV/Put"},
                   net::SerializeMessage(put), [](const net::UnaryResult&) {});
  }
  for (int i = 0; i < 20; ++i) cluster.world().RunOne();
  cluster.Kill(0);
  cluster.RunFor(1'000'000);
}

}  // namespace
}  // namespace keel::api_test
