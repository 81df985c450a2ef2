// Tests of gRPC's server session with requests as bytes, and the exact texts of its errors.
#include "net/transport/gzip.h"
#include "tests/unit/net/transport/grpc_server_fixture.h"

namespace keel::net {
namespace {

TEST_F(GrpcServerSessionTest, RespondsToAUnaryCall) {
  const Answer answer = SendRequest(frames::Unary(1, "/keel.test.Echo/Unary", "hello"));
  EXPECT_EQ(answer.headers.Find(":status"), "200");
  EXPECT_EQ(answer.headers.Find("content-type"), "application/grpc");
  EXPECT_EQ(answer.data, frames::Message("hello"));
  EXPECT_EQ(answer.Status(), "0 ");
  EXPECT_TRUE(answer.ended);
  EXPECT_EQ(session_->calls(), 0u);
}

TEST_F(GrpcServerSessionTest, RespondsTheSameForEverySplitOfTheInput) {
  const std::string input =
      frames::Preface() + frames::Unary(1, "/keel.test.Echo/Unary", "hello") +
      frames::Headers(3, frames::GrpcRequest("/keel.test.Echo/Chat")) +
      frames::Data(3, frames::Message("one") + frames::Message("two").substr(0, 6)) +
      frames::Data(3, frames::Message("two").substr(6), frames::kEndStream);
  for (size_t split = 0; split <= input.size(); ++split) {
    CountingHost host;
    GrpcServerSession session({}, {&table_, &registry_, &host, ""}, kNowUs);
    session.Receive(std::string_view(input).substr(0, split), kNowUs);
    std::string output = Take(&session);
    session.Receive(std::string_view(input).substr(split), kNowUs);
    output += Take(&session);
    std::map<uint32_t, std::string> data;
    for (const frames::Frame& frame : frames::Of(frames::Parse(output), frames::kData)) {
      data[frame.stream] += frame.payload;
    }
    ASSERT_EQ(data[1], frames::Message("hello")) << split;
    ASSERT_EQ(data[3], frames::Message("one") + frames::Message("two")) << split;
    ASSERT_EQ(session.calls(), 0u) << split;
  }
}

TEST_F(GrpcServerSessionTest, SendsAnErrorAsTrailersOnly) {
  const Answer answer =
      SendRequest(frames::Unary(1, "/keel.test.Echo/Fail", "\x09pas \xc3\xa9 100%"));
  EXPECT_EQ(answer.headers.Find(":status"), "200");
  EXPECT_EQ(answer.Status(), "9 pas %C3%A9 100%25");
  EXPECT_TRUE(answer.ended);
  EXPECT_TRUE(answer.trailers.empty());
}

TEST_F(GrpcServerSessionTest, ReportsUnknownMethodsAndServices) {
  EXPECT_EQ(SendRequest(frames::Unary(1, "/keel.test.Echo/Nope", "x")).Status(),
            "12 unknown method Nope for service keel.test.Echo");
  EXPECT_EQ(SendRequest(frames::Unary(3, "/other.Service/Nope", "x"), 3).Status(),
            "12 unknown service other.Service");
}

TEST_F(GrpcServerSessionTest, RespondsInPlainHttpToClientsThatDoNotSpeakGrpc) {
  std::vector<Metadata::Field> get = frames::GrpcRequest("/health");
  get[0].value = "GET";
  EXPECT_EQ(SendRequest(frames::Headers(1, get, frames::kEndHeaders | frames::kEndStream))
                .headers.Find(":status"),
            "405");
  std::vector<Metadata::Field> json = frames::GrpcRequest("/keel.test.Echo/Unary");
  json[5].value = "application/json";
  EXPECT_EQ(SendRequest(frames::Headers(3, json), 3).headers.Find(":status"), "415");
  json.pop_back();
  EXPECT_EQ(SendRequest(frames::Headers(5, json), 5).headers.Find(":status"), "415");
}

TEST_F(GrpcServerSessionTest, RefusesUnknownEncodingsAndTimeouts) {
  const Answer encoding = SendRequest(frames::Headers(1, With({{"grpc-encoding", "br"}})));
  EXPECT_EQ(encoding.Status(), "12 grpc-encoding is not supported: br");
  EXPECT_EQ(encoding.headers.Find("grpc-accept-encoding"), "identity,gzip");
  EXPECT_EQ(SendRequest(frames::Headers(3, With({{"grpc-timeout", "soon"}})), 3).Status(),
            "13 malformed grpc-timeout: soon");
}

TEST_F(GrpcServerSessionTest, RefusesUnaryRequestsWithoutExactlyOneMessage) {
  const auto headers = [](uint32_t stream) {
    return frames::Headers(stream, frames::GrpcRequest("/keel.test.Echo/Unary"));
  };
  EXPECT_EQ(SendRequest(headers(1) + frames::Data(1, "", frames::kEndStream)).Status(),
            "13 the request ended before its message");
  EXPECT_EQ(
      SendRequest(
          headers(3) + frames::Data(3, frames::Message("half").substr(0, 6), frames::kEndStream), 3)
          .Status(),
      "13 the request ended before its message");
  EXPECT_EQ(SendRequest(headers(5) + frames::Data(5, frames::Message("a") + frames::Message("b"),
                                                  frames::kEndStream),
                        5)
                .Status(),
            "13 a unary request carries more than one message");
  EXPECT_EQ(log_.unary, 0u);
}

TEST_F(GrpcServerSessionTest, DoesNotRunAWholeRequestWithTheWrongContentLength) {
  const auto request = [](uint32_t stream, std::string_view length) {
    std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Never");
    fields.push_back({"content-length", length});
    return frames::Headers(stream, fields) +
           frames::Data(stream, frames::Message("hello"), frames::kEndStream);
  };
  EXPECT_TRUE(SendRequest(request(1, "11")).reset);
  EXPECT_EQ(log_.waiting.size(), 0u);
  EXPECT_FALSE(SendRequest(request(3, "10"), 3).reset);
  EXPECT_EQ(log_.waiting.size(), 1u);
  EXPECT_EQ(session_->memory_usage().requests_bytes, 0u);
}

TEST_F(GrpcServerSessionTest, RefusesALargeMessageBeforeItHasArrived) {
  Open({.message_bytes_max = 1000});
  const Answer answer =
      SendRequest(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Unary")) +
                  frames::Data(1, frames::Message(std::string(5000, 'x')).substr(0, 100)));
  EXPECT_EQ(answer.Status(), "8 received message larger than max (5000 vs. 1000)");
  EXPECT_TRUE(answer.reset);
  EXPECT_EQ(SendRequest(frames::Headers(3, frames::GrpcRequest("/keel.test.Echo/Upload")) +
                            frames::Data(3, frames::Message(std::string(5000, 'x')).substr(0, 100)),
                        3)
                .Status(),
            "8 received message larger than max (5000 vs. 1000)");
  EXPECT_EQ(log_.cancelled, 1u);
  EXPECT_EQ(log_.open, 0u);
}

TEST_F(GrpcServerSessionTest, RefusesHeadersThatAreTooLarge) {
  Open({.http2 = {.header_list_bytes_max = 500}});
  const std::string large(600, 'x');
  EXPECT_EQ(SendRequest(frames::Headers(1, With({{"x-large", large}}))).Status(),
            "8 the request's headers are too large");
}

TEST_F(GrpcServerSessionTest, TrailersThatAreTooLargeStartNoNewCall) {
  CallCounts counts("client-api-version");
  Open({.http2 = {.header_list_bytes_max = 500}, .counts = &counts});
  constexpr uint8_t kLast = frames::kEndHeaders | frames::kEndStream;
  const std::string value(600, 'x');
  const Metadata::Field large = {"x-large", value};
  // After valid headers, the session ignores the trailers and responds to the call.
  const Answer well =
      SendRequest(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Unary")) +
                  frames::Data(1, frames::Message("hello")) + frames::Headers(1, {large}, kLast));
  EXPECT_EQ(well.headers.Find(":status"), "200");
  EXPECT_EQ(well.data, frames::Message("hello"));
  EXPECT_EQ(well.Status(), "0 ");
  // After headers that were too large, the call must be refused only once.
  const Answer refused =
      SendRequest(frames::Headers(3, With({large})) + frames::Headers(3, {large}, kLast), 3);
  EXPECT_EQ(refused.Status(), "8 the request's headers are too large");
  EXPECT_EQ(counts.succeeded(), 1u);
  EXPECT_EQ(counts.Of(nullptr).ended.at(static_cast<size_t>(Code::kResourceExhausted)), 1u);
  EXPECT_EQ(session_->calls(), 0u);
}

TEST_F(GrpcServerSessionTest, RefusesAStreamThatEndsInsideAMessage) {
  EXPECT_EQ(SendRequest(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Upload")) +
                        frames::Data(1, frames::Message("whole") + std::string(2, '\0'),
                                     frames::kEndStream))
                .Status(),
            "13 the request ended inside a message");
}

TEST_F(GrpcServerSessionTest, DecompressesRequestsAndCompressesResponses) {
  const std::string body(50'000, 'z');
  const std::string request =
      frames::Headers(1, With({{"grpc-encoding", "gzip"}, {"grpc-accept-encoding", "gzip"}})) +
      frames::Data(1, frames::Message(Gzip(body), true), frames::kEndStream);
  const Answer answer = SendRequest(request);
  EXPECT_EQ(answer.headers.Find("grpc-encoding"), "gzip");
  ASSERT_GT(answer.data.size(), 5u);
  EXPECT_LT(answer.data.size(), 1000u);
  EXPECT_EQ(answer.data[0], 1);
  EXPECT_EQ(Gunzip(std::string_view(answer.data).substr(5), 100'000).value(), body);
}

TEST_F(GrpcServerSessionTest, EchoesMetadataAsTrailers) {
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Fields");
  fields.push_back({"x-echo", "here"});
  fields.push_back({"x-echo-bin", "AP8"});
  const Answer answer = SendRequest(frames::Headers(1, fields) +
                                    frames::Data(1, frames::Message("q"), frames::kEndStream));
  EXPECT_EQ(answer.trailers.Find("x-echo"), "here");
  EXPECT_EQ(answer.trailers.Find("x-echo-bin"), "AP8");
}

TEST_F(GrpcServerSessionTest, EndsACallAtItsDeadline) {
  Open();
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Never");
  fields.push_back({"grpc-timeout", "100m"});
  session_->Receive(
      frames::Headers(1, fields) + frames::Data(1, frames::Message("q"), frames::kEndStream),
      kNowUs);
  EXPECT_EQ(session_->NextWakeUs(), kNowUs + 100'000);
  ASSERT_EQ(log_.waiting.size(), 1u);
  session_->OnTime(kNowUs + 99'999);
  EXPECT_TRUE(log_.waiting[0].IsOpen());
  session_->OnTime(kNowUs + 100'000);
  EXPECT_FALSE(log_.waiting[0].IsOpen());
  Collect();
  EXPECT_EQ(answers_[1].Status(), "4 the call's deadline has passed");
  // A late reply has no effect.
  log_.waiting[0].Reply(Payload::Of("late"));
  EXPECT_EQ(Take(session_.get()), "");
}

TEST_F(GrpcServerSessionTest, KeepsTheDeadlinesOfOpenCallsWhileOthersEnd) {
  Open();
  uint32_t stream = 1;
  const auto begin_call = [&](std::string_view timeout) {
    std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Never");
    fields.push_back({"grpc-timeout", timeout});
    session_->Receive(frames::Headers(stream, fields) +
                          frames::Data(stream, frames::Message("q"), frames::kEndStream),
                      kNowUs);
    stream += 2;
  };
  begin_call("300m");
  begin_call("200m");
  for (int i = 0; i < 21; ++i) {
    begin_call("100m");
    log_.waiting.back().Reply(Payload::Of("in time"));
  }
  session_->OnTime(kNowUs + 100'000);
  EXPECT_EQ(session_->calls(), 2u);
  EXPECT_EQ(session_->NextWakeUs(), kNowUs + 200'000);
  session_->OnTime(kNowUs + 200'000);
  EXPECT_TRUE(log_.waiting[0].IsOpen());
  EXPECT_FALSE(log_.waiting[1].IsOpen());
  session_->OnTime(kNowUs + 300'000);
  EXPECT_EQ(session_->calls(), 0u);
}

TEST_F(GrpcServerSessionTest, LateRepliesHaveNoEffect) {
  Open();
  session_->Receive(frames::Unary(1, "/keel.test.Echo/Never", "q") +
                        frames::Unary(3, "/keel.test.Echo/Never", "q"),
                    kNowUs);
  ASSERT_EQ(log_.waiting.size(), 2u);
  session_->Receive(frames::RstStream(1, 8), kNowUs);
  EXPECT_FALSE(log_.waiting[0].IsOpen());
  log_.waiting[0].Reply(Payload::Of("late"));
  EXPECT_EQ(log_.waiting[0].Write(Payload::Of("late")), WriteResult::kGone);
  EXPECT_EQ(Take(session_.get()), "");
  log_.waiting[1].Reply(Payload::Of("in time"));
  EXPECT_GT(host_.wanted, 0);
  Collect();
  EXPECT_EQ(answers_[3].data, frames::Message("in time"));
  log_.waiting[1].Reply(Payload::Of("again"));
  EXPECT_EQ(Take(session_.get()), "");
  // The connection is closed, and another one is open.
  session_.reset();
  log_.waiting[1].Finish(Internal("later still"));
  Open();
  session_->Receive(frames::Unary(1, "/keel.test.Echo/Never", "q"), kNowUs);
  log_.waiting[0].Reply(Payload::Of("later still"));
  EXPECT_EQ(Take(session_.get()), "");
}

TEST_F(GrpcServerSessionTest, NotifiesEveryHandlerWhenTheConnectionIsLost) {
  Open();
  for (const uint32_t stream : {1, 3, 5}) {
    session_->Receive(frames::Headers(stream, frames::GrpcRequest("/keel.test.Echo/Chat")), kNowUs);
  }
  EXPECT_EQ(log_.open, 3u);
  session_->OnTransportClosed(Unavailable("gone"));
  EXPECT_EQ(log_.cancelled, 3u);
  EXPECT_EQ(log_.open, 0u);
}

TEST_F(GrpcServerSessionTest, CountsTheStartAndTheEndOfEachCallOnce) {
  CallCounts counts("client-api-version");
  Open({.message_bytes_max = 100, .counts = &counts});
  const auto of = [&](const char* path) -> const CallCounts::MethodCounts& {
    return counts.Of(table_.Find(path));
  };
  const auto ended = [](const CallCounts::MethodCounts& method, Code code) {
    return method.ended.at(static_cast<size_t>(code));
  };
  (void)SendRequest(frames::Unary(1, "/keel.test.Echo/Unary", "hello"));
  const CallCounts::MethodCounts& unary = of("/keel.test.Echo/Unary");
  EXPECT_EQ(unary.started, 1u);
  EXPECT_EQ(unary.received, 1u);
  EXPECT_EQ(unary.sent, 1u);
  EXPECT_EQ(ended(unary, Code::kOk), 1u);
  EXPECT_EQ(counts.received_bytes(), 5u);
  EXPECT_EQ(counts.sent_bytes(), 5u);
  // The request is too large, so it counts neither as received nor as sent.
  (void)SendRequest(frames::Unary(3, "/keel.test.Echo/Unary", std::string(101, 'x')), 3);
  EXPECT_EQ(ended(unary, Code::kResourceExhausted), 1u);
  EXPECT_EQ(unary.received, 1u);
  EXPECT_EQ(unary.sent, 1u);
  // The client cancels the first call, and the second one ends with the connection.
  (void)SendRequest(frames::Unary(5, "/keel.test.Echo/Never", "a"), 5);
  const CallCounts::MethodCounts& never = of("/keel.test.Echo/Never");
  (void)SendRequest(frames::Unary(7, "/keel.test.Echo/Never", "b"), 7);
  session_->Receive(frames::RstStream(5, 8), kNowUs);
  EXPECT_EQ(never.started, 2u);
  EXPECT_EQ(ended(never, Code::kCancelled), 1u);
  (void)SendRequest(frames::Unary(9, "/keel.test.Echo/None", "c"), 9);
  EXPECT_EQ(ended(counts.Of(nullptr), Code::kUnimplemented), 1u);
  session_->OnTransportClosed(Unavailable("gone"));
  EXPECT_EQ(ended(never, Code::kCancelled), 2u);
  EXPECT_EQ(counts.succeeded(), 1u);
}

}  // namespace
}  // namespace keel::net
