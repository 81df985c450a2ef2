// Tests connections whose TLS handshake is not complete.
#include "net/tls/acceptor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/net/manual_executor.h"
#include "tests/unit/net/tls/memory_stream.h"
#include "tests/unit/net/tls/trust.h"

namespace keel::net::tls {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;
using Kind = ByteStream::Outcome::Kind;

class AcceptorTest : public testing::Test {
 protected:
  AcceptorTest() {
    auto source = ContextSource::Open(trust_.ServerOptions(), nullptr);
    EXPECT_TRUE(source.ok()) << source.status();
    source_ = *std::move(source);
  }
  void Start(AcceptorOptions options = {}) {
    options.contexts = source_.get();
    options.on_failed = [this](std::string_view, const Status& why) {
      failures_.emplace_back(why.message());
    };
    acceptor_ = std::make_unique<Acceptor>(
        &executor_, &executor_, options,
        [this](std::unique_ptr<ByteStream> stream) { accepted_.push_back(std::move(stream)); });
  }
  // Opens a connection, sends `text`, and returns the client's end.
  std::unique_ptr<ByteStream> Say(std::string_view text) {
    auto [client, server] = MemoryStream::MakePair(&executor_);
    if (!text.empty()) {
      EXPECT_EQ(client->Write({&text, 1}).bytes, text.size());
    }
    acceptor_->Accept(std::move(server));
    executor_.Run();
    return std::move(client);
  }
  static std::string Hear(ByteStream* stream) {
    std::string buffer(1000, '\0');
    buffer.resize(stream->Read(buffer).bytes);
    return buffer;
  }
  static bool IsClosed(ByteStream* stream) {
    std::string first(1, '\0');
    return stream->Peek(first).kind == Kind::kClosed;
  }

  const Trust trust_;
  ManualExecutor executor_;
  std::unique_ptr<ContextSource> source_;
  std::vector<std::string> failures_;
  std::vector<std::unique_ptr<ByteStream>> accepted_;
  std::unique_ptr<Acceptor> acceptor_;
};

TEST_F(AcceptorTest, TellsClientsWithoutTlsWhatToDo) {
  Start();
  const auto http1 = Say("GET /health HTTP/1.1\r\n\r\n");
  EXPECT_THAT(Hear(http1.get()), StartsWith("HTTP/1.1 426 Upgrade Required"));
  const auto http2 = Say("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  const std::string answer = Hear(http2.get());
  EXPECT_THAT(answer, EndsWith("this port speaks TLS: use https://"));
  EXPECT_EQ(answer.at(3), '\x7') << "after SETTINGS, grpc-go would reconnect without a pause";
  EXPECT_TRUE(accepted_.empty());
  ASSERT_EQ(failures_.size(), 2u);
  EXPECT_THAT(failures_[0], HasSubstr("plain text on a TLS port"));
  EXPECT_EQ(acceptor_->handshakes(), 2u) << "they have not read it yet";
  http1->Close();
  http2->Close();
  executor_.Run();
  EXPECT_EQ(acceptor_->handshakes(), 0u);
}

TEST_F(AcceptorTest, AcceptsPlainTextWhereThatIsAllowed) {
  Start({.allows_plain_text = true});
  const auto client = Say("GET /health HTTP/1.1\r\n\r\n");
  ASSERT_EQ(accepted_.size(), 1u);
  EXPECT_EQ(Hear(accepted_[0].get()), "GET /health HTTP/1.1\r\n\r\n");
}

TEST_F(AcceptorTest, GivesUpAHandshakeThatTakesTooLong) {
  Start({.timeout_us = 1'000'000});
  const auto silent = Say("");
  const auto slow = Say("\x16\x03\x01");
  executor_.Pass(999'999);
  EXPECT_EQ(acceptor_->handshakes(), 2u);
  executor_.Pass(1);
  EXPECT_EQ(acceptor_->handshakes(), 0u);
  EXPECT_TRUE(IsClosed(silent.get()));
  EXPECT_TRUE(IsClosed(slow.get()));
  ASSERT_EQ(failures_.size(), 2u);
  EXPECT_THAT(failures_[1], HasSubstr("did not finish its TLS handshake in time"));
  EXPECT_EQ(executor_.timers(), 0u);
}

TEST_F(AcceptorTest, TheOldestHandshakeMakesRoomForTheNewest) {
  Start({.handshakes_max = 3});
  std::vector<std::unique_ptr<ByteStream>> clients;
  for (int i = 0; i < 5; ++i) clients.push_back(Say("\x16"));
  EXPECT_EQ(acceptor_->handshakes(), 3u);
  EXPECT_TRUE(IsClosed(clients[0].get()));
  EXPECT_TRUE(IsClosed(clients[1].get()));
  EXPECT_FALSE(IsClosed(clients[2].get()));
  EXPECT_EQ(failures_.size(), 2u);
}

TEST_F(AcceptorTest, ForgetsConnectionsThatCloseWithoutAWord) {
  Start();
  Say("")->Close();
  executor_.Run();
  EXPECT_EQ(acceptor_->handshakes(), 0u);
  EXPECT_TRUE(failures_.empty()) << "as load balancers do to see who is there";
}

TEST_F(AcceptorTest, NoiseIsNoHandshake) {
  Start();
  const auto client = Say("\x16\x03\x01\xff\xff this is no TLS record");
  EXPECT_THAT(Hear(client.get()), StartsWith("\x15")) << "an alert";
  EXPECT_EQ(failures_.size(), 1u);
}

}  // namespace
}  // namespace keel::net::tls
