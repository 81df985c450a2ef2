// Tests of the limits for frames that cost the server work without transferring data.
#include <gtest/gtest.h>

#include "net/http2/http2_session.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/http2/http2_server.h"

namespace keel::net {
namespace {

using frames::kNowUs;
using frames::kOk;

// Returns the reason in the GOAWAY that the session has sent, or an empty string.
std::string GoAwayReason(frames::Server* server) {
  const std::vector<frames::Frame> sent = frames::Of(server->Frames(), frames::kGoAway);
  if (sent.empty()) return "";
  EXPECT_EQ(sent[0].payload.substr(4, 4), frames::BigEndian32(11)) << "ENHANCE_YOUR_CALM";
  EXPECT_TRUE(server->session.WantsClose());
  return sent[0].payload.substr(8);
}

TEST(Http2Flood, StreamsThatAreResetAtOnceCloseTheConnection) {
  frames::Server server({.streams_max = 100, .resets = {.burst = 100, .per_second = 10}});
  server.SendPreface();
  uint32_t stream = 1;
  const auto reset_once = [&](uint64_t now_us) {
    server.session.Receive(
        frames::Headers(stream, frames::GrpcRequest("/a.B/C")) + frames::RstStream(stream, 8),
        now_us);
    stream += 2;
  };
  for (int i = 0; i < 100; ++i) reset_once(kNowUs);
  EXPECT_EQ(GoAwayReason(&server), "");
  // At the steady rate, a client may reset streams for ever.
  for (int i = 1; i <= 50; ++i) reset_once(kNowUs + i * 100'000);
  EXPECT_EQ(GoAwayReason(&server), "");
  reset_once(kNowUs + 50 * 100'000);
  EXPECT_EQ(GoAwayReason(&server), "too_many_resets");
  EXPECT_EQ(server.session.streams(), 0u);
}

TEST(Http2Flood, ResetsAfterAResponseOrAfterALongWaitAreNoFlood) {
  frames::Server server({.streams_max = 10, .resets = {.burst = 10, .per_second = 1}});
  server.SendPreface();
  uint64_t now_us = kNowUs;
  for (uint32_t stream = 1; stream < 400; stream += 2) {
    server.session.Receive(frames::Headers(stream, frames::GrpcRequest("/a.B/C")), now_us);
    if (stream % 8 < 4) {
      server.session.Respond(StreamId(stream), frames::kOk, false);
      ASSERT_EQ(server.session.Send(StreamId(stream), {.body = Payload::Of("reply")}),
                WriteResult::kMore);
    } else {
      now_us += 20'000;
      server.session.OnTime(now_us);
      server.session.Respond(StreamId(stream), frames::kOk, false);
    }
    // Every other reset crosses the end of its stream.
    if (stream % 4 == 1) server.session.End(StreamId(stream), {});
    ASSERT_EQ(GoAwayReason(&server), "") << stream;
    server.session.Receive(frames::RstStream(stream, 8), now_us);
  }
}

TEST(Http2Flood, CancellingAllOpenStreamsIsNoFlood) {
  frames::Server server;
  server.SendPreface();
  const uint32_t streams = Http2Options().streams_max;
  std::string opened;
  std::string given_up;
  for (uint32_t i = 0; i < streams; ++i) {
    opened += frames::Headers(1 + 2 * i, frames::GrpcRequest("/a.B/C"));
    given_up += frames::RstStream(1 + 2 * i, 8);
  }
  server.session.Receive(opened, kNowUs);
  EXPECT_EQ(server.session.streams(), streams);
  server.session.Receive(given_up, kNowUs + 1'000'000);
  EXPECT_EQ(server.session.streams(), 0u);
  EXPECT_EQ(GoAwayReason(&server), "");
  EXPECT_FALSE(server.session.WantsClose());
}

TEST(Http2Flood, RequestsThatMakeTheServerResetCountToo) {
  frames::Server server({.resets = {.burst = 50, .per_second = 1}});
  server.SendPreface();
  std::string farewell;
  for (uint32_t stream = 1; stream < 300 && farewell.empty(); stream += 2) {
    // A request without a path is an error of its stream, not of the connection.
    server.session.Receive(frames::Headers(stream, {{":method", "POST"}, {":scheme", "http"}}),
                           kNowUs);
    farewell = GoAwayReason(&server);
  }
  EXPECT_EQ(farewell, "too_many_malformed");
}

TEST(Http2Flood, PingsEveryFiveSecondsAreAllowed) {
  frames::Server server;
  server.SendPreface();
  for (uint64_t i = 0; i < 100; ++i) {
    server.session.Receive(frames::Ping(), kNowUs + i * 5'000'000);
  }
  EXPECT_EQ(frames::Of(server.Frames(), frames::kPing).size(), 100u);
  EXPECT_FALSE(server.session.WantsClose());
}

TEST(Http2Flood, FrequentPingsCloseTheConnectionWithTooManyPings) {
  frames::Server server;
  server.SendPreface();
  for (uint64_t i = 0; i < 3; ++i) server.session.Receive(frames::Ping(), kNowUs + i);
  EXPECT_FALSE(server.session.WantsClose());
  server.session.Receive(frames::Ping(), kNowUs + 10);
  EXPECT_EQ(GoAwayReason(&server), "too_many_pings");
}

TEST(Http2Flood, PingsDuringCallsAreAllowed) {
  frames::Server server;
  server.SendPreface();
  for (uint32_t i = 0; i < 50; ++i) {
    server.session.Receive(frames::Ping() + frames::Unary(1 + 2 * i, "/a.B/C", "q"), kNowUs + i);
    server.session.Respond(StreamId(1 + 2 * i), kOk, true);
    ASSERT_EQ(GoAwayReason(&server), "");
  }
}

TEST(Http2Flood, FrequentSettingsCloseTheConnection) {
  frames::Server server({.settings_frames = {.burst = 10, .per_second = 1}});
  server.SendPreface();
  for (int i = 0; i < 9; ++i) {
    server.session.Receive(frames::Encode({.type = frames::kSettings}), kNowUs);
  }
  EXPECT_EQ(GoAwayReason(&server), "");
  server.session.Receive(frames::Encode({.type = frames::kSettings}), kNowUs);
  EXPECT_EQ(GoAwayReason(&server), "too_many_settings");
}

TEST(Http2Flood, FramesWithoutEffectCloseTheConnection) {
  constexpr uint8_t kPadded = 8;
  const std::string idle[] = {
      frames::Data(1, ""),
      frames::Data(1, std::string("\x05\0\0\0\0\0", 6), kPadded),
      frames::Encode({.type = frames::kPriority, .stream = 1, .payload = {0, 0, 0, 0, 1}}),
      frames::Encode({.type = frames::kPing, .flags = frames::kAck, .payload = "12345678"}),
      frames::Encode({.type = frames::kGoAway, .payload = std::string(8, '\0')}),
  };
  for (const std::string& frame : idle) {
    frames::Server server({.idle_frames = {.burst = 20, .per_second = 1}});
    server.SendPreface();
    server.session.Receive(frames::Headers(1, frames::GrpcRequest("/a.B/C")), kNowUs);
    for (int i = 0; i < 20; ++i) server.session.Receive(frame, kNowUs);
    EXPECT_EQ(GoAwayReason(&server), "");
    server.session.Receive(frame, kNowUs);
    EXPECT_EQ(GoAwayReason(&server), "too_many_idle_frames");
  }
}

TEST(Http2Flood, WindowUpdatesAreLimitedByTheFramesSent) {
  // Window updates of the connection, of an open stream, and of a closed one.
  for (const uint32_t of_stream : {0, 1, 3}) {
    frames::Server server({.idle_frames = {.burst = 20, .per_second = 1}});
    server.SendPreface();
    server.session.Receive(frames::Headers(1, frames::GrpcRequest("/a.B/C")), kNowUs);
    server.session.Receive(
        frames::Headers(3, frames::GrpcRequest("/a.B/C")) + frames::RstStream(3, 8), kNowUs);
    server.session.Respond(StreamId(1), kOk, false);
    // A client that reads may open its windows in small steps.
    for (int i = 0; i < 200; ++i) {
      const Payload some = Payload::Of(std::string(10'000, 'x'));
      ASSERT_EQ(server.session.Send(StreamId(1), {.body = some}), WriteResult::kMore);
      ASSERT_EQ(frames::Of(server.Frames(), frames::kData).size(), 1u);
      for (const uint32_t stream : {0, 1}) {
        for (int step = 0; step < 5; ++step) {
          server.session.Receive(frames::WindowUpdate(stream, 2'000), kNowUs);
        }
      }
    }
    EXPECT_EQ(GoAwayReason(&server), "");
    for (int i = 0; i < 10'000 && !server.session.WantsClose(); ++i) {
      server.session.Receive(frames::WindowUpdate(of_stream, 1), kNowUs);
    }
    EXPECT_EQ(GoAwayReason(&server), "too_many_idle_frames");
  }
}

// Returns a field of 4,000 bytes that enters HPACK's table, so that one byte can repeat it (RFC
// 7541, 6.1).
std::string RememberedField(char value_byte) {
  std::string field = frames::Block({{"x-bomb", std::string(4000, value_byte)}});
  field[0] = 0x40;
  return field;
}
constexpr char kRepeatIt = static_cast<char>(0xbe);

TEST(Http2Flood, DroppedFieldsCountTowardsTheHeaderLimit) {
  // Fields with invalid values count towards the limit, and so do dropped fields.
  frames::Server server;
  server.SendPreface();
  const std::string block = frames::Block(frames::GrpcRequest("/a.B/C")) + RememberedField('\x01') +
                            std::string(10, kRepeatIt) + frames::Block({{"NO-NAME", "x"}});
  server.session.Receive(
      frames::Encode(
          {.type = frames::kHeaders, .flags = frames::kEndHeaders, .stream = 1, .payload = block}),
      kNowUs);
  EXPECT_EQ(server.events.lines, std::vector<std::string>{"1 too-large"});
}

TEST(Http2Flood, AShortBlockThatExpandsToManyFieldsClosesTheConnection) {
  frames::Server server;
  server.SendPreface();
  const std::string block = frames::Block(frames::GrpcRequest("/a.B/C")) + RememberedField('x') +
                            std::string(100, kRepeatIt);
  server.session.Receive(
      frames::Encode(
          {.type = frames::kHeaders, .flags = frames::kEndHeaders, .stream = 1, .payload = block}),
      kNowUs);
  EXPECT_EQ(GoAwayReason(&server), "request_too_large");
  EXPECT_TRUE(server.events.lines.empty());
}

TEST(Http2Flood, UnreadResponseHeadersAreBounded) {
  // A cancelled call leaves no stream behind, but the headers of its response stay in the queue.
  frames::Server server({.streams_max = 100, .resets = {.burst = 100, .per_second = 200}});
  server.SendPreface();
  uint32_t calls = 0;
  while (calls < 10'000 && !server.session.WantsClose()) {
    const uint32_t stream = 1 + 2 * calls++;
    const uint64_t now_us = kNowUs + calls * 5'000;
    server.session.Receive(frames::Headers(stream, frames::GrpcRequest("/a.B/C")), now_us);
    server.session.Respond(StreamId(stream), kOk, false);
    server.session.Receive(frames::RstStream(stream, 8), now_us);
  }
  EXPECT_LE(calls, 2'000u);
  EXPECT_EQ(server.session.failure_reason(), "frame_flood");
}

TEST(Http2Flood, EndlessContinuationsCloseTheConnection) {
  frames::Server server;
  server.SendPreface();
  server.session.Receive(frames::Encode({.type = frames::kHeaders, .stream = 1}), kNowUs);
  const std::string more =
      frames::Encode({.type = frames::kContinuation,
                      .stream = 1,
                      .payload = frames::Block({{"x-more", std::string(1000, 'x')}})});
  int taken = 0;
  while (taken < 100 && !server.session.WantsClose()) {
    server.session.Receive(more, kNowUs);
    (void)server.Frames();
    ++taken;
  }
  EXPECT_LE(taken, 10);
  EXPECT_EQ(server.session.failure_reason(), "request_too_large");
  EXPECT_TRUE(server.events.lines.empty());
}

TEST(Http2Flood, IgnoresInputAfterTheGoAway) {
  frames::Server server;
  server.SendPreface();
  std::string input;
  for (int i = 0; i < 10; ++i) input += frames::Ping();
  input += frames::Unary(1, "/a.B/C", "q");
  server.session.Receive(input, kNowUs);
  server.session.Receive(frames::Unary(3, "/a.B/C", "q"), kNowUs);
  EXPECT_EQ(GoAwayReason(&server), "too_many_pings");
  for (const std::string& line : server.events.lines) ADD_FAILURE() << line;
}

TEST(Http2Flood, UnreadPingRepliesAreBounded) {
  // The client pings slowly enough, but never reads the replies.
  frames::Server server;
  server.SendPreface();
  uint64_t now_us = kNowUs;
  int pings = 0;
  while (pings < 5000 && !server.session.WantsClose()) {
    now_us += 5'000'000;
    server.session.Receive(frames::Ping(), now_us);
    ++pings;
  }
  EXPECT_LE(pings, 2000);
  EXPECT_EQ(server.session.failure_reason(), "frame_flood");
}

}  // namespace
}  // namespace keel::net
