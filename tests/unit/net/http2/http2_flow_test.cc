// Tests of flow control in both directions, with frames as bytes.
#include <gtest/gtest.h>

#include "net/http2/http2_session.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/http2/http2_server.h"

namespace keel::net {
namespace {

using frames::kNowUs;
using frames::kOk;
using frames::Produced;

size_t BytesOf(const std::vector<frames::Frame>& sent, uint32_t stream) {
  size_t bytes = 0;
  for (const frames::Frame& frame : frames::Of(sent, frames::kData)) {
    if (frame.stream == stream) bytes += frame.payload.size();
  }
  return bytes;
}

size_t WindowGiven(const std::vector<frames::Frame>& sent, uint32_t stream) {
  size_t bytes = 0;
  for (const frames::Frame& frame : frames::Of(sent, frames::kWindowUpdate)) {
    if (frame.stream != stream) continue;
    for (size_t i = 0, value = 0; i < 4; ++i) {
      value = value << 8 | static_cast<uint8_t>(frame.payload[i]);
      if (i == 3) bytes += value;
    }
  }
  return bytes;
}

void OpenStream(frames::Server* server, uint32_t stream) {
  server->session.Receive(frames::Headers(stream, frames::GrpcRequest("/a.B/C")), kNowUs);
  server->session.Respond(StreamId(stream), kOk, false);
}

TEST(Http2Flow, AWriterWaitsUntilTheReaderReads) {
  frames::Server server({.stream_queue_bytes_max = 100'000});
  server.SendPreface();
  OpenStream(&server, 1);
  const Payload message = Payload::Of(std::string(10'000, 'm'));
  int taken = 0;
  WriteResult result = WriteResult::kMore;
  while (result == WriteResult::kMore) {
    result = server.session.Send(StreamId(1), {.body = message});
    ++taken;
  }
  EXPECT_EQ(result, WriteResult::kFull);
  EXPECT_EQ(taken, 10);
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = message}), WriteResult::kRefused);
  EXPECT_EQ(server.session.queued_bytes(), 100'000u);
  // The peer's initial window lets 65,535 bytes leave, so the queue is less than half full.
  EXPECT_EQ(BytesOf(server.Frames(), 1), 65'535u);
  EXPECT_EQ(server.events.lines.back(), "1 writable");
  EXPECT_EQ(server.session.queued_bytes(), 34'465u);
  // The stream's window is not enough: the connection has one too.
  server.session.Receive(frames::WindowUpdate(1, 100'000), kNowUs);
  EXPECT_EQ(BytesOf(server.Frames(), 1), 0u);
  server.session.Receive(frames::WindowUpdate(0, 100'000), kNowUs);
  EXPECT_EQ(BytesOf(server.Frames(), 1), 34'465u);
  EXPECT_EQ(server.session.queued_bytes(), 0u);
}

TEST(Http2Flow, AnUnreadStreamDoesNotBlockAnother) {
  frames::Server server;
  server.SendPreface();
  OpenStream(&server, 1);
  OpenStream(&server, 3);
  server.session.Receive(frames::WindowUpdate(0, 1'000'000), kNowUs);
  const Payload large = Payload::Of(std::string(200'000, 'l'));
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = large}), WriteResult::kMore);
  EXPECT_EQ(BytesOf(server.Frames(), 1), 65'535u);
  EXPECT_EQ(server.session.Send(StreamId(3), {.body = Payload::Of("small")}), WriteResult::kMore);
  EXPECT_EQ(BytesOf(server.Frames(), 3), 5u);
}

TEST(Http2Flow, StreamsShareTheConnectionFairly) {
  frames::Server server({.stream_queue_bytes_max = 1'000'000});
  server.SendPreface();
  OpenStream(&server, 1);
  OpenStream(&server, 3);
  const Payload large = Payload::Of(std::string(200'000, 'l'));
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = large}), WriteResult::kMore);
  EXPECT_EQ(server.session.Send(StreamId(3), {.body = large}), WriteResult::kMore);
  // Both streams share a connection window of 65,535 bytes, which allows two frames each.
  const std::vector<frames::Frame> sent = server.Frames();
  EXPECT_GE(BytesOf(sent, 1), 30'000u);
  EXPECT_GE(BytesOf(sent, 3), 30'000u);
}

TEST(Http2Flow, AClientsStreamsTakeTurnsWhileTheWindowOpensInSteps) {
  frames::Recorder events;
  Http2Session client({.role = Http2Role::kClient}, &events, kNowUs);
  (void)Produced(&client);
  const std::string window = std::string({'\0', '\4'}) + frames::BigEndian32(1'000'000);
  client.Receive(frames::Encode({.type = frames::kSettings, .payload = window}), kNowUs);
  for (int i = 0; i < 2; ++i) {
    const StreamId stream = *client.Request(frames::GrpcRequest("/a.B/C"));
    (void)client.Send(stream, {.body = Payload::Of(std::string(200'000, 'l'))});
  }
  EXPECT_EQ(BytesOf(frames::Parse(Produced(&client)), 1), 32'768u);
  for (const uint32_t stream : {1, 3, 1, 3}) {
    client.Receive(frames::WindowUpdate(0, 1000), kNowUs);
    EXPECT_EQ(BytesOf(frames::Parse(Produced(&client)), stream), 1000u);
  }
}

TEST(Http2Flow, TrailersNeedNoWindow) {
  frames::Server server;
  server.SendPreface();
  OpenStream(&server, 1);
  (void)server.session.Send(StreamId(1), {.body = Payload::Of(std::string(65'535, 'l'))});
  EXPECT_EQ(BytesOf(server.Frames(), 1), 65'535u);
  const Metadata::Field trailers[] = {{"grpc-status", "0"}};
  server.session.End(StreamId(1), Metadata(trailers));
  EXPECT_TRUE(server.Frames().at(0).EndsStream());
}

TEST(Http2Flow, AFullSocketStopsTheFraming) {
  frames::Server server({.stream_queue_bytes_max = 4'000'000, .output_bytes_max = 50'000});
  server.SendPreface();
  OpenStream(&server, 1);
  server.session.Receive(frames::WindowUpdate(0, 10'000'000) + frames::WindowUpdate(1, 10'000'000),
                         kNowUs);
  const Payload large = Payload::Of(std::string(3'000'000, 'l'));
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = large}), WriteResult::kMore);
  OutputQueue out;
  for (int i = 0; i < 10; ++i) server.session.Produce(&out);
  EXPECT_LE(out.size_bytes(), 50'000u + 16'384 + 9);
  size_t total = 0;
  while (!out.empty()) {
    total += out.size_bytes();
    out.Consume(out.size_bytes());
    server.session.Produce(&out);
  }
  EXPECT_GT(total, 3'000'000u);
  EXPECT_EQ(server.session.queued_bytes(), 0u);
}

TEST(Http2Flow, TheQueuesOfAllStreamsAreBoundedTogether) {
  frames::Server server({.stream_queue_bytes_max = 50'000, .connection_queue_bytes_max = 100'000});
  server.SendPreface();
  for (const uint32_t stream : {1, 3, 5}) OpenStream(&server, stream);
  const Payload message = Payload::Of(std::string(50'000, 'm'));
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = message}), WriteResult::kFull);
  EXPECT_EQ(server.session.Send(StreamId(3), {.body = message}), WriteResult::kFull);
  EXPECT_EQ(server.session.Send(StreamId(5), {.body = message}), WriteResult::kRefused);
  // 65,535 bytes leave, so the connection's queue is less than half full, and all three streams are
  // notified.
  (void)server.Frames();
  std::vector<std::string> notified;
  for (const std::string& line : server.events.lines) {
    if (line.ends_with("writable")) notified.push_back(line);
  }
  std::sort(notified.begin(), notified.end());
  EXPECT_EQ(notified, (std::vector<std::string>{"1 writable", "3 writable", "5 writable"}));
  EXPECT_EQ(server.session.Send(StreamId(5), {.body = message}), WriteResult::kFull);
}

TEST(Http2Flow, LastMessagesHaveALimitOfTheirOwnAndSmallOnesNone) {
  frames::Server server({.stream_queue_bytes_max = 50'000,
                         .connection_queue_bytes_max = 100'000,
                         .small_last_bytes_max = 1000,
                         .last_queue_bytes_max = 200'000});
  server.SendPreface();
  for (const uint32_t stream : {1, 3, 5, 7, 9}) OpenStream(&server, stream);
  const Payload large = Payload::Of(std::string(100'000, 'm'));
  const auto send_last = [&](uint64_t stream, const Payload& message) {
    return server.session.Send(StreamId(stream), {.body = message, .last = true});
  };
  EXPECT_EQ(send_last(1, large), WriteResult::kFull);
  EXPECT_EQ(server.session.Send(StreamId(3), {.body = large}), WriteResult::kRefused);
  EXPECT_EQ(send_last(5, large), WriteResult::kFull);
  EXPECT_EQ(send_last(7, large), WriteResult::kRefused);
  EXPECT_EQ(send_last(9, Payload::Of(std::string(1000, 's'))), WriteResult::kMore);
}

TEST(Http2Flow, AResetFreesTheQueue) {
  frames::Server server;
  server.SendPreface();
  OpenStream(&server, 1);
  EXPECT_EQ(server.session.Send(StreamId(1), {.body = Payload::Of(std::string(200'000, 'x'))}),
            WriteResult::kMore);
  (void)server.Frames();
  EXPECT_GT(server.session.queued_bytes(), 0u);
  server.session.Receive(frames::RstStream(1, 8), kNowUs);
  EXPECT_EQ(server.session.queued_bytes(), 0u);
  OpenStream(&server, 3);
  EXPECT_EQ(server.session.Send(StreamId(3), {.body = Payload::Of(std::string(200'000, 'x'))}),
            WriteResult::kMore);
  server.session.Reset(StreamId(3), Http2Error::kCancel);
  EXPECT_EQ(server.session.queued_bytes(), 0u);
  EXPECT_EQ(frames::Of(server.Frames(), frames::kRstStream).size(), 1u);
}

TEST(Http2Flow, AStreamsWindowReopensOnlyWhenDataIsConsumed) {
  frames::Server server({.stream_window_bytes = 65'535});
  server.SendPreface();
  server.events.consume = false;
  OpenStream(&server, 1);
  (void)server.Frames();
  for (int i = 0; i < 3; ++i) {
    server.session.Receive(frames::Data(1, std::string(16'000, 'd')), kNowUs);
  }
  std::vector<frames::Frame> sent = server.Frames();
  EXPECT_EQ(WindowGiven(sent, 1), 0u);
  EXPECT_EQ(server.session.held_bytes(), 48'000u);
  server.session.Consume(StreamId(1), 48'000);
  sent = server.Frames();
  EXPECT_EQ(WindowGiven(sent, 1), 48'000u);
  EXPECT_EQ(server.session.held_bytes(), 0u);
}

TEST(Http2Flow, TheConnectionsWindowReopensWhileOneStreamIsSlow) {
  frames::Server server({.connection_window_bytes = 65'535, .held_bytes_max = 60'000});
  server.SendPreface();
  server.events.consume = false;
  OpenStream(&server, 1);
  OpenStream(&server, 3);
  (void)server.Frames();
  const auto send = [&](uint32_t stream) {
    server.session.Receive(frames::Data(stream, std::string(16'000, 'd')), kNowUs);
    return WindowGiven(server.Frames(), 0);
  };
  size_t given = 0;
  for (int i = 0; i < 3; ++i) given += send(1);
  EXPECT_GE(given, 32'000u);
  // Beyond the total limit the window stays closed, so the unread data grows by at most one window.
  for (int i = 0; i < 4; ++i) given += send(3);
  EXPECT_LE(given, 48'000u);
  EXPECT_EQ(server.session.held_bytes(), 112'000u);
  server.session.Consume(StreamId(1), 48'000);
  server.session.Consume(StreamId(3), 48'000);
  EXPECT_GT(WindowGiven(server.Frames(), 0), 0u);
}

TEST(Http2Flow, APeerThatExceedsItsWindowIsReset) {
  frames::Server server({.stream_window_bytes = 65'535});
  server.SendPreface();
  server.session.Receive(frames::Encode({.type = frames::kSettings, .flags = frames::kAck}),
                         kNowUs);
  server.events.consume = false;
  OpenStream(&server, 1);
  for (int i = 0; i < 8; ++i) {
    server.session.Receive(frames::Data(1, std::string(16'000, 'd')), kNowUs);
  }
  // The frame that exceeds the window is the last one that is delivered.
  EXPECT_LE(server.events.held, 65'535u + 16'384u);
  const std::vector<frames::Frame> sent = server.Frames();
  EXPECT_EQ(frames::Of(sent, frames::kRstStream).size() + frames::Of(sent, frames::kGoAway).size(),
            1u);
}

}  // namespace
}  // namespace keel::net
