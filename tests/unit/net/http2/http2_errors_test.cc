// Tests of the errors that RFC 9113 demands, and of the settings of the peer.
#include <gtest/gtest.h>

#include "net/http2/http2_session.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/http2/http2_server.h"

namespace keel::net {
namespace {

using frames::BigEndian32;
using frames::Encode;
using frames::kNowUs;
using frames::kOk;

std::string SettingsFrame(char id, uint32_t value) {
  return Encode(
      {.type = frames::kSettings, .payload = std::string({'\0', id}) + BigEndian32(value)});
}

std::string OpenRequest(uint32_t stream, uint8_t flags = frames::kEndHeaders) {
  return frames::Headers(stream, frames::GrpcRequest("/a.B/C"), flags);
}

struct Offence {
  std::string bytes;
  Http2Error error;
  uint32_t last_stream = 1;  // that the GOAWAY names
};

TEST(Http2Errors, AnErrorOfTheConnectionHasItsCode) {
  using enum Http2Error;
  const std::string end = frames::Data(1, "", frames::kEndStream);
  const Offence offences[] = {
      {frames::Data(3, "on a stream that is not open"), kProtocolError},
      {frames::Data(1, "\x05too", /*flags=*/8), kProtocolError},
      {frames::Data(1, "", /*flags=*/8), kProtocolError},
      {frames::Data(1, std::string(16'385, 'x')), kFrameSizeError},
      {frames::WindowUpdate(3, 1), kProtocolError},
      {frames::WindowUpdate(0, 0x7fffffff), kFlowControlError},
      {end + frames::Data(1, "late"), kStreamClosed},
      {end + frames::Headers(1, {{"x", "late"}}), kStreamClosed},
      {Encode({frames::kSettings, 0, 0, std::string(33 * 6, '\x7f')}), kEnhanceYourCalm},
      {SettingsFrame(2, 2), kProtocolError},
      {SettingsFrame(4, 0x80000000), kFlowControlError},
      {SettingsFrame(5, 16'383), kProtocolError},
      {Encode({frames::kSettings, frames::kAck, 0, "123456"}), kFrameSizeError},
      {Encode({frames::kSettings, 0, 1, ""}), kProtocolError},
      {Encode({frames::kRstStream, 0, 1, "123"}), kFrameSizeError},
      {Encode({frames::kGoAway, 0, 0, "1234567"}), kFrameSizeError},
      {Encode({/*PUSH_PROMISE*/ 5, frames::kEndHeaders, 1, BigEndian32(2)}), kProtocolError},
      {Encode({frames::kHeaders, /*PRIORITY*/ 0x24, 3, "1234"}), kFrameSizeError},
      {Encode({frames::kHeaders, frames::kEndHeaders, 3, "\xff\x7f"}), kCompressionError, 3},
      {OpenRequest(3, 0) + frames::Ping(), kProtocolError, 3},
      {OpenRequest(3, 0) + Encode({frames::kContinuation, 0, 3, std::string(16'385, 'x')}),
       kFrameSizeError},
      {OpenRequest(3, 0) + Encode({frames::kContinuation, 0, 1, ""}), kProtocolError, 3},
  };
  for (const Offence& offence : offences) {
    SCOPED_TRACE(&offence - offences);
    frames::Server server;
    server.SendPreface();
    server.session.Receive(OpenRequest(1) + offence.bytes, kNowUs);
    const std::vector<frames::Frame> sent = server.Frames();
    ASSERT_FALSE(sent.empty());
    ASSERT_EQ(sent.back().type, frames::kGoAway);
    EXPECT_EQ(sent.back().payload.substr(0, 8),
              BigEndian32(offence.last_stream) + BigEndian32(static_cast<uint32_t>(offence.error)));
    EXPECT_TRUE(server.session.WantsClose());
  }
}

TEST(Http2Errors, AnErrorOfOneStreamLeavesTheConnectionOpen) {
  using enum Http2Error;
  const std::string more = frames::Data(1, "ignored");
  const Offence offences[] = {
      {frames::Headers(1, {{"x", "trailers that do not end the stream"}}) + more, kProtocolError},
      {OpenRequest(1, frames::kEndHeaders | frames::kEndStream), kProtocolError},
  };
  for (const Offence& offence : offences) {
    SCOPED_TRACE(&offence - offences);
    frames::Server server;
    server.SendPreface();
    server.session.Receive(OpenRequest(1) + offence.bytes, kNowUs);
    const std::vector<frames::Frame> sent = server.Frames();
    ASSERT_EQ(sent.size(), 1u);
    EXPECT_GT(server.session.wasteful_frames(), 0u);
    EXPECT_EQ(sent[0].type, frames::kRstStream);
    EXPECT_EQ(sent[0].payload, BigEndian32(static_cast<uint32_t>(offence.error)));
    EXPECT_EQ(server.events.data, "");
    EXPECT_EQ(server.session.streams(), 0u);
    EXPECT_FALSE(server.session.WantsClose());
  }
}

// nghttp2 1.52 resets the stream, and 1.68 closes the connection. RFC 9113 allows both.
TEST(Http2Errors, AWindowThatGrowsTooLargeEndsItsStream) {
  for (const std::string& input : {frames::WindowUpdate(1, 0x7fff0000) + SettingsFrame(4, 100'000),
                                   frames::WindowUpdate(1, 0x7fffffff)}) {
    frames::Server server;
    server.SendPreface();
    server.session.Receive(OpenRequest(1) + input + frames::Data(1, "ignored"), kNowUs);
    const std::vector<frames::Frame> sent = server.Frames();
    ASSERT_FALSE(sent.empty());
    const std::string code = BigEndian32(static_cast<uint32_t>(Http2Error::kFlowControlError));
    EXPECT_EQ(server.events.data, "");
    if (server.session.WantsClose()) {
      EXPECT_EQ(sent.back().type, frames::kGoAway);
      EXPECT_EQ(sent.back().payload.substr(4, 4), code);
    } else {
      EXPECT_EQ(Encode(sent.back()), Encode({frames::kRstStream, 0, 1, code}));
      EXPECT_EQ(server.session.streams(), 0u);
      EXPECT_EQ(server.session.wasteful_frames(), 1u);
    }
  }
}

TEST(Http2Errors, ARepeatedMalformedRequestIsRefusedEachTime) {
  frames::Server server;
  server.SendPreface();
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/a.B/C");
  fields.push_back({"connection", "close"});
  server.session.Receive(frames::Headers(1, fields) + frames::Headers(3, fields), kNowUs);
  EXPECT_EQ(frames::Of(server.Frames(), frames::kRstStream).size(), 2u);
  fields.back() = {"x-invalid", "line\nbreak"};
  for (const uint32_t stream : {5, 7}) {
    server.session.Receive(frames::Headers(stream, fields), kNowUs);
    EXPECT_EQ(server.events.last_fields, Metadata(frames::GrpcRequest("/a.B/C")));
  }
}

TEST(Http2Errors, PaddingAndPriorityAreRemoved) {
  frames::Server server;
  server.SendPreface();
  const std::string block = frames::Block(frames::GrpcRequest("/a.B/C"));
  server.session.Receive(
      Encode({frames::kHeaders, 0x2c, 1, "\x02" + BigEndian32(0) + "w" + block + "pp"}) +
          frames::Data(1, "\x03textppp", 0x09),
      kNowUs);
  EXPECT_EQ(server.events.lines, (std::vector<std::string>{"1 headers", "1 end"}));
  EXPECT_EQ(server.events.data, "text");
}

TEST(Http2Settings, ANewInitialWindowChangesOpenStreams) {
  frames::Server server;
  server.SendPreface();
  const auto bytes_after = [&](const std::string& input) {
    server.session.Receive(input, kNowUs);
    size_t bytes = 0;
    for (const auto& frame : frames::Of(server.Frames(), frames::kData))
      bytes += frame.payload.size();
    return bytes;
  };
  server.session.Receive(SettingsFrame(4, 100) + OpenRequest(1), kNowUs);
  server.session.Respond(StreamId(1), kOk, false);
  (void)server.session.Send(StreamId(1), {.body = Payload::Of(std::string(1000, 'x'))});
  EXPECT_EQ(bytes_after(""), 100u);
  EXPECT_EQ(bytes_after(SettingsFrame(4, 10) + frames::WindowUpdate(1, 90)), 0u);
  EXPECT_EQ(bytes_after(SettingsFrame(4, 17)), 7u);
}

TEST(Http2Settings, LargeHeadersContinueInFurtherFrames) {
  frames::Server server;
  server.SendPreface();
  server.session.Receive(OpenRequest(1), kNowUs);
  const std::string large(40'000, '~');
  const Metadata::Field fields[] = {{":status", "200"}, {"x-large", large}};
  server.session.Respond(StreamId(1), fields, false);
  const std::vector<frames::Frame> sent = server.Frames();
  ASSERT_EQ(frames::Of(sent, frames::kContinuation).size(), 2u);
  EXPECT_EQ(sent[1].flags, 0);
  EXPECT_EQ(sent[2].flags, frames::kEndHeaders);
  EXPECT_EQ(frames::Inflater().Decode(sent[0].payload + sent[1].payload + sent[2].payload),
            Metadata(fields));
}

TEST(Http2Settings, AClientKeepsToTheLimitOfStreams) {
  frames::Recorder events;
  Http2Session client({.role = Http2Role::kClient}, &events, kNowUs);
  events.session = &client;
  (void)frames::Produced(&client);
  const auto opened_after = [&](const std::string& input) {
    client.Receive(input, kNowUs);
    std::vector<uint32_t> opened;
    for (const auto& frame :
         frames::Of(frames::Parse(frames::Produced(&client)), frames::kHeaders)) {
      opened.push_back(frame.stream);
    }
    return opened;
  };
  for (int i = 0; i < 5; ++i) client.End(*client.Request(frames::GrpcRequest("/a.B/C")), {});
  EXPECT_EQ(opened_after(SettingsFrame(3, 2)), (std::vector<uint32_t>{1, 3}));
  client.Reset(StreamId(5), Http2Error::kCancel);
  EXPECT_EQ(opened_after(frames::Headers(1, {kOk[0]}, frames::kEndHeaders | frames::kEndStream)),
            std::vector<uint32_t>{7});
  // The server has not seen stream 7, and stream 9 has not left.
  EXPECT_TRUE(
      opened_after(Encode({frames::kGoAway, 0, 0, BigEndian32(3) + BigEndian32(0)})).empty());
  EXPECT_EQ(events.lines,
            (std::vector<std::string>{"1 headers", "1 end", "1 closed 0", "5 closed 8", "goaway",
                                      "7 closed 7", "9 closed 7"}));
}

}  // namespace
}  // namespace keel::net
