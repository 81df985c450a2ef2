// Tests of the transport over loopback sockets, with several members in one process and on one
// executor.
#include "server/peer/peer_transport.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/io/system_network.h"
#include "net/io/tcp.h"
#include "tests/unit/net/polled_clock.h"
#include "tests/unit/server/logged_events.h"

namespace keel::peers {
namespace {

constexpr uint64_t kWaitTimeoutUs = 10'000'000;

node::PeerMessage Heartbeat(NodeId from, NodeId to, uint64_t round) {
  return node::CoreMessage{
      {.from = from, .to = to, .term = Term(1), .body = raft::HeartbeatRequest{.round = round}}};
}
node::PeerMessage Chunk(uint64_t number, size_t bytes) {
  return node::SnapshotChunk{
      .transfer = 1, .number = number, .bytes = Payload::Of(std::string(bytes, 'x'))};
}

struct Member final : node::TransportSink {
  void OnPeerMessage(NodeId from, node::PeerMessage message) override {
    order.push_back(node::TrafficOf(message));
    received.emplace_back(from, std::move(message));
  }
  void OnPeerLost(const Loss& loss) override { losses.push_back(loss); }
  [[nodiscard]] size_t Refusals() const {
    return static_cast<size_t>(
        std::count_if(losses.begin(), losses.end(), [](const Loss& loss) { return loss.refused; }));
  }

  std::deque<std::pair<NodeId, node::PeerMessage>> received;
  std::vector<node::Traffic> order;
  std::vector<Loss> losses;
  std::string description;
  std::unique_ptr<PeerTransport> transport;
  uint16_t port = 0;
  uint64_t boot = 1;
};

class TransportTest : public testing::Test {
 protected:
  // Returns a port that no other program can take while its member is down.
  uint16_t NewPort() { return ports_.emplace_back(net::ReservePort("127.0.0.1").value()).port; }
  void Start(NodeId id, uint16_t port = 0) {
    Member& member = members_[id];
    TransportOptions options = options_;
    options.listen = {{.port = port == 0 ? NewPort() : port}};
    options.seed = id.value();
    auto started = PeerTransport::Start(
        options, {.executor = &executor_,
                  .clock = &clock_,
                  .network = net::SystemNetwork::Of(&executor_),
                  .describe_self = [&member](bool) { return member.description; },
                  .commit = [] { return Index(5); },
                  .on_removed = [this](const std::string& reason) { removed_ = reason; }});
    ASSERT_TRUE(started.ok()) << started.status();
    member.transport = std::move(*started);
    member.port = member.transport->addresses()[0].port;
  }
  void Join(NodeId id, uint64_t cluster_id = 7) {
    Member& member = members_[id];
    member.transport->Join(
        {.member = id, .cluster_id = cluster_id, .boot = raft::BootId(member.boot++)}, &member);
    SetMembersOf(id);
  }
  // Tells `id` that all started members form its cluster.
  void SetMembersOf(NodeId id) {
    std::vector<node::MemberInfo> infos;
    std::vector<NodeId> ids;
    for (const auto& [other, member] : members_) {
      infos.push_back(
          {.id = other, .peer_urls = {"http://127.0.0.1:" + std::to_string(member.port)}});
      ids.push_back(other);
    }
    members_[id].transport->SetMembers(
        std::make_shared<const node::Membership>(infos),
        std::make_shared<const raft::Config>(raft::Config::OfVoters(ids)));
  }
  void StartCluster(size_t size) {
    for (size_t i = 1; i <= size; ++i) ASSERT_NO_FATAL_FAILURE(Start(NodeId(i)));
    for (size_t i = 1; i <= size; ++i) Join(NodeId(i));
  }
  // Simulates the death of a member's process: its sockets close, and its port refuses connections.
  void Kill(NodeId id) {
    InTask([&] { members_[id].transport.reset(); });
  }
  void Send(NodeId from, NodeId to, node::PeerMessage message) {
    InTask([&] {
      const node::Traffic traffic = node::TrafficOf(message);
      members_[from].transport->Send(to, traffic, std::move(message));
    });
  }
  // Tells `at` that B was removed from the cluster.
  void RemoveBOn(NodeId at) {
    const raft::Config both = raft::Config::OfVoters({NodeId(1), NodeId(2)});
    const auto change = both.Apply({{.kind = raft::ConfigOpKind::kRemove, .id = NodeId(2)}},
                                   [](NodeId) { return true; });
    const auto config = change.config->IsJoint() ? change.config->LeaveJoint() : change.config;
    InTask([&] {
      members_[at].transport->SetMembers(std::make_shared<const node::Membership>(
                                             std::vector<node::MemberInfo>{{.id = NodeId(1)}}),
                                         config);
    });
  }
  template <class Work>
  void InTask(Work work) {
    bool done = false;
    executor_.Post([&] {
      work();
      done = true;
    });
    ASSERT_TRUE(Until([&] { return done; }));
  }
  bool Until(const std::function<bool()>& done, uint64_t timeout_us = kWaitTimeoutUs) {
    return clock_.RunUntil(&executor_, done, timeout_us);
  }
  void RunFor(uint64_t us) {
    EXPECT_FALSE(Until([] { return false; }, us));
  }
  bool IsOpen(NodeId from, NodeId to) {
    for (const PeerCounts& counts : members_[from].transport->counts()) {
      if (counts.peer == to) return counts.is_open;
    }
    return false;
  }
  bool UntilOpen(NodeId a, NodeId b) {
    return Until([&] { return IsOpen(a, b) && IsOpen(b, a); });
  }

  net::PolledClock clock_;
  net::EventLoop executor_{&clock_};
  TransportOptions options_;
  std::string removed_;
  std::vector<net::ReservedPort> ports_;
  std::map<NodeId, Member> members_;
};

constexpr NodeId kA(1);
constexpr NodeId kB(2);
constexpr NodeId kC(3);

TEST_F(TransportTest, DeliversMessagesInOrderOnEachLink) {
  StartCluster(2);
  for (uint64_t i = 0; i < 100; ++i) {
    Send(kA, kB, Heartbeat(kA, kB, i));
    Send(kA, kB, Chunk(i, 5'000));
    Send(kB, kA, Heartbeat(kB, kA, i));
  }
  ASSERT_TRUE(Until(
      [&] { return members_[kB].received.size() == 200 && members_[kA].received.size() == 100; }));
  uint64_t round = 0;
  uint64_t number = 0;
  for (const auto& [from, message] : members_[kB].received) {
    EXPECT_EQ(from, kA);
    if (const auto* chunk = std::get_if<node::SnapshotChunk>(&message)) {
      EXPECT_EQ(chunk->number, number++);
    } else {
      const auto& body = std::get<node::CoreMessage>(message).message.body;
      EXPECT_EQ(std::get<raft::HeartbeatRequest>(body).round, round++);
    }
  }
  EXPECT_TRUE(members_[kA].losses.empty());
  EXPECT_TRUE(members_[kB].losses.empty());
}

// A frozen process does the same: its system accepts bytes, but the process sends none.
TEST_F(TransportTest, APeerWithoutConnectionsToThisMemberIsNotOpen) {
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  ASSERT_NO_FATAL_FAILURE(Start(kB));
  Join(kA);
  const uint16_t port = std::exchange(members_[kA].port, uint16_t{1});
  Join(kB);
  Send(kA, kB, Heartbeat(kA, kB, 1));
  Send(kA, kB, Chunk(1, 100));
  ASSERT_TRUE(Until([&] { return members_[kB].received.size() == 2; }));
  EXPECT_FALSE(IsOpen(kA, kB));
  members_[kA].port = port;
  SetMembersOf(kB);
  EXPECT_TRUE(UntilOpen(kA, kB));
}

TEST_F(TransportTest, TheUrgentLinkOvertakesAFullBulkLink) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  InTask([&] {
    for (uint64_t i = 0; i < 60; ++i) {
      members_[kA].transport->Send(kB, node::Traffic::kBulk, Chunk(i, size_t{1} << 20));
    }
    members_[kA].transport->Send(kB, node::Traffic::kUrgent, Heartbeat(kA, kB, 1));
  });
  ASSERT_TRUE(Until([&] { return members_[kB].received.size() == 61; }));
  const auto& order = members_[kB].order;
  const auto urgent = std::find(order.begin(), order.end(), node::Traffic::kUrgent) - order.begin();
  EXPECT_LT(urgent, 20)
      << "the heartbeat arrived after too many of the megabytes that were sent before it";
}

TEST_F(TransportTest, ReportsMessagesThatAFullLinkDrops) {
  options_.link.bulk_queue_bytes_max = size_t{4} << 20;
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  InTask([&] {
    for (uint64_t i = 0; i < 50; ++i) {
      members_[kA].transport->Send(kB, node::Traffic::kBulk, Chunk(i, size_t{1} << 20));
    }
    EXPECT_LE(members_[kA].transport->counts()[0].queued_bytes, size_t{4} << 20);
  });
  ASSERT_TRUE(Until([&] { return !members_[kA].losses.empty(); }));
  RunFor(50'000);
  EXPECT_EQ(members_[kA].losses.size(), 1u) << "several losses at once are reported once";
  EXPECT_FALSE(members_[kA].losses[0].refused);
}

TEST_F(TransportTest, ADeadProcessIsReportedByTheRefusedConnection) {
  options_.link.stable_us = 0;
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  const uint64_t began_us = clock_.MonotonicUs();
  Kill(kB);
  ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == 1; }));
  EXPECT_LT(clock_.MonotonicUs() - began_us, 500'000u);
  // Further refused connections are not reported again.
  RunFor(400'000);
  EXPECT_EQ(members_[kA].Refusals(), 1u);
}

TEST_F(TransportTest, ReconnectsToARestartedPeerAndReportsItsNextDeath) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  for (size_t death = 1; death <= 3; ++death) {
    const uint16_t port = members_[kB].port;
    Kill(kB);
    ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == death; }));
    ASSERT_NO_FATAL_FAILURE(Start(kB, port));
    Join(kB);
    ASSERT_TRUE(UntilOpen(kA, kB));
    members_[kB].received.clear();
    Send(kA, kB, Heartbeat(kA, kB, death));
    ASSERT_TRUE(Until([&] { return members_[kB].received.size() == 1; }));
  }
}

// The peer was down for so long that the pauses between attempts had grown. It came back, and died
// before it counted as stable.
TEST_F(TransportTest, APeerThatDiesSoonAfterItsRestartIsReportedAtOnce) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  const uint16_t port = members_[kB].port;
  Kill(kB);
  RunFor(1'500'000);
  ASSERT_NO_FATAL_FAILURE(Start(kB, port));
  Join(kB);
  ASSERT_TRUE(UntilOpen(kA, kB));
  const size_t before = members_[kA].Refusals();
  const uint64_t began_us = clock_.MonotonicUs();
  Kill(kB);
  ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == before + 1; }));
  EXPECT_LT(clock_.MonotonicUs() - began_us, 150'000u);
}

// A knows B at a port that refuses connections, as that of a stopped proxy does.
TEST_F(TransportTest, APeerIsNotDeadUntilItsOwnConnectionsAreGone) {
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  ASSERT_NO_FATAL_FAILURE(Start(kB));
  members_[kB].port = 1;
  Join(kA);
  ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == 1; }));
  Join(kB);
  Send(kB, kA, Heartbeat(kB, kA, 1));
  ASSERT_TRUE(Until([&] { return members_[kA].received.size() == 1; }));
  RunFor(100'000);
  EXPECT_EQ(members_[kA].Refusals(), 1u);
  Kill(kB);
  EXPECT_TRUE(Until([&] { return members_[kA].Refusals() == 2; }));
}

TEST_F(TransportTest, MessagesToADeadPeerAreReportedAsLost) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  Kill(kB);
  ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == 1; }));
  const size_t reported = members_[kA].losses.size();
  RunFor(100'000);
  for (uint64_t i = 0; i < 5; ++i) {
    Send(kA, kB, Chunk(i, 100));
    RunFor(30'000);
  }
  EXPECT_GT(members_[kA].losses.size(), reported);
  EXPECT_EQ(members_[kA].Refusals(), 1u);
}

TEST_F(TransportTest, AMemberOfAnotherClusterIsRefused) {
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  ASSERT_NO_FATAL_FAILURE(Start(kB));
  Join(kA, 7);
  Join(kB, 8);
  Send(kA, kB, Heartbeat(kA, kB, 1));
  ASSERT_TRUE(Until([&] { return members_[kB].transport->refused_count() >= 2; }));
  RunFor(100'000);
  EXPECT_TRUE(members_[kB].received.empty());
  EXPECT_FALSE(IsOpen(kA, kB));
}

TEST_F(TransportTest, AMemberThatWasRemovedWhileItWasDownIsNotified) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  Kill(kB);
  RemoveBOn(kA);
  ASSERT_NO_FATAL_FAILURE(Start(kB, members_[kB].port));
  Join(kB);
  ASSERT_TRUE(Until([&] { return !removed_.empty(); }));
}

// The connections of B were accepted while it was a member.
TEST_F(TransportTest, ARemovedMemberIsNotifiedAtOnce) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  RemoveBOn(kA);
  ASSERT_TRUE(Until([&] { return !removed_.empty(); }));
}

// C has not applied the removal of B yet, and calls B's address.
TEST_F(TransportTest, CallsForAFormerMemberAreRefusedQuietly) {
  for (const NodeId successor : {kA, kC}) {
    const server::LoggedEvents events;
    for (const NodeId id : {kA, kC}) ASSERT_NO_FATAL_FAILURE(Start(id));
    members_[kB].port = members_[successor].port;
    members_[kA].transport->Join({.member = kA, .cluster_id = 7}, &members_[kA]);
    RemoveBOn(kA);
    Join(kC);
    const auto count_for_b = [&events](std::string_view name) {
      return std::ranges::count_if(events.Named(name), [](const std::string& line) {
        return line.find("refusal=other_member") != std::string::npos;
      });
    };
    ASSERT_TRUE(Until([&] { return count_for_b("peer_refused_connection") == 1; }));
    EXPECT_EQ(count_for_b("peer_refused"), 0);
    for (const NodeId id : {kA, kC}) Kill(id);
  }
}

TEST_F(TransportTest, ConnectsToNewMembersAndNewAddresses) {
  StartCluster(2);
  ASSERT_TRUE(UntilOpen(kA, kB));
  ASSERT_NO_FATAL_FAILURE(Start(kC));
  for (const NodeId id : {kA, kB}) SetMembersOf(id);
  Join(kC);
  ASSERT_TRUE(UntilOpen(kA, kC));
  ASSERT_TRUE(UntilOpen(kB, kC));
  // The member moves to another address.
  Kill(kC);
  ASSERT_TRUE(Until([&] { return members_[kA].Refusals() == 1; }));
  ASSERT_NO_FATAL_FAILURE(Start(kC));
  for (const NodeId id : {kA, kB}) SetMembersOf(id);
  Join(kC);
  ASSERT_TRUE(UntilOpen(kA, kC));
  ASSERT_TRUE(UntilOpen(kB, kC));
}

TEST_F(TransportTest, AListenerThatClosesConnectionsCausesFewAttempts) {
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  // This listener takes B's place: it accepts each connection and closes it at once.
  size_t accepted = 0;
  auto listener =
      net::TcpListener::Listen(&executor_, {.address = {.port = NewPort()}}, [&](auto stream) {
        ++accepted;
        stream->Close();
      });
  ASSERT_TRUE(listener.ok());
  members_[kB].port = (*listener)->address().port;
  Join(kA);
  RunFor(2'000'000);
  // B has two links. The pause between attempts doubles from 2 ms to one second, so each link
  // makes about a dozen attempts.
  EXPECT_GE(accepted, 8u);
  EXPECT_LE(accepted, 40u);
  EXPECT_EQ(members_[kA].Refusals(), 0u)
      << "a closed connection does not show that the process is dead";
  listener->reset();
  ASSERT_NO_FATAL_FAILURE(Start(kB, members_[kB].port));
  Join(kB);
  ASSERT_TRUE(UntilOpen(kA, kB));
}

TEST_F(TransportTest, DescribesItselfBeforeAndAfterItHasJoined) {
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  ASSERT_NO_FATAL_FAILURE(Start(kB));
  const node::MemberDescription want{
      .cluster_token = "token", .member = kB, .name = "b", .phase = node::MemberPhase::kNew};
  std::optional<Result<node::MemberDescription>> answer;
  const auto ask = [&] {
    answer.reset();
    members_[kA].transport->Probe(
        {.peer_urls = {"http://127.0.0.1:1",
                       "http://127.0.0.1:" + std::to_string(members_[kB].port)}},
        [&](Result<node::MemberDescription> got) { answer = std::move(got); });
    return Until([&] { return answer.has_value(); });
  };
  ASSERT_TRUE(ask());
  EXPECT_FALSE(answer->ok()) << "the member has no description yet";
  members_[kB].description = node::EncodeMemberDescription(want);
  ASSERT_TRUE(ask());
  ASSERT_TRUE(answer->ok()) << answer->status();
  EXPECT_EQ(**answer, want);
  Kill(kB);
  ASSERT_TRUE(ask());
  EXPECT_FALSE(answer->ok());
}

TEST_F(TransportTest, LimitsIncomingConnections) {
  options_.connections_max = 3;  // and one in the overflow area
  ASSERT_NO_FATAL_FAILURE(Start(kA));
  std::vector<std::unique_ptr<net::TcpConnector>> connectors;
  std::vector<std::unique_ptr<net::ByteStream>> streams;
  for (int i = 0; i < 10; ++i) {
    connectors.push_back(
        std::make_unique<net::TcpConnector>(&executor_, net::Address{.port = members_[kA].port},
                                            [&](Result<std::unique_ptr<net::ByteStream>> stream) {
                                              if (stream.ok())
                                                streams.push_back(std::move(*stream));
                                            }));
  }
  ASSERT_TRUE(Until([&] { return members_[kA].transport->refused_count() == 6; }));
}

}  // namespace
}  // namespace keel::peers
