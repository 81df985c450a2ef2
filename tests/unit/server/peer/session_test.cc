#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "server/peer/accept_session.h"
#include "server/peer/dial_session.h"

namespace keel::peers {
namespace {

constexpr NodeId kDialer(11);
constexpr NodeId kHost(22);

std::string MessageFrame(std::string_view body) {
  std::string frame;
  AppendWireFrame(FrameKind::kMessage, body, &frame);
  return frame;
}

WireFrame QueuedFrame(const std::string& body) {
  return MakeWireFrame(FrameKind::kMessage, {Payload::Of(body)});
}

// A dialing session and an accepting one, with a connection that the test controls.
struct Pair final : net::SessionHost {
  void WantsFlush() override {}

  void Make() {
    accept = std::make_unique<AcceptSession>(
        options,
        AcceptSession::Environment{
            .host = this,
            .check_hello = [this](const Hello&) { return verdict; },
            .on_message =
                [this](NodeId from, const Payload& body) {
                  EXPECT_EQ(from, kDialer);
                  messages.emplace_back(body.view());
                  return body.view() != "nonsense";
                },
            .describe_self = [this] { return description; },
            .on_protocol_error = [this](const Status& what) { offence = what; }},
        now_us);
    dial = std::make_unique<DialSession>(
        options, Hello{.cluster_id = 5, .from = kDialer, .to = kHost},
        DialSession::Environment{
            .host = this,
            .queue = &queue,
            .on_accepted = [this] { ++welcomes; },
            .on_refused = [this](const HelloReply& hello_reply) { refusal = hello_reply; },
            .on_pong =
                [this](uint64_t took_us) {
                  ++pongs;
                  round_trip_us = took_us;
                }},
        now_us);
  }
  // Transfers the output of both sessions, `piece` bytes at a time.
  void Move(size_t piece = SIZE_MAX) {
    for (bool moved = true; moved;) {
      moved = MoveOne(dial.get(), &to_accept, accept.get(), piece) ||
              MoveOne(accept.get(), &to_dial, dial.get(), piece);
    }
  }
  bool MoveOne(net::Session* from, net::OutputQueue* wire, net::Session* to, size_t piece) const {
    from->Produce(wire);
    if (wire->empty()) return false;
    std::vector<std::string_view> spans;
    wire->Gather(1, &spans);
    const std::string bytes(spans[0].substr(0, piece));
    wire->Consume(bytes.size());
    to->Receive(bytes, now_us);
    return true;
  }
  void Pass(uint64_t us) {
    now_us += us;
    if (dial->NextWakeUs() <= now_us) dial->OnTime(now_us);
    if (accept->NextWakeUs() <= now_us) accept->OnTime(now_us);
  }

  SessionOptions options;
  uint64_t now_us = 1'000'000;
  HelloReply verdict;
  std::string description;
  LinkQueue queue{size_t{1} << 20};
  std::unique_ptr<DialSession> dial;
  std::unique_ptr<AcceptSession> accept;
  net::OutputQueue to_accept;
  net::OutputQueue to_dial;
  std::vector<std::string> messages;
  int welcomes = 0;
  int pongs = 0;
  uint64_t round_trip_us = 0;
  HelloReply refusal;
  Status offence;
};

TEST(PeerSession, DeliversMessagesInOrderForEveryPieceSize) {
  for (const size_t piece : {size_t{1}, size_t{3}, size_t{1000}}) {
    Pair pair;
    pair.Make();
    std::vector<std::string> want;
    for (int i = 0; i < 50; ++i) {
      want.push_back("message " + std::to_string(i) + std::string(i * 20, '.'));
      EXPECT_TRUE(pair.queue.Push(QueuedFrame(want.back())));
    }
    pair.Move(piece);
    EXPECT_EQ(pair.messages, want);
    EXPECT_EQ(pair.welcomes, 1);
  }
}

TEST(PeerSession, SendsNothingBeforeItIsAccepted) {
  Pair pair;
  pair.Make();
  EXPECT_TRUE(pair.queue.Push(QueuedFrame("early")));
  net::OutputQueue out;
  pair.dial->Produce(&out);
  EXPECT_FALSE(pair.queue.empty());
  EXPECT_FALSE(pair.dial->is_accepted());
}

TEST(PeerSession, TellsARefusedMemberTheReasonAndReadsNothingFromIt) {
  Pair pair;
  pair.verdict = {.refusal = Refusal::kCluster, .reason = "this is another cluster"};
  pair.Make();
  EXPECT_TRUE(pair.queue.Push(QueuedFrame("secret")));
  pair.Move();
  EXPECT_EQ(pair.refusal, pair.verdict);
  EXPECT_TRUE(pair.messages.empty());
  EXPECT_TRUE(pair.dial->WantsClose());
  EXPECT_TRUE(pair.accept->WantsClose());
}

TEST(PeerSession, RefusesAMessageBeforeTheHello) {
  Pair pair;
  pair.Make();
  pair.accept->Receive(MessageFrame("hello?"), pair.now_us);
  EXPECT_TRUE(pair.messages.empty());
  EXPECT_TRUE(pair.accept->WantsClose());
  EXPECT_FALSE(pair.offence.ok());
}

TEST(PeerSession, BuffersNoMoreThanAHelloFromAnUnknownPeer) {
  Pair pair;
  pair.Make();
  std::string frame = MessageFrame(std::string(size_t{1} << 20, 'x'));
  for (size_t at = 0; at + 1 < frame.size() && !pair.accept->WantsClose(); at += 64 << 10) {
    pair.accept->Receive(std::string_view(frame).substr(at, 64 << 10), pair.now_us);
    EXPECT_LE(at, kSmallBodyBytesMax + (64 << 10));
  }
  EXPECT_TRUE(pair.accept->WantsClose());
}

TEST(PeerSession, ClosesAfterAnUnreadableMessage) {
  Pair pair;
  pair.Make();
  EXPECT_TRUE(pair.queue.Push(QueuedFrame("nonsense")));
  EXPECT_TRUE(pair.queue.Push(QueuedFrame("after")));
  pair.Move();
  EXPECT_EQ(pair.messages, std::vector<std::string>{"nonsense"});
  EXPECT_TRUE(pair.accept->WantsClose());
}

TEST(PeerSession, AQuietPeerThatAnswersPingsIsKept) {
  Pair pair;
  pair.Make();
  pair.Move();
  for (int second = 0; second < 60; ++second) {
    pair.Pass(1'000'000);
    pair.Move();
  }
  EXPECT_FALSE(pair.dial->WantsClose());
  EXPECT_FALSE(pair.accept->WantsClose());
  EXPECT_GE(pair.pongs, 20);
}

// A round trip that was measured while the peer was frozen must not remain the last one.
TEST(PeerSession, RoundTripsAreMeasuredOnABusyConnectionToo) {
  Pair pair;
  pair.options.ping_timeout_us = 4'000'000;
  pair.options.idle_timeout_us = 10'000'000;
  pair.Make();
  pair.Move();
  pair.Pass(1'000'000);
  pair.dial->Produce(&pair.to_accept);
  pair.Pass(3'000'000);
  pair.Move();
  EXPECT_EQ(pair.round_trip_us, 3'000'000u);
  for (int step = 0; step < 20; ++step) {
    EXPECT_TRUE(pair.queue.Push(QueuedFrame("heartbeat")));
    pair.Pass(100'000);
    pair.Move();
  }
  EXPECT_EQ(pair.round_trip_us, 0u);
}

TEST(PeerSession, AHalfOpenConnectionClosesOnBothSides) {
  Pair pair;
  pair.Make();
  pair.Move();
  // From now on nothing arrives in either direction.
  net::OutputQueue nowhere;
  for (int step = 0; step < 150; ++step) {
    pair.Pass(100'000);
    pair.dial->Produce(&nowhere);
  }
  EXPECT_TRUE(pair.dial->WantsClose());
  EXPECT_EQ(pair.dial->reason().code(), Code::kDeadlineExceeded);
  EXPECT_TRUE(pair.accept->WantsClose());
}

// A socket takes bytes although the path is dead.
TEST(PeerSession, SendingMessagesDoesNotKeepASilentConnection) {
  Pair pair;
  pair.Make();
  pair.Move();
  const uint64_t limit_us = pair.now_us + pair.options.ping_every_us + pair.options.ping_timeout_us;
  while (pair.now_us < limit_us) {
    EXPECT_TRUE(pair.queue.Push(QueuedFrame("heartbeat")));
    pair.dial->Produce(&pair.to_accept);
    pair.to_accept.Clear();
    pair.dial->Produce(&pair.to_accept);
    pair.Pass(100'000);
  }
  EXPECT_EQ(pair.dial->reason().code(), Code::kDeadlineExceeded);
  EXPECT_FALSE(pair.dial->close_reason().word.empty())
      << "the connection must not wait for its output";
}

// The ping waits behind the message for much longer than its timeout.
TEST(PeerSession, ASlowConnectionThatStillTransfersBytesIsKept) {
  Pair pair;
  pair.Make();
  pair.Move();
  EXPECT_TRUE(pair.queue.Push(QueuedFrame(std::string(500'000, 'x'))));
  pair.dial->Produce(&pair.to_accept);
  const int pongs = pair.pongs;
  for (int step = 0; step < 60; ++step) {
    pair.Pass(500'000);
    EXPECT_TRUE(pair.MoveOne(pair.dial.get(), &pair.to_accept, pair.accept.get(), 1'000));
    (void)pair.MoveOne(pair.accept.get(), &pair.to_dial, pair.dial.get(), SIZE_MAX);
    ASSERT_FALSE(pair.dial->WantsClose()) << step;
    ASSERT_FALSE(pair.accept->WantsClose()) << step;
  }
  EXPECT_EQ(pair.pongs, pongs);
}

TEST(PeerSession, TheDialerGivesUpIfItIsNotAccepted) {
  Pair pair;
  pair.Make();
  pair.Pass(pair.options.handshake_timeout_us);
  EXPECT_TRUE(pair.dial->WantsClose());
  EXPECT_TRUE(pair.accept->WantsClose());
}

TEST(PeerSession, RepliesToAnIdentityRequestAndCloses) {
  Pair pair;
  pair.description = "it is me";
  pair.Make();
  std::string question;
  AppendWireFrame(FrameKind::kIdentityRequest, {}, &question);
  pair.accept->Receive(question, pair.now_us);
  net::OutputQueue out;
  pair.accept->Produce(&out);
  std::vector<std::string_view> spans;
  out.Gather(1, &spans);
  std::string want;
  AppendWireFrame(FrameKind::kAnswer, "it is me", &want);
  EXPECT_EQ(spans.at(0), want);
  EXPECT_TRUE(pair.accept->WantsClose());
}

WireFrame FrameOfSize(size_t size_bytes) {
  return QueuedFrame(std::string(size_bytes - kFrameHeaderBytes, 'x'));
}

TEST(LinkQueue, RefusesNewMessagesAtItsLimit) {
  LinkQueue queue(100);
  EXPECT_TRUE(queue.Push(FrameOfSize(200)));
  EXPECT_FALSE(queue.Push(FrameOfSize(10)));
  EXPECT_EQ(queue.Pop().size_bytes(), 200u);
  EXPECT_TRUE(queue.Push(FrameOfSize(60)));
  EXPECT_FALSE(queue.Push(FrameOfSize(60)));
  EXPECT_EQ(queue.size_bytes(), 60u);
}

}  // namespace
}  // namespace keel::peers
