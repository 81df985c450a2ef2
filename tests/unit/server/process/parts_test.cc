#include <gtest/gtest.h>

#include "api/etcdserverpb/maintenance.pb.h"
#include "server/metrics/call_metrics.h"
#include "server/metrics/health.h"
#include "server/metrics/metrics.h"
#include "server/process/start/join.h"

namespace keel::server {
namespace {

node::MemberDescription Running(std::vector<node::MemberInfo> members) {
  std::vector<NodeId> ids;
  for (const node::MemberInfo& member : members) ids.push_back(member.id);
  return {
      .cluster_token = "t",
      .cluster_id = 7,
      .member = NodeId(1),
      .name = "one",
      .phase = node::MemberPhase::kMember,
      .config = raft::Config::OfVoters(ids).Encode(node::Membership(std::move(members)).Encode())};
}

const node::MemberInfo kOne{.id = NodeId(1), .name = "one", .peer_urls = {"http://h:1"}};
const JoiningMember kTwo{.name = "two", .peer_urls = {"http://h:2"}, .token = "t"};

TEST(Join, FindsTheAddedMemberByItsAddress) {
  const auto answer = Running({kOne, {.id = NodeId(2), .peer_urls = {"http://h:2"}}});
  const Result<Identity> found = FindSelf(answer, kTwo);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->member, NodeId(2));
  EXPECT_EQ(found->cluster_id, 7u);
}

TEST(Join, WaitsUntilItIsAdded) {
  EXPECT_EQ(FindSelf(Running({kOne}), kTwo).status().code(), Code::kUnavailable);
  node::MemberDescription early = Running({kOne});
  early.phase = node::MemberPhase::kNew;
  EXPECT_EQ(FindSelf(early, kTwo).status().code(), Code::kUnavailable);
}

TEST(Join, RejectsAKnownMemberWithAnEmptyDirectory) {
  const auto answer =
      Running({kOne, {.id = NodeId(2), .name = "two", .peer_urls = {"http://h:2"}}});
  const Result<Identity> found = FindSelf(answer, kTwo);
  EXPECT_EQ(found.status().code(), Code::kFailedPrecondition);
  EXPECT_NE(found.status().message().find("member replace"), std::string::npos);
}

// The peers may still list a removed member with the same address as the new one. The new member
// must take its own id.
TEST(Join, DoesNotTakeTheIdOfARemovedMember) {
  node::MemberDescription answer = Running({kOne, {.id = NodeId(9), .peer_urls = {"http://h:2"}}});
  const node::Membership with_removed(
      {kOne,
       {.id = NodeId(2), .name = "two", .peer_urls = {"http://h:2"}},
       {.id = NodeId(9), .peer_urls = {"http://h:2"}}});
  answer.config =
      raft::Config::OfVoters(std::vector{NodeId(1), NodeId(9)}).Encode(with_removed.Encode());
  const Result<Identity> found = FindSelf(answer, kTwo);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->member, NodeId(9));
}

TEST(Join, RejectsAClusterWithAnotherToken) {
  JoiningMember stranger = kTwo;
  stranger.token = "other";
  EXPECT_EQ(FindSelf(Running({kOne}), stranger).status().code(), Code::kFailedPrecondition);
}

constexpr metrics::Finding kWell{.reads = true, .reads_locally = true, .has_leader = true};

TEST(Health, ReportsProblemsWithTheTextsOfEtcd) {
  EXPECT_EQ(metrics::HealthResponse(kWell, "").body, R"({"health":"true","reason":""})");
  metrics::Finding finding = kWell;
  finding.is_full = true;
  EXPECT_EQ(metrics::HealthResponse(finding, "").status, 503);
  EXPECT_EQ(metrics::HealthResponse(finding, "").body,
            R"({"health":"false","reason":"ALARM NOSPACE"})");
  EXPECT_EQ(metrics::HealthResponse(finding, "exclude=NOSPACE").status, 200);
  finding.has_leader = false;
  EXPECT_EQ(metrics::HealthResponse(finding, "").body,
            R"({"health":"false","reason":"RAFT NO LEADER"})");
}

TEST(Health, AMemberThatRefusesClientsUntilItVotesIsAliveButNotHealthy) {
  metrics::Finding finding = kWell;
  finding.is_unready = true;
  EXPECT_EQ(metrics::ReadyResponse(finding, "").status, 503);
  EXPECT_EQ(metrics::HealthResponse(finding, "").status, 503);
  EXPECT_EQ(metrics::HealthResponse(finding, "serializable=true").status, 200);
}

// kubeadm uses this as its liveness probe. Kubernetes must not restart a member only because it has
// no quorum.
TEST(Health, SerializableCheckNeedsOnlyThisMember) {
  const metrics::Finding alone{.reads_locally = true};
  EXPECT_EQ(metrics::HealthResponse(alone, "exclude=NOSPACE&serializable=true").status, 200);
  EXPECT_EQ(metrics::HealthResponse(alone, "serializable=false").status, 503);
  EXPECT_EQ(metrics::HealthResponse({.has_leader = true}, "serializable=true").status, 503);
  metrics::Finding corrupt = alone;
  corrupt.is_corrupt = true;
  EXPECT_EQ(metrics::HealthResponse(corrupt, "serializable=true").status, 503);
}

TEST(Health, ADamagedMemberIsAliveButNeitherHealthyNorReady) {
  metrics::Finding damaged = kWell;
  damaged.is_damaged = true;
  EXPECT_EQ(metrics::HealthResponse(damaged, "").status, 503);
  EXPECT_EQ(metrics::HealthResponse(damaged, "exclude=DAMAGED").status, 200);
  EXPECT_EQ(metrics::HealthResponse(damaged, "serializable=true").status, 200);
  EXPECT_EQ(metrics::ReadyResponse(damaged, "").status, 503);
  EXPECT_EQ(metrics::LiveResponse(damaged, "").status, 200);
}

TEST(Health, ReadinessNamesEachCheck) {
  EXPECT_EQ(metrics::ReadyResponse(kWell, "").body, "ok\n");
  EXPECT_EQ(metrics::ReadyResponse(kWell, "verbose").body,
            "[+]leader ok\n[+]linearizable_read ok\n[+]serializable_read ok\n"
            "[+]data_corruption ok\n[+]non_learner ok\n[+]not_fenced ok\n[+]not_damaged ok\n"
            "[+]serving ok\nok\n");
  const metrics::Finding no_quorum{.reads_locally = true, .has_leader = true};
  const net::HttpResponse bad = metrics::ReadyResponse(no_quorum, "");
  EXPECT_EQ(bad.status, 503);
  EXPECT_EQ(bad.body,
            "[+]leader ok\n[-]linearizable_read failed: no majority confirmed a read in time\n"
            "[+]serializable_read ok\n[+]data_corruption ok\n[+]non_learner ok\n[+]not_fenced "
            "ok\n[+]not_damaged ok\n[+]serving ok\n");
  EXPECT_EQ(metrics::ReadyResponse(no_quorum, "exclude=linearizable_read").status, 200);
  EXPECT_EQ(metrics::ReadyResponse(no_quorum, "exclude=linearizable_reads").status, 503);
  EXPECT_EQ(metrics::ReadyResponse(no_quorum, "", "serializable_read").status, 200);
  EXPECT_EQ(metrics::ReadyResponse(no_quorum, "", "linearizable_read").status, 503);
  metrics::Finding learner = kWell;
  learner.is_learner = true;
  EXPECT_EQ(metrics::ReadyResponse(learner, "", "non_learner").body,
            "[-]non_learner failed: this member is a learner\n");
}

TEST(Health, LivenessNeedsALocalRead) {
  EXPECT_EQ(metrics::LiveResponse({.reads_locally = true}, "").body, "ok\n");
  EXPECT_EQ(metrics::LiveResponse({.reads_locally = true}, "a=b&verbose").body,
            "[+]serializable_read ok\nok\n");
  EXPECT_EQ(metrics::LiveResponse(kWell, "").status, 200);
  EXPECT_EQ(metrics::LiveResponse({.reads = true, .has_leader = true}, "").status, 503);
}

TEST(Health, SplitsQueriesAtAmpersands) {
  const std::string query = "exclude=a&verbose&exclude=b";
  EXPECT_EQ(metrics::QueryValues(query, "exclude"), (std::vector<std::string>{"a", "b"}));
  EXPECT_EQ(metrics::QueryValues(query, "verbose"), std::vector<std::string>{""});
  EXPECT_TRUE(metrics::QueryValues(query, "verb").empty());
}

TEST(Metrics, PageHasThePrometheusFormat) {
  Histogram histogram;
  histogram.Add(100);
  histogram.Add(2'000);
  histogram.Add(uint64_t{100} << 30);
  metrics::Page page;
  page.Add({"keel_a", "An a."}, 1, {{"To", "x"}});
  page.Add({"keel_a", "An a."}, 2, {{"To", "y"}});
  page.Add({"keel_h_seconds", "An h."}, histogram);
  const std::string text = page.ToString();
  EXPECT_NE(text.find("# TYPE keel_a gauge\nkeel_a{To=\"x\"} 1\nkeel_a{To=\"y\"} 2\n"),
            std::string::npos)
      << text;
  EXPECT_NE(text.find("keel_h_seconds_bucket{le=\"0.002\"} 2\n"), std::string::npos) << text;
  EXPECT_NE(text.find("keel_h_seconds_bucket{le=\"+Inf\"} 3\n"), std::string::npos) << text;
  EXPECT_NE(text.find("keel_h_seconds_count 3\n"), std::string::npos) << text;
}

TEST(Metrics, CountsCallsByMethodAndCode) {
  // Protobuf registers the descriptors, which contain the method types, only when the program uses
  // one of them.
  ASSERT_NE(etcdserverpb::SnapshotRequest::descriptor(), nullptr);
  net::MethodTable methods;
  methods.AddUnary("/etcdserverpb.KV/Put", {});
  methods.AddStreaming("/etcdserverpb.Watch/Watch", {});
  methods.AddStreaming("/etcdserverpb.Maintenance/Snapshot", {});
  net::CallCounts calls("client-api-version");
  net::Metadata fields;
  fields.Add({"client-api-version", "3.5.9"});
  net::CallCounts::MethodCounts* const put =
      calls.Begin(methods.Find("/etcdserverpb.KV/Put"), fields);
  calls.Receive(put, 10);
  calls.Send(put, 20);
  calls.End(put, Code::kOk);
  calls.End(calls.Begin(methods.Find("/etcdserverpb.KV/Put"), {}), Code::kResourceExhausted);
  calls.End(calls.Begin(nullptr, {}), Code::kUnimplemented);
  (void)calls.Begin(methods.Find("/etcdserverpb.Watch/Watch"), fields);
  metrics::Page page;
  metrics::AddCalls(calls, methods, &page);
  const std::string text = page.ToString();
  const std::string of_put =
      R"(grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary")";
  const std::string of_watch =
      R"(grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream")";
  for (const std::string& line :
       {"grpc_server_started_total{" + of_put + "} 2\n",
        "grpc_server_handled_total{grpc_code=\"OK\"," + of_put + "} 1\n",
        "grpc_server_handled_total{grpc_code=\"ResourceExhausted\"," + of_put + "} 1\n",
        "grpc_server_msg_received_total{" + of_put + "} 1\n",
        "grpc_server_msg_sent_total{" + of_put + "} 1\n",
        "grpc_server_started_total{" + of_watch + "} 1\n",
        "grpc_server_handled_total{grpc_code=\"OK\"," + of_watch + "} 0\n",
        std::string(R"(,grpc_type="server_stream"} )"),
        std::string(R"({grpc_code="Unimplemented",grpc_method="unknown",)"
                    R"(grpc_service="unknown",grpc_type="unary"} 1)"),
        std::string(R"(_requests_total{type="unary",client_api_version="3.5.9"} 1)"),
        std::string(R"(_requests_total{type="unary",client_api_version="unknown"} 2)"),
        std::string(R"(_requests_total{type="stream",client_api_version="3.5.9"} 1)"),
        std::string("etcd_network_client_grpc_received_bytes_total 10\n"),
        std::string("etcd_network_client_grpc_sent_bytes_total 20\n")}) {
    EXPECT_NE(text.find(line), std::string::npos) << line << '\n' << text;
  }
  EXPECT_EQ(metrics::CodeLabel(Code::kCancelled), "Canceled");
}

class HandClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return now_us; }
  [[nodiscard]] uint64_t WallUs() const override { return now_us; }

  uint64_t now_us = 1'000'000;
};

TEST(Metrics, MeasuresCallsByMethodAndSuccess) {
  HandClock clock;
  net::MethodTable methods;
  methods.AddUnary("/etcdserverpb.KV/Compact", {});
  methods.AddUnary("/etcdserverpb.Maintenance/Status", {});
  net::CallCounts calls("client-api-version", &clock);
  const auto call = [&](const char* path, uint64_t took_us, Code code) {
    net::CallCounts::MethodCounts* const method = calls.Begin(methods.Find(path), {});
    const uint64_t began_us = calls.NowUs();
    clock.now_us += took_us;
    calls.End(method, code, began_us);
  };
  call("/etcdserverpb.KV/Compact", 1'500, Code::kOk);
  call("/etcdserverpb.KV/Compact", 300'000, Code::kOutOfRange);
  call("/etcdserverpb.Maintenance/Status", 10, Code::kOk);
  metrics::Page page;
  metrics::AddRequestTimes(calls, methods, &page);
  const std::string times = page.ToString();
  const std::string name = "etcd_server_request_duration_seconds";
  for (const std::string& line :
       {name + "_bucket{type=\"Compaction\",success=\"true\",le=\"0.001\"} 0\n",
        name + "_bucket{type=\"Compaction\",success=\"true\",le=\"0.002\"} 1\n",
        name + "_count{type=\"Compaction\",success=\"false\"} 1\n",
        name + "_sum{type=\"Compaction\",success=\"false\"} 0.3\n"}) {
    EXPECT_NE(times.find(line), std::string::npos) << line << '\n' << times;
  }
  EXPECT_EQ(times.find("Status"), std::string::npos)
      << "etcd measures only requests about keys and leases";
  metrics::Page every_method;
  metrics::AddHandlingTimes(calls, methods, &every_method);
  const std::string handling = every_method.ToString();
  for (const char* const line :
       {R"(grpc_method="Compact",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2)",
        R"(grpc_method="Status",grpc_service="etcdserverpb.Maintenance",grpc_type="unary"} 1)",
        R"(grpc_server_handling_seconds_bucket{grpc_method="Compact",)"}) {
    EXPECT_NE(handling.find(line), std::string::npos) << line << '\n' << handling;
  }
}

TEST(Metrics, LimitsTheSeriesForClientVersions) {
  net::CallCounts calls("client-api-version");
  const auto say = [&calls](const std::string& kind) {
    net::Metadata fields;
    fields.Add({"client-api-version", kind});
    (void)calls.Begin(nullptr, fields);
  };
  say("3.5\"\n");
  say(std::string(33, '3'));
  EXPECT_EQ(calls.kinds().size(), 1u);
  EXPECT_EQ(calls.kinds().at("unknown").unary, 2u);
  for (int i = 0; i < 100; ++i) say("3." + std::to_string(i));
  EXPECT_EQ(calls.kinds().size(), net::CallCounts::kKindsMax);
}

TEST(Metrics, CountsHeartbeatsAfterTwoIntervalsAsLate) {
  metrics::CoreCounts counts;
  for (const uint64_t at_ms : {1'000, 1'100, 1'300, 1'501, 1'601}) counts.OnHeartbeat(at_ms, 100);
  EXPECT_EQ(counts.late_heartbeats, 1u);
  // A member that does not lead sends no heartbeats, so the time between two leaderships does not
  // count as late.
  counts.OnNoHeartbeats();
  counts.OnHeartbeat(9'000, 100);
  EXPECT_EQ(counts.late_heartbeats, 1u);
}

TEST(Metrics, CountsEachNewLeader) {
  metrics::CoreCounts counts;
  // The first leader is only suspected at first.
  for (const uint64_t leader : {0, 1, 1, 0, 1, 0, 2}) counts.OnStep(NodeId(leader), Term(leader));
  counts.OnStep(NodeId(1), Term(3));
  EXPECT_EQ(counts.leader_changes, 3u);
}

}  // namespace
}  // namespace keel::server
