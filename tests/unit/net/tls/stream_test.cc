// Tests both ends of a TLS connection in memory, with buffers of different sizes between them.
#include "net/tls/stream.h"

#include <gtest/gtest.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <optional>

#include "base/prng.h"
#include "net/tls/client.h"
#include "net/tls/handshake.h"
#include "tests/unit/net/manual_executor.h"
#include "tests/unit/net/tls/memory_stream.h"
#include "tests/unit/net/tls/trust.h"

namespace keel::net::tls {
namespace {

using Kind = ByteStream::Outcome::Kind;

std::shared_ptr<const Context> MakeContext(const Options& options) {
  Result<Files> files = ReadFiles(options);
  EXPECT_TRUE(files.ok()) << files.status();
  Result<std::shared_ptr<const Context>> context = Context::Make(options, *std::move(files));
  EXPECT_TRUE(context.ok()) << context.status();
  return *context;
}

// Sends `outgoing` as the stream takes it, and keeps what it reads.
class End final : public StreamOwner {
 public:
  End(ByteStream* stream, std::string outgoing, uint64_t seed)
      : stream_(stream), outgoing_(std::move(outgoing)), prng_(seed) {
    stream_->SetOwner(this);
    stream_->WaitReadable();
    OnWritable();
  }

  void OnReadable() override {
    std::string buffer(prng_.Between(1, 40'000), '\0');
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    if (outcome.kind == Kind::kClosed) {
      closed = outcome.reason;
      return;
    }
    received.append(buffer, 0, outcome.bytes);
    stream_->WaitReadable();
  }
  void OnWritable() override {
    while (sent_ < outgoing_.size()) {
      std::vector<std::string_view> spans;
      size_t at = sent_;
      for (int i = 0; i < 20 && at < outgoing_.size(); ++i) {
        spans.push_back(std::string_view(outgoing_).substr(at, prng_.Between(1, 9'000)));
        at += spans.back().size();
      }
      const ByteStream::Outcome outcome = stream_->Write(spans);
      if (outcome.kind == Kind::kWouldBlock) return stream_->WaitWritable();
      ASSERT_EQ(outcome.kind, Kind::kDone) << outcome.reason;
      sent_ += outcome.bytes;
    }
  }

  std::string received;
  std::optional<Status> closed;

 private:
  ByteStream* const stream_;
  const std::string outgoing_;
  size_t sent_ = 0;
  Prng prng_;
};

class StreamTest : public testing::Test {
 protected:
  void Connect(const std::string& host = "localhost") {
    auto [left, right] = MemoryStream::MakePair(&executor_);
    wire_ = left.get();
    const auto keep = [](std::unique_ptr<Stream>* stream, Status* status) {
      return [=](const Status& ended, std::unique_ptr<Stream> opened) {
        *status = ended;
        *stream = std::move(opened);
      };
    };
    server_handshake_ = std::make_unique<Handshake>(
        &executor_, std::make_unique<Stream>(&executor_, std::move(left), server_context_),
        keep(&server_, &server_status_));
    client_handshake_ = std::make_unique<Handshake>(
        &executor_,
        std::make_unique<Stream>(&executor_, std::move(right), client_context_,
                                 Stream::ClientEnd{.host = host}),
        keep(&client_, &client_status_));
    executor_.Run();
  }

  ManualExecutor executor_;
  const Trust trust_;
  std::shared_ptr<const Context> server_context_ = MakeContext(trust_.ServerOptions());
  std::shared_ptr<const Context> client_context_ = MakeContext(trust_.ClientOptions());
  MemoryStream* wire_ = nullptr;  // its server's end
  std::unique_ptr<Handshake> server_handshake_;
  std::unique_ptr<Handshake> client_handshake_;
  std::unique_ptr<Stream> server_;
  std::unique_ptr<Stream> client_;
  Status server_status_;
  Status client_status_;
};

std::string Noise(size_t bytes, uint64_t seed) {
  Prng prng(seed);
  std::string noise(bytes, '\0');
  for (char& c : noise) c = static_cast<char>(prng.Next());
  return noise;
}

TEST_F(StreamTest, CarriesBytesBothWaysHoweverLittleFitsOnTheWay) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const std::string up = Noise(200'000, seed);
    const std::string down = Noise(300'000, seed + 100);
    Connect();
    ASSERT_TRUE(server_status_.ok()) << server_status_;
    ASSERT_TRUE(client_status_.ok()) << client_status_;
    wire_->SetRoom(seed * seed * 300);
    End server(server_.get(), down, seed);
    End client(client_.get(), up, seed + 1);
    executor_.Run();
    EXPECT_TRUE(server.received == up) << "seed " << seed;
    EXPECT_TRUE(client.received == down) << "seed " << seed;
    client_->Close();
    executor_.Run();
    EXPECT_EQ(server.closed, Unavailable("closed by the peer"));
    server_->Close();
  }
}

TEST_F(StreamTest, KnowsTheVerifiedCertificateOfTheOtherEnd) {
  Connect();
  ASSERT_NE(server_->certificate(), nullptr);
  EXPECT_EQ(server_->certificate()->common_name(), "client");
  ASSERT_NE(client_->certificate(), nullptr);
  EXPECT_EQ(client_->certificate()->Hosts(), (std::vector<std::string>{"127.0.0.1", "localhost"}));
  EXPECT_TRUE(client_->certificate()->IsFor("127.0.0.1"));
  EXPECT_FALSE(client_->certificate()->IsFor("server")) << "a common name is no host name";
}

TEST_F(StreamTest, TrustsNoServerWithoutAHostToCompare) {
  for (const std::string& host : {std::string(), std::string("local\0host", 10)}) {
    Connect(host);
    EXPECT_EQ(client_status_.code(), Code::kInvalidArgument) << client_status_;
  }
}

TEST_F(StreamTest, WaitsForTheRestWhereItReadsLessThanHasArrived) {
  Connect();
  const std::string_view text = "hello";
  ASSERT_EQ(client_->Write({&text, 1}).bytes, 5u);
  executor_.Run();
  std::string first(1, '\0');
  EXPECT_EQ(server_->Peek(first).bytes, 1u);
  EXPECT_EQ(first, "h");
  std::string half(3, '\0');
  EXPECT_EQ(server_->Read(half).bytes, 3u);
  // Nothing more arrives: the other half is here.
  End end(server_.get(), "", 1);
  executor_.Run();
  EXPECT_EQ(end.received, "lo");
}

TEST_F(StreamTest, IgnoresErrorsThatOtherCodeHasLeftOnItsThread) {
  Connect();
  ERR_raise(ERR_LIB_SSL, SSL_R_BAD_LENGTH);
  std::string buffer(10, '\0');
  EXPECT_EQ(server_->Read(buffer).kind, Kind::kWouldBlock);
}

TEST_F(StreamTest, ResumesTheLastSessionWithAServer) {
  auto source = ContextSource::Open(trust_.ClientOptions(), nullptr);
  ASSERT_TRUE(source.ok()) << source.status();
  Client client(source->get());
  int resumed = 0;
  for (int i = 0; i < 3; ++i) {
    auto [left, right] = MemoryStream::MakePair(&executor_);
    server_handshake_ = std::make_unique<Handshake>(
        &executor_, std::make_unique<Stream>(&executor_, std::move(left), server_context_),
        [&](const Status& status, std::unique_ptr<Stream> opened) {
          EXPECT_TRUE(status.ok()) << status;
          server_ = std::move(opened);
        });
    std::unique_ptr<ByteStream> connected;
    client_handshake_ = client.Connect(&executor_, std::move(right), "localhost", "localhost:1",
                                       [&](Result<std::unique_ptr<ByteStream>> opened) {
                                         ASSERT_TRUE(opened.ok()) << opened.status();
                                         connected = *std::move(opened);
                                       });
    executor_.Run();
    ASSERT_NE(server_, nullptr);
    EXPECT_EQ(server_->certificate()->common_name(), "client") << "also of a resumed session";
    resumed += server_->is_resumed() ? 1 : 0;
    End reader(connected.get(), "", 1);  // takes the ticket
    executor_.Run();
  }
  EXPECT_EQ(resumed, 2);
}

}  // namespace
}  // namespace keel::net::tls
