// Tests of a connection, with a stream and an executor that the test controls.
#include "net/transport/connection.h"

#include <gtest/gtest.h>

#include <array>

#include "net/transport/grpc_client_session.h"
#include "net/transport/server_session.h"
#include "tests/unit/net/fake_stream.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/manual_executor.h"
#include "tests/unit/net/sans_io.h"
#include "tests/unit/net/test_service.h"

namespace keel::net {
namespace {

class ConnectionTest : public testing::Test {
 protected:
  ConnectionTest() {
    AddTestService(&methods_, &log_);
    AddTestPages(&pages_);
    Connect();
  }

  void Connect(size_t slice_bytes_max = std::string_view::npos) {
    connection_ = MakeConnection(&line_, slice_bytes_max);
  }

  std::unique_ptr<Connection> MakeConnection(Line* line,
                                             size_t slice_bytes_max = std::string_view::npos) {
    return std::make_unique<Connection>(
        std::make_unique<FakeStream>(line),
        Connection::Environment{.executor = &executor_,
                                .clock = &executor_,
                                .receive_buffer = buffer_,
                                .on_closed = [this](const Status& why) { closed_ = why; },
                                .turns = &turns_,
                                .slow_reads = &slow_reads_,
                                .slice_bytes_max = slice_bytes_max},
        [this](SessionHost* host, std::string_view peer) {
          return std::make_unique<ServerSession>(
              options_,
              ServerSession::Environment{&methods_, &pages_, &registry_, host, std::string(peer)},
              executor_.MonotonicUs());
        });
  }

  // Adds a page that takes 200 us, and returns a request for it.
  std::string ExpensiveRequest() {
    pages_.Add({.method = "GET", .path = "/slow"}, [this](HttpCall call, const HttpRequest&) {
      executor_.Spend(200);
      ++expensive_requests_;
      call.Respond({.body = "done"});
    });
    return "GET /slow HTTP/1.1\r\nHost: me\r\n\r\n";
  }

  // After these turns, the connection no longer counts as new.
  void TakeShortTurns() {
    for (int i = 0; i < 2; ++i) Arrive("GET /health HTTP/1.1\r\nHost: me\r\n\r\n");
    line_.outgoing.clear();
  }

  void Arrive(const std::string& bytes) {
    line_.incoming += bytes;
    Readable();
  }
  void Readable() {
    if (!std::exchange(line_.waits_readable, false) || line_.owner == nullptr) return;
    line_.owner->OnReadable();
    executor_.Run();
  }
  void Writable(size_t bytes) {
    line_.writable_bytes = bytes;
    if (!std::exchange(line_.waits_writable, false) || line_.owner == nullptr) return;
    line_.owner->OnWritable();
    executor_.Run();
  }

  ManualExecutor executor_;
  TurnQueue turns_{&executor_, &executor_};
  TurnQueue slow_reads_{&executor_, &executor_, /*pause_us=*/2'000};
  int expensive_requests_ = 0;
  TestServiceLog log_;
  MethodTable methods_;
  HttpTable pages_;
  CallRegistry registry_;
  ServerSessionOptions options_;
  Line line_;
  std::array<char, 4096> buffer_;
  Status closed_;
  std::unique_ptr<Connection> connection_;
};

TEST_F(ConnectionTest, SendsTheResponsesOfManyStreamsInOneWrite) {
  std::string requests = frames::Preface();
  for (uint32_t i = 0; i < 50; ++i) {
    requests += frames::Unary(1 + 2 * i, "/keel.test.Echo/Never", "q");
  }
  while (!requests.empty()) {
    Arrive(requests.substr(0, 4096));
    requests.erase(0, std::min<size_t>(requests.size(), 4096));
  }
  ASSERT_EQ(log_.waiting.size(), 50u);
  line_.writes = 0;
  for (const ServerCall& call : log_.waiting) call.Reply(Payload::Of("answer"));
  EXPECT_EQ(line_.writes, 0) << "the connection wrote from inside Reply";
  executor_.Run();
  EXPECT_EQ(line_.writes, 1);
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kData).size(), 50u);
}

// The slow handler stands for the time that nghttp2 needs to look up streams whose ids collide.
TEST_F(ConnectionTest, ReadsSlowlyIfEachFrameTakesLongBesideManyStreams) {
  int served = 0;
  methods_.AddUnary("/slow/Call", [&](ServerCall call, auto&&...) {
    executor_.Spend(1'000);
    ++served;
    call.Reply(Payload::Of(""));
  });
  uint32_t stream = 1;
  const auto serve_at_once = [&](int count) {
    served = 0;
    for (int i = 0; i < count; ++i, stream += 2) Arrive(frames::Unary(stream, "/slow/Call", ""));
    return served;
  };
  Arrive(frames::Preface());
  EXPECT_EQ(serve_at_once(100), 100);
  for (int i = 0; i < 1'000; ++i, stream += 2) {
    Arrive(frames::Unary(stream, "/keel.test.Echo/Never", ""));
  }
  ASSERT_EQ(log_.waiting.size(), 1'000u);
  EXPECT_EQ(serve_at_once(10), 10);
  EXPECT_LT(serve_at_once(100), 50);
  while (!line_.incoming.empty()) {
    executor_.Pass(2'000);
    Readable();
  }
  executor_.Pass(2'000);
  EXPECT_EQ(served, 100);
}

TEST_F(ConnectionTest, RespondsBetweenTwoSlicesOfTheInput) {
  const std::string many = frames::Preface() + frames::Unary(1, "/keel.test.Echo/Unary", "one") +
                           std::string(frames::Unary(3, "/keel.test.Echo/Unary", "two"));
  Arrive(many);
  EXPECT_EQ(line_.writes, 1);
  connection_.reset();
  line_ = {};
  Connect(many.size() / 2 + 1);
  Arrive(many);
  EXPECT_EQ(line_.writes, 2);
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kData).size(), 2u);
}

TEST_F(ConnectionTest, WaitsWhileTheSocketIsFull) {
  line_.writable_bytes = 0;
  Arrive(frames::Preface() + frames::Unary(1, "/keel.test.Echo/Unary", "hello"));
  executor_.Run();
  EXPECT_TRUE(line_.waits_writable);
  EXPECT_EQ(line_.outgoing, "");
  while (line_.waits_writable) Writable(7);
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kData).size(), 1u);
  EXPECT_TRUE(line_.waits_readable) << "the connection must keep reading while its socket is full";
}

TEST_F(ConnectionTest, SendsItsWaitingOutputWhenThePeerClosesItsSide) {
  line_.writable_bytes = 0;
  Arrive("GET /health HTTP/1.1\r\nHost: me\r\n\r\n");
  line_.writable_bytes = SIZE_MAX;
  line_.peer_closed = true;
  Readable();
  EXPECT_TRUE(line_.closed);
  EXPECT_TRUE(line_.outgoing.starts_with("HTTP/1.1 200 OK")) << line_.outgoing;
}

TEST_F(ConnectionTest, PipelinedHttpRequestsWaitInTheSocketWhileTheClientReadsNothing) {
  const std::string request = "GET /health HTTP/1.1\r\nHost: me\r\n\r\n";
  const size_t count = 10'000;
  line_.writable_bytes = 0;
  for (size_t i = 0; i < count; ++i) {
    Arrive(request);
    const Session::MemoryUsage memory = connection_->memory_usage();
    ASSERT_LE(memory.requests_bytes + memory.answers_bytes, 200'000u) << "after " << i;
  }
  // When the client reads again, it gets every response.
  while (line_.waits_writable || !line_.incoming.empty()) {
    Writable(100'000);
    Readable();
  }
  size_t answers = 0;
  for (size_t at = line_.outgoing.find("200 OK"); at != std::string::npos;
       at = line_.outgoing.find("200 OK", at + 1)) {
    ++answers;
  }
  EXPECT_EQ(answers, count);
}

TEST_F(ConnectionTest, ReadsOnlySomeBuffersPerTurn) {
  line_.reads_max_bytes = buffer_.size();
  line_.incoming = frames::Preface() + frames::WindowUpdate(0, 1);
  for (uint32_t i = 0; i < 400; ++i) {
    line_.incoming += frames::Unary(1 + 2 * i, "/keel.test.Echo/Unary", "q");
  }
  Readable();  // the first turn reads less
  const size_t before = line_.incoming.size();
  Readable();
  EXPECT_EQ(before - line_.incoming.size(), 4 * buffer_.size());
  while (!line_.incoming.empty()) Readable();
  EXPECT_EQ(log_.unary, 400u);
}

TEST_F(ConnectionTest, ReadsLittleAtATimeIfTheRequestsAreExpensive) {
  const std::string request = ExpensiveRequest();
  for (int i = 0; i < 1'000; ++i) line_.incoming += request;
  Readable();
  EXPECT_LE(expensive_requests_, 512 / static_cast<int>(request.size()) + 1);
  while (!line_.incoming.empty()) Readable();
  EXPECT_EQ(expensive_requests_, 1'000);
}

TEST_F(ConnectionTest, AShortRequestWaitsForOneBusyConnectionAndNotForAll) {
  const std::string request = ExpensiveRequest();
  TakeShortTurns();
  std::array<Line, 100> busy;
  std::vector<std::unique_ptr<Connection>> connections;
  for (Line& line : busy) {
    for (int i = 0; i < 1'000; ++i) line.incoming += request;
    connections.push_back(MakeConnection(&line));
  }
  const auto run_loop_once = [&] {
    executor_.RunBatch();
    for (Line& line : busy) {
      if (std::exchange(line.waits_readable, false)) line.owner->OnReadable();
    }
  };
  for (int i = 0; i < 200; ++i) run_loop_once();
  const int before = expensive_requests_;
  line_.incoming = "GET /health HTTP/1.1\r\nHost: me\r\n\r\n";
  run_loop_once();
  line_.owner->OnReadable();
  EXPECT_TRUE(line_.outgoing.starts_with("HTTP/1.1 200 OK"));
  EXPECT_GT(expensive_requests_, before);
  EXPECT_LE(expensive_requests_ - before, 512 / static_cast<int>(request.size()) + 1);
}

TEST_F(ConnectionTest, AShortRequestDoesNotWaitForAllNewConnections) {
  const std::string request = ExpensiveRequest();
  TakeShortTurns();
  std::array<Line, 100> fresh;
  std::vector<std::unique_ptr<Connection>> connections;
  for (Line& line : fresh) connections.push_back(MakeConnection(&line));
  executor_.Run();
  for (Line& line : fresh) {
    line.incoming = request;
    line.owner->OnReadable();
  }
  line_.incoming = "GET /health HTTP/1.1\r\nHost: me\r\n\r\n";
  line_.owner->OnReadable();
  EXPECT_TRUE(line_.outgoing.starts_with("HTTP/1.1 200 OK"));
  EXPECT_EQ(expensive_requests_, 0);
  executor_.Run();
  EXPECT_EQ(expensive_requests_, 100);
}

TEST_F(ConnectionTest, RespondsThoughThereIsNothingToReadWhenItsTurnComes) {
  HttpCall later;
  pages_.Add({.method = "GET", .path = "/later"},
             [&](HttpCall call, const HttpRequest&) { later = call; });
  const std::string request = ExpensiveRequest();
  for (int i = 0; i < 1'000; ++i) line_.incoming += request;
  while (!line_.incoming.empty()) Readable();
  Arrive("GET /later HTTP/1.1\r\nHost: me\r\n\r\n");
  line_.outgoing.clear();
  later.Respond({.body = "done"});
  line_.owner->OnReadable();
  executor_.Run();
  EXPECT_TRUE(line_.outgoing.ends_with("done"));
}

TEST_F(ConnectionTest, SingleSmallRequestsWaitForNoTurnEvenOnASlowMachine) {
  const std::string request = ExpensiveRequest();
  for (int i = 0; i < 20; ++i) Arrive(request);
  line_.incoming += request;
  line_.owner->OnReadable();
  EXPECT_EQ(expensive_requests_, 21);
}

TEST_F(ConnectionTest, ReadsSlowlyFromAClientThatRepeatsRefusedCalls) {
  Arrive(frames::Preface());
  for (uint32_t i = 0; i <= 10'000; ++i) {
    ASSERT_TRUE(connection_->session()->WantsInput());
    Arrive(frames::Unary(1 + 2 * i, "/keel.test.Echo/Fail", "\x08"));
  }
  EXPECT_FALSE(connection_->session()->WantsInput());
  executor_.Pass(1'000);
  Arrive(frames::Unary(30'001, "/keel.test.Echo/Unary", "q"));
  EXPECT_EQ(log_.unary, 1U);
}

TEST_F(ConnectionTest, ReadsSlowlyWhileTheInputIsFullOfResets) {
  std::string input = frames::Preface();
  for (uint32_t stream = 1; stream < 1'000; stream += 2) {
    input += frames::Unary(stream, "/keel.test.Echo/Unary", "q") + frames::RstStream(stream, 8);
  }
  Arrive(input);
  for (int i = 0; i < 100; ++i) Readable();
  EXPECT_LT(log_.unary, 50U);
  for (int i = 0; i < 100; ++i) executor_.Pass(2'000);
  Arrive(frames::Unary(1'001, "/keel.test.Echo/Unary", "q"));
  EXPECT_EQ(log_.unary, 501U);
}

TEST_F(ConnectionTest, EndsALongCallWhoseClientHasFilledTheInput) {
  bool is_gone = false;
  pages_.Add({.method = "GET", .path = "/lock"}, [&](HttpCall call, const HttpRequest&) {
    call.Subscribe({.on_gone = [&] { is_gone = true; }});
  });
  Arrive("GET /lock HTTP/1.1\r\nHost: me\r\n\r\n" + std::string(1'000'000, 'x'));
  for (int i = 0; i < 100; ++i) Readable();
  EXPECT_FALSE(is_gone);
  executor_.Pass(options_.http1.request_timeout_us);
  EXPECT_TRUE(is_gone);
  connection_.reset();
}

TEST_F(ConnectionTest, ReportsThatThePeerHasClosed) {
  Arrive(frames::Preface() + frames::Headers(1, frames::GrpcRequest("/keel.test.Echo/Chat")));
  EXPECT_EQ(log_.open, 1u);
  line_.peer_closed = true;
  Readable();
  EXPECT_EQ(closed_, Unavailable("closed by the peer"));
  EXPECT_EQ(log_.open, 0u);
  EXPECT_TRUE(line_.closed);
  EXPECT_EQ(executor_.timers(), 0u);
}

TEST_F(ConnectionTest, EnforcesDeadlinesByItsClock) {
  std::vector<Metadata::Field> fields = frames::GrpcRequest("/keel.test.Echo/Never");
  fields.push_back({"grpc-timeout", "30m"});
  Arrive(frames::Preface() + frames::Headers(1, fields) +
         frames::Data(1, frames::Message("q"), frames::kEndStream));
  executor_.Pass(29'000);
  EXPECT_TRUE(log_.waiting.at(0).IsOpen());
  executor_.Pass(1'000);
  EXPECT_FALSE(log_.waiting.at(0).IsOpen());
}

TEST_F(ConnectionTest, ARequestThatArrivedInTimeButIsReadLateIsServed) {
  line_.incoming = "GET /health HTTP/1.1\r\nHost: me\r\n\r\n";
  executor_.Pass(options_.http1.request_timeout_us);
  EXPECT_TRUE(line_.outgoing.starts_with("HTTP/1.1 200 OK"));
  EXPECT_TRUE(closed_.ok()) << closed_;
}

TEST_F(ConnectionTest, ClosesWhenThePeerDoesNotAnswerAPing) {
  Arrive(frames::Preface());
  executor_.Pass(options_.grpc.http2.keepalive_interval_us);
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kPing).size(), 1u);
  executor_.Pass(options_.grpc.http2.keepalive_timeout_us);
  EXPECT_FALSE(closed_.ok());
  EXPECT_TRUE(line_.closed);
}

// The client's end of a connection whose server says nothing after its SETTINGS.
class SilentServerTest : public ConnectionTest {
 protected:
  SilentServerTest() {
    connection_.reset();
    line_ = {};
    connection_ = std::make_unique<Connection>(
        std::make_unique<FakeStream>(&line_),
        Connection::Environment{.executor = &executor_,
                                .clock = &executor_,
                                .receive_buffer = buffer_,
                                .on_closed = [](const Status&) {}},
        [this](SessionHost* host, std::string_view) {
          auto made = std::make_unique<GrpcClientSession>(client_, host, executor_.MonotonicUs());
          session_ = made.get();
          return made;
        });
    Arrive(frames::Encode({.type = frames::kSettings}));
  }
  ~SilentServerTest() override { connection_.reset(); }

  StreamId StartCall(uint64_t deadline_us) {
    std::unique_ptr<CallObserver> observer = Observe(&call_);
    return *session_->Start({.options = {.path = "/a.B/C"}, .deadline_us = deadline_us}, &observer,
                            executor_.MonotonicUs());
  }

  const GrpcClientOptions client_;
  GrpcClientSession* session_ = nullptr;
  CallLog call_;
};

TEST_F(SilentServerTest, CallsEndSoonAfterThePingAlthoughTheSocketTakesBytesUntilItIsFull) {
  const StreamId stream = StartCall(0);
  for (uint64_t second = 0; second * 1'000'000 < client_.http2.keepalive_interval_us; ++second) {
    (void)session_->Write(stream, Payload::Of(std::string("renewal")));
    executor_.Pass(1'000'000);
  }
  line_.writable_bytes = 0;
  (void)session_->Write(stream, Payload::Of(std::string("renewal")));
  executor_.Pass(client_.http2.keepalive_timeout_us);
  executor_.Pass(1'000'000);
  EXPECT_TRUE(line_.closed);
  EXPECT_EQ(call_.status.code(), Code::kUnavailable);
  EXPECT_TRUE(call_.status.message().starts_with("keepalive")) << call_.status;
}

TEST_F(SilentServerTest, ClosesAlthoughTheLastCallTimesOutBeforeThePing) {
  executor_.Pass(client_.http2.keepalive_interval_us);
  StartCall(executor_.MonotonicUs() + 1'000);
  executor_.Pass(500);
  executor_.Pass(500);
  EXPECT_EQ(call_.status.code(), Code::kDeadlineExceeded);
  EXPECT_FALSE(line_.closed);
  executor_.Pass(client_.http2.keepalive_timeout_us);
  EXPECT_TRUE(line_.closed);
}

TEST_F(ConnectionTest, ClosesWhenThePeerDoesNotReadTheGoAway) {
  Arrive(frames::Preface());
  line_.writable_bytes = 0;
  std::string pings;
  for (int i = 0; i < 10; ++i) pings += frames::Ping();
  Arrive(pings);
  EXPECT_TRUE(closed_.ok());
  executor_.Pass(1'000'000);
  EXPECT_EQ(closed_, Unavailable("the peer did not read the final data in time"));
}

TEST_F(ConnectionTest, SendsItsLastReplyForAsLongAsThePeerReads) {
  pages_.Add({.method = "GET", .path = "/large"}, [](HttpCall call, const HttpRequest&) {
    call.Respond({.body = std::string(100'000, 'x')});
  });
  line_.writable_bytes = 0;
  Arrive("GET /large HTTP/1.1\r\nHost: me\r\nConnection: close\r\n\r\n");
  for (int read = 0; read < 10; ++read) {
    executor_.Pass(10'000'000);
    ASSERT_TRUE(closed_.ok()) << closed_;
    Writable(1'000);
  }
  EXPECT_EQ(line_.outgoing.size(), 10'000u);
  executor_.Pass(30'000'000);
  EXPECT_EQ(closed_, Unavailable("the peer did not read the final data in time"));
}

TEST_F(ConnectionTest, SendsAGoAwayAndCloses) {
  Arrive(frames::Preface());
  std::string pings;
  for (int i = 0; i < 10; ++i) pings += frames::Ping();
  Arrive(pings);
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kGoAway).size(), 1u);
  EXPECT_FALSE(closed_.ok());
}

TEST_F(ConnectionTest, ADrainClosesAfterTheLastCall) {
  Arrive(frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q"));
  connection_->StartDrain();
  executor_.Pass(5'000'000);
  EXPECT_TRUE(closed_.ok());
  log_.waiting.at(0).Reply(Payload::Of("done"));
  executor_.Run();
  EXPECT_FALSE(closed_.ok());
  EXPECT_EQ(frames::Of(frames::Parse(line_.outgoing), frames::kData).size(), 1u);
}

TEST_F(ConnectionTest, MayBeDestroyedWhileItsTasksWait) {
  Arrive(frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q"));
  log_.waiting.at(0).Reply(Payload::Of("done"));
  connection_.reset();
  executor_.Pass(100'000'000);
  log_.waiting.at(0).Reply(Payload::Of("late"));
}

}  // namespace
}  // namespace keel::net
