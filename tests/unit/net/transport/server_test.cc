// Tests of a server and its clients on real sockets of 127.0.0.1: limits, drains and reconnects.
#include "net/transport/server.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <set>

#include "net/close_reasons.h"
#include "net/io/tcp.h"
#include "net/transport/asio_channel.h"
#include "tests/unit/net/frames.h"
#include "tests/unit/net/polled_clock.h"
#include "tests/unit/net/sans_io.h"
#include "tests/unit/net/test_service.h"

namespace keel::net {
namespace {

// A client without a protocol: it sends the given bytes and records what it receives.
class RawClient final : private StreamOwner {
 public:
  RawClient(EventLoop* executor, const Address& address, std::string says, bool reads = true)
      : says_(std::move(says)),
        connector_(executor, address, [this, reads](Result<std::unique_ptr<ByteStream>> stream) {
          if (!stream.ok()) {
            closed = true;
            return;
          }
          stream_ = std::move(stream).value();
          stream_->SetOwner(this);
          const std::string_view all = says_;
          if (!all.empty()) (void)stream_->Write({&all, 1});
          if (reads) stream_->WaitReadable();
        }) {}

  std::string received;
  bool closed = false;

 private:
  void OnReadable() override {
    std::array<char, 4096> buffer;
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) {
      closed = true;
      return;
    }
    received.append(buffer.data(), outcome.bytes);
    stream_->WaitReadable();
  }
  void OnWritable() override {}

  std::string says_;
  std::unique_ptr<ByteStream> stream_;
  TcpConnector connector_;
};

class ServerTest : public testing::Test {
 protected:
  ServerTest() {
    AddTestService(&methods_, &log_);
    AddTestPages(&pages_);
  }

  void StartServer(ServerOptions options = {}) {
    if (options.address.path.empty()) options.address.port = reserved_.port;
    auto server = Server::Start(&executor_, std::move(options), {&methods_, &pages_});
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = std::move(server).value();
  }
  std::unique_ptr<AsioChannel> Dial(AsioChannelOptions options = {}) {
    options.address = server_->address();
    return std::make_unique<AsioChannel>(&executor_, std::move(options));
  }
  void RunUntil(const std::function<bool()>& done) { clock_.RunUntil(&executor_, done); }
  UnaryResult SendRequest(Channel* channel, CallOptions options, std::string request) {
    UnaryResult result;
    bool done = false;
    CallUnary(channel, std::move(options), Payload::Of(std::move(request)), [&](UnaryResult got) {
      result = std::move(got);
      done = true;
    });
    RunUntil([&] { return done; });
    return result;
  }
  static CallOptions Unary() { return {.path = "/keel.test.Echo/Unary"}; }

  // No other program can take this port while a test keeps its server stopped.
  const ReservedPort reserved_ = ReservePort("127.0.0.1").value();
  PolledClock clock_;
  EventLoop executor_{&clock_};
  TestServiceLog log_;
  MethodTable methods_;
  HttpTable pages_;
  std::unique_ptr<Server> server_;
};

// Two servers share an address. The test's thread runs both of their loops.
class ServerGroupTest : public ServerTest {
 protected:
  void StartServers(ServerOptions options = {}) {
    options.group = std::make_shared<ServerGroup>(std::vector{&executor_, &other_loop_});
    other_ = Server::Start(&other_loop_, options, {&methods_, &pages_}).value();
    StartServer(options);
  }
  void RunBothUntil(const std::function<bool()>& done) {
    RunUntil([&] {
      other_loop_.RunReady();
      return done();
    });
  }
  // Adds a client whose call waits in log_.waiting. It reads no reply.
  void AddCaller() {
    clients_.push_back(std::make_unique<RawClient>(
        &executor_, server_->address(),
        frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q")));
    RunBothUntil([&] { return log_.waiting.size() == clients_.size(); });
  }

  EventLoop other_loop_{&clock_};
  std::unique_ptr<Server> other_;
  std::vector<std::unique_ptr<RawClient>> clients_;
};

TEST_F(ServerGroupTest, GivesAConnectionToTheServerWithTheFewest) {
  StartServers();
  for (int i = 0; i < 6; ++i) AddCaller();
  EXPECT_EQ(other_->counts().open, 3u);
  for (const int i : {1, 3, 5}) clients_[i].reset();
  RunBothUntil([&] { return other_->counts().open == 0; });
  for (int i = 0; i < 3; ++i) AddCaller();
  EXPECT_EQ(other_->counts().open, 3u);
}

TEST_F(ServerGroupTest, CountsTheSocketsThatABusyServerHasNotTakenYet) {
  StartServers();
  for (int i = 0; i < 6; ++i) {
    clients_.push_back(std::make_unique<RawClient>(&executor_, server_->address(), ""));
  }
  RunUntil([&] { return server_->counts().open == 3; });
  RunBothUntil([&] { return server_->counts().open + other_->counts().open == 6; });
  EXPECT_EQ(other_->counts().open, 3u);
}

TEST_F(ServerGroupTest, LimitsTheConnectionsOfAllServersTogether) {
  StartServers({.connections_max = 2});  // and one in the overflow area of each server
  for (int i = 0; i < 10; ++i) AddCaller();
  RunBothUntil([&] { return server_->counts().open + other_->counts().open == 4; });
  EXPECT_EQ(server_->counts().refused + other_->counts().refused, 6u);
  EXPECT_TRUE(log_.waiting[0].IsOpen() && log_.waiting[1].IsOpen()) << "established calls stay";
}

TEST_F(ServerGroupTest, APartlySentReplyCountsWithAllItsMemory) {
  StartServers();
  AddCaller();
  log_.waiting[0].Reply(Payload::Of(std::string(70'000, 'x')));
  RunBothUntil([&] { return clients_[0]->received.size() > 65'535; });
  EXPECT_GT(server_->counts().memory.total(), 70'000u);
}

TEST_F(ServerGroupTest, AServerMayUseTheMemoryOfAnotherUntilThatNeedsIt) {
  StartServers({.held_bytes_max = 8'000'000});
  for (int i = 0; i < 2; ++i) AddCaller();
  log_.waiting[0].Reply(Payload::Of(std::string(7'000'000, 'x')));
  const uint64_t until_us = clock_.MonotonicUs() + 50'000;
  RunBothUntil([&] { return clock_.MonotonicUs() >= until_us; });
  EXPECT_EQ(server_->counts().open, 1u);
  log_.waiting[1].Reply(Payload::Of(std::string(5'000'000, 'x')));
  RunBothUntil([&] { return clients_[0]->closed; });
  EXPECT_EQ(other_->counts().open, 1u);
}

TEST_F(ServerGroupTest, ClosesASocketThatReachesADrainedServer) {
  StartServers();
  AddCaller();
  other_->Drain(0, [] {});
  RawClient late(&executor_, server_->address(), "");
  RunBothUntil([&] { return late.closed; });
  EXPECT_EQ(other_->counts().accepted, 0u);
}

TEST_F(ServerTest, ServesBothProtocolsOnOnePort) {
  StartServer();
  RawClient probe(&executor_, server_->address(), "GET /health HTTP/1.1\r\nHost: me\r\n\r\n");
  RunUntil([&] { return probe.received.ends_with("}"); });
  EXPECT_TRUE(probe.received.starts_with("HTTP/1.1 200 OK"));
  const auto channel = Dial();
  EXPECT_EQ(SendRequest(channel.get(), Unary(), "hi").response, "hi");
  EXPECT_EQ(server_->counts().accepted, 2u);
}

TEST_F(ServerTest, ReportsThatItsPortIsTaken) {
  StartServer();
  auto second = Server::Start(&executor_, {.address = server_->address()}, {&methods_, &pages_});
  EXPECT_EQ(second.status().code(), Code::kUnavailable);
  EXPECT_NE(second.status().message().find("Address already in use"), std::string::npos);
  auto nameless = Server::Start(&executor_, {.address = {.host = "nowhere"}}, {&methods_, &pages_});
  EXPECT_EQ(nameless.status().code(), Code::kInvalidArgument);
}

TEST_F(ServerTest, ServesAUnixSocket) {
  const std::string path = testing::TempDir() + "keel_net_" + std::to_string(::getpid());
  // The socket file stands for one that a killed process has left.
  ASSERT_EQ(::mknod(path.c_str(), S_IFSOCK | 0600, 0), 0);
  StartServer({.address = {.path = path}});
  RawClient probe(&executor_, server_->address(), "GET /health HTTP/1.1\r\nHost: me\r\n\r\n");
  RunUntil([&] { return probe.received.ends_with("}"); });
  EXPECT_EQ(SendRequest(Dial().get(), Unary(), "hi").response, "hi");
  auto second = Server::Start(&executor_, {.address = {.path = path}}, {&methods_, &pages_});
  EXPECT_EQ(second.status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(SendRequest(Dial().get(), Unary(), "still").response, "still");
  server_.reset();
  EXPECT_NE(::access(path.c_str(), F_OK), 0) << "the server removes its socket file";
  AsioChannel late(&executor_, {.address = {.path = path}});
  EXPECT_EQ(SendRequest(&late, Unary(), "hi").status.code(), Code::kUnavailable);
}

TEST_F(ServerTest, KeepsAFileThatIsNotASocket) {
  const std::string path = testing::TempDir() + "keel_file_" + std::to_string(::getpid());
  std::ofstream(path) << "words";
  const auto listen = [&](const std::string& at) {
    return TcpListener::Listen(&executor_, {.address = {.path = at}}, nullptr).status();
  };
  EXPECT_EQ(listen(path).code(), Code::kFailedPrecondition);
  EXPECT_EQ(::unlink(path.c_str()), 0);
  EXPECT_EQ(listen(std::string(200, 'x')).code(), Code::kInvalidArgument);
}

TEST_F(ServerTest, AtItsLimitReplacesTheOldestIdleConnection) {
  StartServer({.connections_max = 1});  // and one in the overflow area
  RawClient first(&executor_, server_->address(), "");
  RawClient second(&executor_, server_->address(), "");
  RunUntil([&] { return server_->counts().open == 2; });
  RawClient third(&executor_, server_->address(), "");
  RunUntil([&] { return first.closed; });
  EXPECT_EQ(server_->counts().refused, 1u);
  EXPECT_FALSE(second.closed || third.closed);
}

TEST_F(ServerTest, ClosesTheLargestConnectionsWhenAllHoldTooMuchMemory) {
  constexpr size_t kHeldBytesMax = 8'000'000;
  constexpr size_t kClients = 20;
  std::vector<std::string> cuts;
  StartServer({.held_bytes_max = kHeldBytesMax,
               .on_cut = [&](std::string_view, const Session::CloseReason& close_reason) {
                 cuts.emplace_back(close_reason.word);
               }});
  std::vector<std::unique_ptr<RawClient>> clients;
  for (size_t i = 0; i < kClients; ++i) {
    clients.push_back(std::make_unique<RawClient>(
        &executor_, server_->address(),
        frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q"), false));
  }
  RunUntil([&] { return log_.waiting.size() == kClients; });
  for (size_t i = 0; i < kClients; ++i) {
    log_.waiting[i].Reply(Payload::Of(std::string(i < 5 ? 100'000 : 1'000'000, 'x')));
  }
  const auto channel = Dial();
  EXPECT_EQ(SendRequest(channel.get(), Unary(), "beside").response, "beside");
  EXPECT_LE(server_->counts().memory.total(), kHeldBytesMax);
  EXPECT_EQ(cuts, std::vector<std::string>(8, "memory_limit"))
      << "only as many connections are closed as necessary, and only large ones";
}

TEST_F(ServerTest, ClosesFurtherClientsAfterOneThatReadsNothing) {
  constexpr size_t kHeldBytesMax = 30'000'000;
  size_t cuts = 0;
  StartServer({.held_bytes_max = kHeldBytesMax,
               .on_cut = [&](std::string_view, const Session::CloseReason&) { ++cuts; }});
  // This client opens its window for the response but does not read it, so its socket fills up.
  const std::string room =
      frames::WindowUpdate(0, 100'000'000) + frames::WindowUpdate(1, 100'000'000);
  RawClient reads_nothing(&executor_, server_->address(),
                          frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q") + room,
                          false);
  RunUntil([&] { return log_.waiting.size() == 1; });
  log_.waiting[0].Reply(Payload::Of(std::string(25'000'000, 'x')));
  const uint64_t stalled_us = executor_.clock().MonotonicUs() + 1'100'000;
  RunUntil([&] { return executor_.clock().MonotonicUs() >= stalled_us; });
  // These clients do not open their windows. Together they exceed the limit even without the first
  // client.
  constexpr size_t kClients = 20;
  std::vector<std::unique_ptr<RawClient>> clients;
  for (size_t i = 0; i < kClients; ++i) {
    clients.push_back(std::make_unique<RawClient>(
        &executor_, server_->address(),
        frames::Preface() + frames::Unary(1, "/keel.test.Echo/Never", "q"), false));
  }
  RunUntil([&] { return log_.waiting.size() == 1 + kClients; });
  for (size_t i = 1; i <= kClients; ++i) {
    log_.waiting[i].Reply(Payload::Of(std::string(2'000'000, 'x')));
  }
  const auto channel = Dial();
  EXPECT_EQ(SendRequest(channel.get(), Unary(), "beside").response, "beside");
  EXPECT_LE(server_->counts().memory.total(), kHeldBytesMax);
  EXPECT_GE(cuts, 6u);
}

TEST_F(ServerTest, ReportsThatAcceptFailedAndTriesAgain) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  std::vector<Status> failures;
  StartServer({.on_accept_failed = [&](const Status& why) {
    EXPECT_EQ(::setrlimit(RLIMIT_NOFILE, &before), 0);
    EXPECT_EQ(server_->counts().open, 0u);
    failures.push_back(why);
  }});
  // The system completes the connection before the server accepts it.
  const int client = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in where{};
  where.sin_family = AF_INET;
  where.sin_port = htons(server_->address().port);
  where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  ASSERT_EQ(::connect(client, reinterpret_cast<const sockaddr*>(&where), sizeof(where)), 0);
  const rlimit none{.rlim_cur = 0, .rlim_max = before.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &none), 0);
  RunUntil([&] { return server_->counts().open == 1; });
  ::close(client);
  ASSERT_EQ(failures.size(), 1u);
  EXPECT_NE(failures[0].message().find("Too many open files"), std::string::npos) << failures[0];
}

TEST_F(ServerTest, ReportsWhichClientsItClosesAndWhy) {
  std::vector<std::string> cuts;
  StartServer({.on_cut = [&](std::string_view peer, const Session::CloseReason& close_reason) {
    EXPECT_TRUE(peer.starts_with("127.0.0.1:")) << peer;
    cuts.emplace_back(close_reason.word);
    EXPECT_EQ(std::count(std::begin(close_reasons::kAll), std::end(close_reasons::kAll),
                         close_reason.word),
              1);
  }});
  std::string pings = frames::Preface();
  for (int i = 0; i < 4; ++i) pings += frames::Ping();
  RawClient eager(&executor_, server_->address(), pings);
  RunUntil([&] { return eager.closed; });
  RawClient wrong(&executor_, server_->address(),
                  frames::Preface() + frames::Data(1, "of a stream that is not open"));
  RunUntil([&] { return wrong.closed; });
  {
    RawClient polite(&executor_, server_->address(), frames::Preface());
    RunUntil([&] { return !polite.received.empty(); });
  }
  RunUntil([&] { return server_->counts().open == 0; });
  EXPECT_EQ(cuts, (std::vector<std::string>{"too_many_pings", "protocol_error"}));
}

TEST_F(ServerTest, ClosesAnUnknownProtocolAndServesOthers) {
  StartServer();
  RawClient nonsense(&executor_, server_->address(), "\x16\x03\x01 no such protocol\r\n\r\n");
  RunUntil([&] { return nonsense.closed; });
  EXPECT_TRUE(nonsense.received.starts_with("HTTP/1.1 400"));
  const auto channel = Dial();
  EXPECT_TRUE(SendRequest(channel.get(), Unary(), "hi").status.ok());
}

TEST_F(ServerTest, ADrainLetsRunningCallsFinish) {
  StartServer();
  const auto channel = Dial();
  CallLog log;
  const ClientCallId call = channel->Start({.path = "/keel.test.Echo/Chat"}, Observe(&log));
  (void)channel->Write(call, Payload::Of("one"));
  RunUntil([&] { return log.messages.size() == 1; });
  bool drained = false;
  server_->Drain(3'600'000'000, [&] { drained = true; });
  (void)channel->Write(call, Payload::Of("two"));
  RunUntil([&] { return log.messages.size() == 2; });
  EXPECT_FALSE(drained);
  channel->CloseWrites(call);
  RunUntil([&] { return drained; });
  RunUntil([&] { return log.done > 0; });
  EXPECT_TRUE(log.status.ok()) << log.status;
  EXPECT_EQ(server_->counts().open, 0u);
  EXPECT_EQ(SendRequest(channel.get(), Unary(), "hi").status.code(), Code::kUnavailable);
}

TEST_F(ServerTest, ADrainClosesCallsThatDoNotFinishInTime) {
  StartServer();
  const auto channel = Dial();
  CallLog log;
  const ClientCallId call = channel->Start({.path = "/keel.test.Echo/Chat"}, Observe(&log));
  (void)channel->Write(call, Payload::Of("one"));
  RunUntil([&] { return log.messages.size() == 1; });
  bool drained = false;
  server_->Drain(1'000, [&] { drained = true; });
  RunUntil([&] { return drained && log.done > 0; });
  EXPECT_EQ(log.status.code(), Code::kUnavailable);
  EXPECT_FALSE(log.trailers.Find(kNeverSent).has_value());
  EXPECT_EQ(log_.cancelled, 1u);
}

TEST_F(ServerTest, AChannelReconnectsWhenItsServerIsBack) {
  StartServer();
  const auto channel = Dial({.backoff_us_min = 1'000, .backoff_us_max = 4'000});
  EXPECT_TRUE(SendRequest(channel.get(), Unary(), "hi").status.ok());
  server_.reset();
  RunUntil([&] { return channel->state() != AsioChannel::State::kReady; });
  const UnaryResult failed = SendRequest(channel.get(), Unary(), "hi");
  EXPECT_EQ(failed.status.code(), Code::kUnavailable);
  EXPECT_NE(failed.status.message().find("Connection refused"), std::string::npos) << failed.status;
  EXPECT_TRUE(failed.trailers.Find(kNeverSent).has_value());
  StartServer();
  RunUntil([&] { return channel->state() != AsioChannel::State::kBackoff; });
  EXPECT_EQ(SendRequest(channel.get(), Unary(), "again").response, "again");
}

TEST_F(ServerTest, ACallThatWaitsForAConnectionKeepsItsDeadline) {
  // The first connection fills the listener's queue, so the kernel does not answer the second.
  ASSERT_EQ(::listen(reserved_.socket.descriptor(), 0), 0);
  const Address address{.host = "127.0.0.1", .port = reserved_.port};
  AsioChannel first(&executor_, {.address = address});
  first.Connect();
  RunUntil([&] { return first.state() == AsioChannel::State::kReady; });
  AsioChannel second(&executor_, {.address = address});
  CallOptions options = Unary();
  options.timeout_us = 20'000;
  const UnaryResult result = SendRequest(&second, std::move(options), "hi");
  EXPECT_EQ(result.status.code(), Code::kDeadlineExceeded);
  EXPECT_TRUE(result.trailers.Find(kNeverSent).has_value());
}

TEST_F(ServerTest, AChannelLimitsTheCallsThatWaitForAConnection) {
  StartServer();
  const auto channel = Dial({.pending_calls_max = 3});
  int refused = 0;
  int served = 0;
  for (int i = 0; i < 5; ++i) {
    CallUnary(channel.get(), Unary(), Payload::Of("x"), [&](UnaryResult result) {
      (result.status.code() == Code::kResourceExhausted ? refused : served) += 1;
    });
  }
  RunUntil([&] { return refused + served == 5; });
  EXPECT_EQ(refused, 2);
  EXPECT_EQ(served, 3);
}

TEST_F(ServerTest, DestroyingAChannelEndsItsCalls) {
  StartServer();
  auto channel = Dial();
  CallLog running;
  const ClientCallId call = channel->Start({.path = "/keel.test.Echo/Chat"}, Observe(&running));
  (void)channel->Write(call, Payload::Of("x"));
  RunUntil([&] { return running.messages.size() == 1; });
  channel.reset();
  EXPECT_EQ(running.done, 1);
  auto unconnected = Dial();
  CallLog waiting;
  (void)unconnected->Start(Unary(), Observe(&waiting));
  unconnected.reset();
  EXPECT_EQ(waiting.done, 1);
  EXPECT_EQ(waiting.status.code(), Code::kCancelled);
  RunUntil([&] { return log_.cancelled == 1; });
}

TEST_F(ServerTest, ServesManyIdleConnections) {
  StartServer();
  std::vector<std::unique_ptr<AsioChannel>> channels;
  for (int i = 0; i < 200; ++i) {
    channels.push_back(Dial());
    channels.back()->Connect();
  }
  RunUntil([&] { return server_->counts().open == 200; });
  for (const auto& channel : channels) {
    EXPECT_TRUE(SendRequest(channel.get(), Unary(), "hi").status.ok());
  }
  channels.clear();
  RunUntil([&] { return server_->counts().open == 0; });
}

}  // namespace
}  // namespace keel::net
