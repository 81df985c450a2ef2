// Tests TLS between members, and the change of a running cluster to TLS and back.
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/io/system_network.h"
#include "net/io/tcp.h"
#include "server/peer/peer_transport.h"
#include "tests/unit/net/polled_clock.h"
#include "tests/unit/net/tls/trust.h"

namespace keel::peers {
namespace {

using Tls = net::Address::Tls;

constexpr NodeId kFirst(1);
constexpr NodeId kSecond(2);
constexpr uint64_t kTlsWaitTimeoutUs = 10'000'000;

class Sink final : public node::TransportSink {
 public:
  void OnPeerMessage(NodeId, node::PeerMessage message) override {
    ++received;
    has_chunk |= std::holds_alternative<node::SnapshotChunk>(message);
  }
  void OnPeerLost(const Loss&) override { ++losses; }
  size_t received = 0;
  size_t losses = 0;
  bool has_chunk = false;
};

class PeerTlsTest : public testing::Test {
 protected:
  struct Member {
    std::unique_ptr<net::tls::ContextSource> contexts;
    std::unique_ptr<PeerTransport> transport;
    Sink sink;
    const net::ReservedPort reserved = net::ReservePort("127.0.0.1").value();
    uint64_t boot = 1;
  };

  static std::string NameOf(NodeId id) { return "member" + std::to_string(id.value()); }
  [[nodiscard]] std::string UrlOf(const Member& member) const {
    return scheme_ + "://127.0.0.1:" + std::to_string(member.reserved.port);
  }
  void Start(NodeId id, Tls tls, Index commit = Index(5)) {
    Member& member = members_[id];
    auto contexts =
        net::tls::ContextSource::Open({.certificate_file = trust_.Path(NameOf(id) + ".pem"),
                                       .key_file = trust_.Path(NameOf(id) + ".key"),
                                       .trusted_ca_file = trust_.Path("ca.pem"),
                                       .requires_certificate = true,
                                       .protocols = {"keel-peer"}},
                                      nullptr);
    ASSERT_TRUE(contexts.ok()) << contexts.status();
    member.transport.reset();
    member.contexts = *std::move(contexts);
    TransportOptions options;
    options.listen = {{.port = member.reserved.port, .tls = tls}};
    options.tls = {.accept = member.contexts.get(), .dial = member.contexts.get()};
    options.link.stable_us = 0;
    options.seed = id.value();
    options.peer_urls = {
        "https://127.0.0.1:1"};  // others use it only while they do not know the id
    auto started = PeerTransport::Start(
        options, {.executor = &executor_,
                  .clock = &clock_,
                  .network = net::SystemNetwork::Of(&executor_),
                  .describe_self =
                      [id](bool) {
                        return node::EncodeMemberDescription({.member = id, .name = NameOf(id)});
                      },
                  .commit = [commit] { return commit; },
                  .on_removed = [](const std::string&) {}});
    ASSERT_TRUE(started.ok()) << started.status();
    member.transport = *std::move(started);
  }
  void Join(NodeId id) {
    Member& member = members_[id];
    member.transport->Join({.member = id, .cluster_id = 7, .boot = raft::BootId(member.boot++)},
                           &member.sink);
    SetMembersOf(id);
  }
  void SetMembersOf(NodeId id) {
    std::vector<node::MemberInfo> infos;
    for (const auto& [other, member] : members_) {
      infos.push_back({.id = other, .peer_urls = {UrlOf(member)}});
    }
    members_[id].transport->SetMembers(
        std::make_shared<const node::Membership>(infos),
        std::make_shared<const raft::Config>(raft::Config::OfVoters({kFirst, kSecond})));
  }
  // Tells all members the new URLs.
  void ChangeUrls(const std::string& scheme) {
    scheme_ = scheme;
    for (const NodeId id : {kFirst, kSecond}) SetMembersOf(id);
  }
  void Issue(NodeId id, const std::vector<std::string>& hosts) {
    trust_.Save(NameOf(id), net::tls::MustIssue({.hosts = hosts}, &trust_.ca));
  }
  bool Until(const std::function<bool()>& done) {
    return clock_.RunUntil(&executor_, done, kTlsWaitTimeoutUs);
  }
  bool UntilOpen(bool has_tls) {
    return Until([&] {
      for (const auto& [id, member] : members_) {
        const std::vector<PeerCounts> counts = member.transport->counts();
        if (counts.empty() || !counts[0].is_open || counts[0].has_tls != has_tls) return false;
      }
      return true;
    });
  }

  net::PolledClock clock_;
  net::EventLoop executor_{&clock_};
  const net::tls::Trust trust_;
  std::string scheme_ = "https";
  std::map<NodeId, Member> members_;
};

TEST_F(PeerTlsTest, MembersReachEachOther) {
  for (const NodeId id : {kFirst, kSecond}) Issue(id, {"127.0.0.1"});
  for (const NodeId id : {kFirst, kSecond}) ASSERT_NO_FATAL_FAILURE(Start(id, Tls::kOn));
  for (const NodeId id : {kFirst, kSecond}) Join(id);
  ASSERT_TRUE(UntilOpen(/*has_tls=*/true));
  executor_.Post([&] {
    members_[kFirst].transport->Send(
        kSecond, node::Traffic::kUrgent,
        node::CoreMessage{
            {.from = kFirst, .to = kSecond, .term = Term(1), .body = raft::HeartbeatRequest{}}});
  });
  EXPECT_TRUE(Until([&] { return members_[kSecond].sink.received == 1; }));
}

TEST_F(PeerTlsTest, AMemberWithTheCertificateOfAnotherHostIsRefused) {
  Issue(kFirst, {"127.0.0.1"});
  Issue(kSecond, {"10.0.0.1"});
  for (const NodeId id : {kFirst, kSecond}) ASSERT_NO_FATAL_FAILURE(Start(id, Tls::kOn));
  for (const NodeId id : {kFirst, kSecond}) Join(id);
  // The first member refuses both links of the second one.
  ASSERT_TRUE(Until([&] { return members_[kFirst].transport->refused_count() >= 2; }));
  EXPECT_FALSE(members_[kFirst].transport->counts()[0].is_open);
}

TEST_F(PeerTlsTest, APeerThatIsNoMemberMayLeadButMayAskForNothing) {
  constexpr NodeId kNewcomer(3);
  for (const NodeId id : {kFirst, kNewcomer}) Issue(id, {"127.0.0.1"});
  ASSERT_NO_FATAL_FAILURE(Start(kFirst, Tls::kOn));
  Join(kFirst);
  ASSERT_NO_FATAL_FAILURE(Start(kNewcomer, Tls::kOn, /*commit=*/Index(99)));
  Join(kNewcomer);
  executor_.Post([&] {
    PeerTransport& stranger = *members_[kNewcomer].transport;
    stranger.Send(kFirst, node::Traffic::kBulk, node::Forward{});
    stranger.Send(kFirst, node::Traffic::kBulk, node::MemberChangeRequest{});
    stranger.Send(kFirst, node::Traffic::kBulk, node::ValueRequest{});
    stranger.Send(kFirst, node::Traffic::kBulk, node::SnapshotChunk{.transfer = 1});
  });
  ASSERT_TRUE(Until([&] { return members_[kFirst].sink.has_chunk; }));
  EXPECT_EQ(members_[kFirst].sink.received, 1u);
}

TEST_F(PeerTlsTest, ACertificateWithoutHostsGetsNoDescription) {
  Issue(kFirst, {"127.0.0.1"});
  Issue(kSecond, {});
  for (const NodeId id : {kFirst, kSecond}) ASSERT_NO_FATAL_FAILURE(Start(id, Tls::kOn));
  std::optional<bool> is_described;
  executor_.Post([&] {
    members_[kSecond].transport->Probe(
        {.peer_urls = {UrlOf(members_[kFirst])}},
        [&](const Result<node::MemberDescription>& answer) { is_described = answer.ok(); });
  });
  ASSERT_TRUE(Until([&] { return is_described.has_value(); }));
  EXPECT_FALSE(*is_described);
  EXPECT_GE(members_[kFirst].transport->refused_count(), 1u);
}

TEST_F(PeerTlsTest, NoMessageIsLostWhenThePeerUrlsChange) {
  for (const NodeId id : {kFirst, kSecond}) Issue(id, {"127.0.0.1"});
  scheme_ = "http";
  for (const NodeId id : {kFirst, kSecond}) ASSERT_NO_FATAL_FAILURE(Start(id, Tls::kOptional));
  for (const NodeId id : {kFirst, kSecond}) Join(id);
  ASSERT_TRUE(UntilOpen(/*has_tls=*/false));
  const auto send = [&](size_t count) {
    for (size_t i = 0; i < count; ++i) {
      members_[kFirst].transport->Send(
          kSecond, node::Traffic::kBulk,
          node::SnapshotChunk{
              .transfer = 1, .number = i, .bytes = Payload::Of(std::string(50'000, 'x'))});
    }
  };
  executor_.Post([&] {
    send(100);
    ChangeUrls("https");
    send(100);
  });
  ASSERT_TRUE(UntilOpen(/*has_tls=*/true));
  EXPECT_TRUE(Until([&] { return members_[kSecond].sink.received == 200; }));
  EXPECT_EQ(members_[kFirst].sink.losses, 0u);
}

TEST_F(PeerTlsTest, ARunningClusterChangesToTlsAndBack) {
  for (const NodeId id : {kFirst, kSecond}) Issue(id, {"127.0.0.1"});
  scheme_ = "http";
  for (const NodeId id : {kFirst, kSecond}) ASSERT_NO_FATAL_FAILURE(Start(id, Tls::kOff));
  for (const NodeId id : {kFirst, kSecond}) Join(id);
  ASSERT_TRUE(UntilOpen(/*has_tls=*/false));
  const auto restart_all = [&](Tls tls, bool has_tls) {
    for (const NodeId id : {kFirst, kSecond}) {
      Start(id, tls);
      Join(id);
      ASSERT_TRUE(UntilOpen(has_tls));
    }
  };
  restart_all(Tls::kOptional, /*has_tls=*/false);
  ChangeUrls("https");
  ASSERT_TRUE(UntilOpen(/*has_tls=*/true)) << "open connections are replaced";
  restart_all(Tls::kOn, /*has_tls=*/true);
  restart_all(Tls::kOptional, /*has_tls=*/true);
  ChangeUrls("http");
  ASSERT_TRUE(UntilOpen(/*has_tls=*/false));
  restart_all(Tls::kOff, /*has_tls=*/false);
}

}  // namespace
}  // namespace keel::peers
