// Tests of the places where Http2Codec relies on details of nghttp2, or makes up for them.
#include "net/http2/http2_codec.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/http2/counting_allocator.h"
#include "net/http2/http2_frames.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/http2/http2_server.h"

namespace keel::net {
namespace {

using frames::kNowUs;
using frames::kOk;

std::string RequestHeaders(uint32_t stream) {
  return frames::Headers(stream, frames::GrpcRequest("/a.B/C"));
}

TEST(FrameSplitter, FindsTheSameFramesForEverySizeOfThePieces) {
  const std::string input = frames::Preface() + frames::Data(0x01020304, std::string(300, 'd'), 1);
  for (size_t step = 1; step <= input.size(); ++step) {
    http2::FrameSplitter splitter(http2::kPreface.size());
    std::string joined;
    std::vector<http2::FrameHeader> heads;
    for (size_t at = 0; at < input.size(); at += step) {
      for (std::string_view piece = std::string_view(input).substr(at, step); !piece.empty();) {
        if (splitter.is_in_payload()) {
          joined += splitter.TakePayload(&piece);
        } else if (const std::optional<http2::FrameHeader> head = splitter.TakeHeader(&piece)) {
          joined += heads.emplace_back(*head).view();
        }
      }
    }
    ASSERT_EQ(joined, input) << step;
    ASSERT_EQ(heads.size(), 2u) << step;
    ASSERT_EQ(heads[0].type(), frames::kSettings);
    ASSERT_EQ(heads[1].payload_bytes(), 300u);
    ASSERT_EQ(heads[1].stream(), StreamId(0x01020304));
    ASSERT_TRUE(heads[1].Has(frames::kEndStream));
  }
}

TEST(CountingAllocator, CountsTheBytesInUse) {
  CountingAllocator allocator;
  void* first = CountingAllocator::Malloc(100, &allocator);
  void* const second = CountingAllocator::Calloc(10, 20, &allocator);
  EXPECT_EQ(std::string_view(static_cast<char*>(second), 200), std::string(200, '\0'));
  const size_t before_bytes = allocator.bytes();
  EXPECT_GE(before_bytes, 300u);
  first = CountingAllocator::Realloc(first, 1100, &allocator);
  EXPECT_EQ(allocator.bytes(), before_bytes + 1000);
  for (void* const each : {first, second, static_cast<void*>(nullptr)}) {
    CountingAllocator::Free(each, &allocator);
  }
  EXPECT_EQ(allocator.bytes(), 0u);
}

TEST(Http2Codec, CountsTheMemoryOfFramesThatOutliveTheirStreams) {
  frames::Server server;
  server.SendPreface();
  EXPECT_EQ(server.session.overhead_bytes(), 0u);
  const std::string large(10'000, 'x');
  const Metadata::Field fields[] = {{":status", "200"}, {"x-large", large}};
  for (uint32_t stream = 1; stream < 200; stream += 2) {
    server.session.Receive(RequestHeaders(stream), kNowUs);
    server.session.Respond(StreamId(stream), fields, false);
    server.session.Receive(frames::RstStream(stream, 8), kNowUs);
  }
  EXPECT_EQ(server.session.streams(), 0u);
  EXPECT_GE(server.session.overhead_bytes(), 1'000'000u);
  (void)server.Frames();
  EXPECT_EQ(server.session.overhead_bytes(), 0u);
}

TEST(Http2Codec, AViolationEndsTheConnectionAlthoughThePeerReadsNothing) {
  frames::Server server({.output_bytes_max = 10});
  server.SendPreface();
  OutputQueue out;
  out.Append("more than the limit");
  server.session.Receive(frames::Data(1, "on a stream that is not open"), kNowUs);
  server.session.Produce(&out);
  EXPECT_TRUE(server.session.WantsClose());
  EXPECT_EQ(server.session.failure_reason(), "protocol_error");
  EXPECT_TRUE(server.session.failure().starts_with("HTTP/2 PROTOCOL_ERROR: DATA"))
      << server.session.failure();
}

TEST(Http2Codec, AllowsMoreResetsThanTheLibraryWould) {
  frames::Server server({.streams_max = 10, .resets = {.burst = 10, .per_second = 1}});
  server.SendPreface();
  for (uint32_t stream = 1; stream < 4000; stream += 2) {
    server.session.Receive(RequestHeaders(stream), kNowUs);
    server.session.Respond(StreamId(stream), kOk, false);
    ASSERT_EQ(server.session.Send(StreamId(stream), {.body = Payload::Of("reply")}),
              WriteResult::kMore);
    ASSERT_EQ(frames::Of(server.Frames(), frames::kData).size(), 1u) << stream;
    server.session.Receive(frames::RstStream(stream, 8), kNowUs);
  }
}

TEST(Http2Codec, CountsTheFramesThatTheLibraryDoesNotReport) {
  constexpr uint8_t kPadded = 8;
  const std::string unreported[] = {
      frames::Data(1, ""),
      frames::Data(1, std::string("\x02\0\0", 3), kPadded),
      frames::Encode({.type = 0x42, .payload = "of an unknown type"}),
      RequestHeaders(1),
      frames::RstStream(99, 8),
      RequestHeaders(99),
  };
  for (const std::string& frame : unreported) {
    SCOPED_TRACE(&frame - unreported);
    frames::Server server;
    server.SendPreface();
    server.session.Receive(frames::Unary(1, "/a.B/C", "q"), kNowUs);
    server.session.Respond(StreamId(1), kOk, true);
    (void)server.Frames();
    EXPECT_EQ(server.session.wasteful_frames(), 0u);
    server.session.Receive(frame, kNowUs);
    EXPECT_EQ(server.session.wasteful_frames(), 1u);
    EXPECT_EQ(server.session.failure(), "");
  }
}

TEST(Http2Codec, CountsAContinuationOnceHoweverItIsSplit) {
  frames::Server server;
  server.SendPreface();
  std::string input = frames::Headers(1, frames::GrpcRequest("/a.B/C"), /*flags=*/0);
  for (int i = 0; i < 7; ++i) input += frames::Encode({frames::kContinuation, 0, 1, ""});
  input += frames::Encode({frames::kContinuation, frames::kEndHeaders, 1, ""});
  for (const char byte : input) server.session.Receive({&byte, 1}, kNowUs);
  EXPECT_EQ(server.events.lines, std::vector<std::string>{"1 headers"});
}

TEST(Http2Codec, ServesOpenStreamsAfterTheGoAwayOfAGoClient) {
  frames::Server server;
  server.SendPreface();
  const std::string goaway = frames::BigEndian32(3) + frames::BigEndian32(0);
  server.session.Receive(
      frames::Unary(1, "/a.B/C", "q") + frames::Encode({frames::kGoAway, 0, 0, goaway}), kNowUs);
  EXPECT_FALSE(server.session.WantsClose());
  server.session.Respond(StreamId(1), kOk, true);
  EXPECT_EQ(frames::Of(server.Frames(), frames::kHeaders).size(), 1u);
  EXPECT_TRUE(server.session.WantsClose());
  EXPECT_EQ(server.session.failure(), "");
}

// The client will repeat such a request elsewhere, so it must not run here.
TEST(Http2Codec, IgnoresARequestThatArrivesBeforeTheLastGoAwayHasLeft) {
  frames::Server server({.drain_grace_us = 500});
  server.SendPreface();
  const std::string second = frames::Unary(3, "/a.B/C", "q");
  server.session.Receive(RequestHeaders(1) + second.substr(0, 20), kNowUs);
  server.session.StartDrain(kNowUs);
  server.session.OnTime(kNowUs + 500);
  server.session.Receive(second.substr(20) + frames::Unary(5, "/a.B/C", "q"), kNowUs + 500);
  EXPECT_EQ(frames::Of(server.Frames(), frames::kGoAway).at(1).payload.substr(0, 4),
            frames::BigEndian32(1));
  EXPECT_EQ(server.events.lines, std::vector<std::string>{"1 headers"});
}

TEST(Http2Codec, ResetsAStreamWhoseHeadersAreTooLargeToSend) {
  frames::Server server;
  server.SendPreface();
  server.session.Receive(RequestHeaders(1), kNowUs);
  const std::string large(70'000, '~');
  const Metadata::Field fields[] = {{":status", "200"}, {"x-large", large}};
  server.session.Respond(StreamId(1), fields, false);
  EXPECT_EQ(frames::Produced(&server.session), frames::RstStream(1, 2));
  EXPECT_EQ(server.events.lines.back(), "1 closed 2");
}

}  // namespace
}  // namespace keel::net
