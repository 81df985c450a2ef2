// Tests of the sockets below a connection: their notifications, their end, and their options.
#include "net/io/tcp_stream.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/io/system_clock.h"
#include "net/io/system_network.h"

namespace keel::net {
namespace {

using OutcomeKind = ByteStream::Outcome::Kind;

// A stream that counts its notifications, and the other end of its socket.
struct StreamPair final : StreamOwner {
  explicit StreamPair(EventLoop* loop) {
    std::array<int, 2> ends{};
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()), 0);
    stream = MakeTcpStream(loop, DetachedSocket(ends[0]));
    stream->SetOwner(this);
    other.emplace(ends[1]);
  }
  void OnReadable() override {
    ++readable;
    if (on_readable) on_readable();
  }
  void OnWritable() override { ++writable; }
  void Send(std::string_view bytes) const {
    EXPECT_EQ(::write(other->descriptor(), bytes.data(), bytes.size()), std::ssize(bytes));
  }

  std::unique_ptr<ByteStream> stream;
  std::optional<DetachedSocket> other;
  std::function<void()> on_readable;
  int readable = 0;
  int writable = 0;
};

class TcpStreamTest : public testing::Test {
 protected:
  SystemClock clock_;
  EventLoop loop_{&clock_};
  StreamPair pair_{&loop_};
  std::array<char, 4096> buffer_{};
};

TEST_F(TcpStreamTest, NotifiesOnceForEachWaitAndNeverInsideIt) {
  EXPECT_EQ(pair_.stream->Read(buffer_).kind, OutcomeKind::kWouldBlock);
  pair_.Send("a");
  pair_.stream->WaitReadable();
  pair_.stream->WaitReadable();
  EXPECT_EQ(pair_.readable, 0);
  loop_.RunReady();
  pair_.Send("b");
  loop_.RunReady();
  EXPECT_EQ(pair_.readable, 1);
}

TEST_F(TcpStreamTest, NotifiesAgainOfBytesThatWereNotRead) {
  pair_.Send("abc");
  std::string received;
  pair_.on_readable = [&] {
    std::array<char, 1> byte{};
    EXPECT_EQ(pair_.stream->Peek(byte).bytes, 1u);
    received.append(byte.data(), pair_.stream->Read(byte).bytes);
    pair_.stream->WaitReadable();
  };
  pair_.stream->WaitReadable();
  loop_.RunReady();
  EXPECT_EQ(received, "abc");
}

TEST_F(TcpStreamTest, GathersAWriteAndNotifiesWhenTheSocketHasRoomAgain) {
  const std::array<std::string_view, 2> spans = {"ab", "cde"};
  EXPECT_EQ(pair_.stream->Write(spans).bytes, 5u);
  while (pair_.stream->Write(spans).kind == OutcomeKind::kDone) {
  }
  pair_.stream->WaitWritable();
  loop_.RunReady();
  EXPECT_EQ(pair_.writable, 0);
  while (::recv(pair_.other->descriptor(), buffer_.data(), buffer_.size(), MSG_DONTWAIT) > 0) {
  }
  loop_.RunReady();
  EXPECT_EQ(pair_.writable, 1);
}

// A SIGPIPE would end this program.
TEST_F(TcpStreamTest, AnOwnerThatWaitsAfterAHangUpLearnsOfIt) {
  pair_.other.reset();
  loop_.RunReady();
  pair_.stream->WaitReadable();
  while (pair_.readable == 0) loop_.RunReady();
  EXPECT_EQ(pair_.stream->Read(buffer_).reason.message(), "closed by the peer");
  const std::string_view byte = "x";
  EXPECT_EQ(pair_.stream->Write({&byte, 1}).kind, OutcomeKind::kClosed);
}

TEST_F(TcpStreamTest, AClosedOrDestroyedStreamIsNotNotified) {
  std::array<StreamPair, 2> others = {StreamPair(&loop_), StreamPair(&loop_)};
  for (StreamPair& pair : others) {
    pair.Send("a");
    pair.stream->WaitReadable();
  }
  pair_.stream->WaitReadable();
  for (StreamPair& pair : others) {
    pair.on_readable = [&] {
      for (StreamPair& each : others) each.stream.reset();
      pair_.Send("a");
      pair_.stream->Close();
    };
  }
  loop_.RunReady();
  EXPECT_EQ(others[0].readable + others[1].readable, 1);
  EXPECT_EQ(pair_.readable, 0);
}

TEST_F(TcpStreamTest, AChainOfTasksDoesNotStarveASocket) {
  std::function<void()> again = [&] {
    if (pair_.readable == 0) loop_.Post([&] { again(); });
  };
  again();
  pair_.stream->WaitReadable();
  pair_.Send("a");
  loop_.RunReady();
  EXPECT_EQ(pair_.readable, 1);
}

TEST_F(TcpStreamTest, SocketsSendWithoutDelayAndOtherProgramsDoNotInheritThem) {
  const Result<ReservedPort> reserved = ReservePort("127.0.0.1");
  ASSERT_TRUE(reserved.ok()) << reserved.status();
  std::vector<std::unique_ptr<ByteStream>> ends;
  const auto keep = [&](Result<std::unique_ptr<ByteStream>> end) {
    ends.push_back(std::move(end).value());
  };
  const auto listener = TcpListener::Listen(&loop_, {.address = {.port = reserved->port}}, keep);
  ASSERT_TRUE(listener.ok()) << listener.status();
  const TcpConnector connector(&loop_, (*listener)->address(), keep);
  while (ends.size() < 2) loop_.RunReady();
  int sockets = 0;
  int without_delay = 0;
  for (int descriptor = 0; descriptor < 1024; ++descriptor) {
    const auto has_port = [&](auto get_name) {
      sockaddr_in address{};
      socklen_t size_bytes = sizeof(address);
      return get_name(descriptor, reinterpret_cast<sockaddr*>(&address), &size_bytes) == 0 &&
             address.sin_family == AF_INET && ntohs(address.sin_port) == reserved->port;
    };
    if (!has_port(::getsockname) && !has_port(::getpeername)) continue;
    ++sockets;
    EXPECT_EQ(::fcntl(descriptor, F_GETFD), FD_CLOEXEC);
    int is_on = 0;
    socklen_t size_bytes = sizeof(is_on);
    (void)::getsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &is_on, &size_bytes);
    without_delay += is_on;
  }
  EXPECT_EQ(sockets, 4);
  EXPECT_EQ(without_delay, 2);
}

TEST_F(TcpStreamTest, ConnectingFailsWhileTheBacklogOfAUnixSocketIsFull) {
  const Address address{.path = testing::TempDir() + "keel_full_" + std::to_string(::getpid())};
  EventLoop never_runs(&clock_);
  const auto listener =
      TcpListener::Listen(&never_runs, {.address = address, .backlog = 1}, nullptr);
  ASSERT_TRUE(listener.ok()) << listener.status();
  std::vector<Network::ConnectResult> results;
  while (results.size() < 10) {
    const size_t before = results.size();
    const auto connecting = SystemNetwork::Of(&loop_)->Connect(
        {.address = address},
        [&](Network::ConnectResult result) { results.push_back(std::move(result)); });
    while (results.size() == before) loop_.RunReady();
  }
  EXPECT_TRUE(results.front().stream.ok());
  EXPECT_EQ(results.back().stream.status().code(), Code::kUnavailable);
  EXPECT_FALSE(results.back().is_refused);
  EXPECT_EQ(TcpListener::Listen(&loop_, {.address = address}, nullptr).status().code(),
            Code::kFailedPrecondition);
}

}  // namespace
}  // namespace keel::net
