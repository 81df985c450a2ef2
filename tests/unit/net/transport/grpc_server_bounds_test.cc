// Tests of gRPC's server session at its limits: slow readers, waiting and unfinished requests, and
// deadlines.
#include "tests/unit/net/transport/grpc_server_fixture.h"

namespace keel::net {
namespace {

TEST_F(GrpcServerSessionTest, ASlowReaderUsesBoundedMemory) {
  Open({.http2 = {.stream_queue_bytes_max = 100'000}});
  session_->Receive(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Count")) +
                        frames::Data(1, frames::Message("100000 1000"), frames::kEndStream),
                    kNowUs);
  OutputQueue out;
  size_t received = 0;
  // The peer opens its window in small steps, and its socket accepts little at a time.
  for (int i = 0; i < 300; ++i) {
    received += TakeSome(session_.get(), &out, 3000).size();
    ASSERT_LE(session_->http2().queued_bytes(), 101'005u);
    ASSERT_LE(out.size_bytes(), 256u * 1024 + 20'000);
    session_->Receive(frames::WindowUpdate(0, 2000) + frames::WindowUpdate(1, 2000), kNowUs);
  }
  EXPECT_GT(received, 500'000u);
  EXPECT_EQ(log_.writes_refused, 0u);
  EXPECT_EQ(log_.open, 1u);
  session_->Receive(frames::RstStream(1, 8), kNowUs);
  EXPECT_EQ(log_.open, 0u);
  EXPECT_EQ(session_->http2().queued_bytes(), 0u);
}

TEST_F(GrpcServerSessionTest, AMessageInPartsIsSentAtThePaceOfTheClient) {
  Open({.http2 = {.stream_queue_bytes_max = 100'000}});
  session_->Receive(frames::Unary(1, "/keel.test.Echo/Never", "q"), kNowUs);
  const ServerCall call = log_.waiting.at(0);
  constexpr size_t kMessageBytes = 1'000'000;
  std::string sent;
  const auto send = [&] {
    while (sent.size() < kMessageBytes) {
      const std::string part(40'000, static_cast<char>('a' + sent.size() / 40'000));
      if (call.Write(Payload::Of(part)) == WriteResult::kRefused) return;
      sent += part;
    }
    call.Finish(Status());
  };
  ASSERT_TRUE(call.TakesParts());
  call.SetOnWritable(send);
  call.BeginParts(kMessageBytes);
  send();
  Collect();
  EXPECT_LT(sent.size(), 250'000u);
  EXPECT_EQ(SendRequest(OpenWindows({1})).Status(), "0 ");
  EXPECT_TRUE(answers_[1].data == frames::Message(sent));
}

TEST_F(GrpcServerSessionTest, ACallThatEndsWithinAMessageIsReset) {
  Open();
  const std::pair<Status, Http2Error> cases[] = {
      {Unavailable("try again"), Http2Error::kRefusedStream},
      {Unknown("the disk failed"), Http2Error::kInternalError},
      {Status(), Http2Error::kInternalError}};
  uint32_t stream = 1;
  for (const auto& [status, error] : cases) {
    session_->Receive(frames::Unary(stream, "/keel.test.Echo/Never", "q"), kNowUs);
    const ServerCall call = log_.waiting.back();
    call.BeginParts(10);
    ASSERT_EQ(call.Write(Payload::Of("half")), WriteResult::kMore);
    Collect();
    call.Finish(status);
    EXPECT_EQ(Take(session_.get()), frames::RstStream(stream, static_cast<uint32_t>(error)));
    stream += 2;
  }
}

TEST_F(GrpcServerSessionTest, ALargeResponseIsNotCompressed) {
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Never");
  fields.push_back({"grpc-encoding", "gzip"});
  SendRequest(frames::Headers(1, fields) +
              frames::Data(1, frames::Message("q"), frames::kEndStream));
  EXPECT_TRUE(log_.waiting.at(0).TakesParts());
  log_.waiting[0].Reply(Payload::Of(std::string(1'000'000, 'a')));
  EXPECT_GT(session_->memory_usage().answers_bytes, 1'000'000u);
}

TEST_F(GrpcServerSessionTest, TheMemoryOfAHandlerCountsUntilItsCallEnds) {
  SendRequest(frames::Unary(1, "/keel.test.Echo/Never", "q"));
  log_.waiting.at(0).SetHandlerBytes(9'000);
  log_.waiting[0].SetHandlerBytes(5'000);
  EXPECT_EQ(session_->memory_usage().answers_bytes, 5'000u);
  log_.waiting[0].Finish(Status());
  EXPECT_EQ(session_->memory_usage().answers_bytes, 0u);
}

TEST_F(GrpcServerSessionTest, LastMessagesAreSentAlthoughTheQueueIsFull) {
  Open({.http2 = {.connection_queue_bytes_max = 100'000}});
  for (const uint32_t stream : {1, 3, 5}) {
    session_->Receive(frames::Unary(stream, "/keel.test.Echo/Never", "q"), kNowUs);
  }
  ASSERT_EQ(log_.waiting.size(), 3u);
  log_.waiting[0].Reply(Payload::Of(std::string(300'000, 'a')));
  log_.waiting[1].Reply(Payload::Of("done"));
  log_.waiting[2].Reply(Payload::Of(std::string(300'000, 'c')));
  Collect();
  EXPECT_EQ(answers_[3].Status(), "0 ");
  session_->Receive(OpenWindows({1, 5}), kNowUs);
  Collect();
  EXPECT_EQ(answers_[1].Status(), "0 ");
  EXPECT_EQ(answers_[5].Status(), "0 ");
  EXPECT_EQ(answers_[5].data.size(), 300'005u);
}

TEST_F(GrpcServerSessionTest, ADroppedResponseDoesNotLookLikeARefusal) {
  Open({.http2 = {.last_queue_bytes_max = 100'000}});
  for (const uint32_t stream : {1, 3}) {
    session_->Receive(frames::Unary(stream, "/keel.test.Echo/Never", "q"), kNowUs);
  }
  for (const ServerCall& call : log_.waiting) call.Reply(Payload::Of(std::string(200'000, 'a')));
  Collect();
  EXPECT_TRUE(answers_[3].Status().starts_with("14 the response was dropped"))
      << answers_[3].Status();
}

TEST_F(GrpcServerSessionTest, UnfinishedRequestsAreBounded) {
  Open({.message_bytes_max = 30'000, .requests_bytes_max = 100'000});
  const std::string message = frames::Message(std::string(30'000, 'm'));
  for (uint32_t stream = 1; stream <= 39; stream += 2) {
    session_->Receive(frames::Headers(stream, frames::GrpcRequest("/keel.test.Echo/Unary")) +
                          frames::Data(stream, message.substr(0, 10'000)),
                      kNowUs);
  }
  Collect();
  // The announced sizes of three requests fit, so these three can always be completed.
  EXPECT_EQ(answers_[7].Status(), "8 too many requests on this connection are incomplete");
  EXPECT_EQ(session_->calls(), 3u);
  EXPECT_EQ(session_->memory_usage().requests_bytes, 30'000u);
  for (const uint32_t stream : {5, 1}) {
    session_->Receive(frames::Data(stream, message.substr(10'000, 10'000)), kNowUs);
    session_->Receive(frames::Data(stream, message.substr(20'000), frames::kEndStream), kNowUs);
    Collect();
    EXPECT_EQ(answers_[stream].Status(), "0 ");
  }
  EXPECT_EQ(session_->memory_usage().requests_bytes, 10'000u);
  session_->Receive(frames::RstStream(3, 8), kNowUs);
  EXPECT_EQ(session_->memory_usage().requests_bytes, 0u);
  SendRequest(frames::Unary(41, "/keel.test.Echo/Unary", "there is room again"), 41);
  EXPECT_EQ(answers_[41].Status(), "0 ");
}

TEST_F(GrpcServerSessionTest, UnfinishedMessagesOfStreamsAreBounded) {
  Open({.message_bytes_max = 30'000, .requests_bytes_max = 35'000});
  const std::string message = frames::Message(std::string(15'000, 'm'));
  for (uint32_t stream = 1; stream <= 9; stream += 2) {
    session_->Receive(frames::Headers(stream, frames::GrpcRequest("/keel.test.Echo/Upload")) +
                          frames::Data(stream, message.substr(0, 10'000)),
                      kNowUs);
  }
  Collect();
  EXPECT_EQ(answers_[7].Status(), "8 too many requests on this connection are incomplete");
  EXPECT_EQ(session_->memory_usage().requests_bytes, 30'000u);
  session_->Receive(frames::Data(1, message.substr(10'000)) + frames::RstStream(3, 8), kNowUs);
  EXPECT_EQ(session_->memory_usage().requests_bytes, 10'000u);
}

TEST_F(GrpcServerSessionTest, CountsTheHeadersOfOpenCalls) {
  Open();
  EXPECT_EQ(session_->memory_usage().total(), 0u);
  const std::string long_value(10'000, 'x');
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Unary");
  fields.push_back({"x-long", long_value});
  for (uint32_t i = 0; i < 100; ++i) {
    session_->Receive(frames::Headers(1 + 2 * i, fields), kNowUs);
  }
  EXPECT_GE(session_->memory_usage().total(), 1'000'000u);
  for (uint32_t i = 0; i < 100; ++i) session_->Receive(frames::RstStream(1 + 2 * i, 8), kNowUs);
  Collect();
  EXPECT_EQ(session_->memory_usage().total(), 0u);
}

TEST_F(GrpcServerSessionTest, RefusesMoreBytesThanAUnaryRequestAnnounced) {
  const Answer answer =
      SendRequest(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Unary")) +
                  frames::Data(1, frames::Message("short") + "and more"));
  EXPECT_EQ(answer.Status(), "13 a unary request carries more than one message");
}

TEST_F(GrpcServerSessionTest, ARequestOfTheLargestSizeAlwaysFits) {
  Open({.message_bytes_max = 30'000, .requests_bytes_max = 100});
  const std::string message = frames::Message(std::string(30'000, 'm'));
  session_->Receive(frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Unary")) +
                        frames::Data(1, message.substr(0, 15'000)) +
                        frames::Data(1, message.substr(15'000, 15'000)) +
                        frames::Data(1, message.substr(30'000), frames::kEndStream),
                    kNowUs);
  Collect();
  EXPECT_EQ(answers_[1].Status(), "0 ");
}

TEST_F(GrpcServerSessionTest, RequestsWaitWhileTooManyResponsesDo) {
  OpenWithTooManyAnswers();
  for (const uint32_t stream : {3, 5, 7}) {
    session_->Receive(frames::Unary(stream, "/keel.test.Echo/Unary", std::to_string(stream)),
                      kNowUs);
  }
  session_->Receive(frames::RstStream(5, 8), kNowUs);
  Collect();
  EXPECT_EQ(log_.unary, 0u);
  // Nothing can be sent, and the session must not keep asking for a flush.
  EXPECT_EQ(session_->calls(), 2u);
  const int wanted = host_.wanted;
  Collect();
  EXPECT_EQ(host_.wanted, wanted);
  session_->Receive(OpenWindows({1}), kNowUs);
  Collect();
  EXPECT_EQ(log_.unary, 2u);
  EXPECT_GT(host_.wanted, wanted);
  EXPECT_EQ(answers_[1].data.size(), 300'005u);
  EXPECT_EQ(answers_[3].data, frames::Message("3"));
  EXPECT_EQ(answers_[7].data, frames::Message("7"));
  EXPECT_EQ(session_->calls(), 0u);
}

TEST_F(GrpcServerSessionTest, CancelledRequestsDoNotRun) {
  OpenWithTooManyAnswers();
  for (uint32_t stream = 3; stream < 400; stream += 2) {
    session_->Receive(frames::Unary(stream, "/keel.test.Echo/Unary", "q"), kNowUs);
    if (stream % 20 != 3) session_->Receive(frames::RstStream(stream, 8), kNowUs);
  }
  session_->Receive(OpenWindows({1}), kNowUs);
  Collect();
  EXPECT_EQ(log_.unary, 20u);
  EXPECT_EQ(session_->calls(), 0u);
}

TEST_F(GrpcServerSessionTest, AWaitingRequestKeepsItsDeadline) {
  OpenWithTooManyAnswers();
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Unary");
  fields.push_back({"grpc-timeout", "1S"});
  session_->Receive(
      frames::Headers(3, fields) + frames::Data(3, frames::Message("q"), frames::kEndStream),
      kNowUs);
  session_->OnTime(kNowUs + 1'000'000);
  Collect();
  EXPECT_EQ(answers_[3].Status(), "4 the call's deadline has passed");
  session_->Receive(OpenWindows({1}), kNowUs);
  Collect();
  EXPECT_EQ(log_.unary, 0u);
}

TEST_F(GrpcServerSessionTest, ADeadlineEndsACallWhoseDataIsNotRead) {
  Open();
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Count");
  fields.push_back({"grpc-timeout", "1S"});
  session_->Receive(frames::Headers(1, fields) +
                        frames::Data(1, frames::Message("1000 10000"), frames::kEndStream),
                    kNowUs);
  (void)Take(session_.get());
  EXPECT_GT(session_->http2().queued_bytes(), 0u);
  session_->OnTime(kNowUs + 1'000'000);
  Collect();
  EXPECT_TRUE(answers_[1].reset);
  EXPECT_EQ(session_->http2().queued_bytes(), 0u);
  EXPECT_EQ(log_.open, 0u);
}

// Dashboards compute the open calls as started minus ended.

}  // namespace
}  // namespace keel::net
