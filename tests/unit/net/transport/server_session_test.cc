#include "net/transport/server_session.h"

#include <gtest/gtest.h>

#include <map>

#include "tests/unit/net/frames.h"
#include "tests/unit/net/sans_io.h"
#include "tests/unit/net/test_service.h"

namespace keel::net {
namespace {

constexpr uint64_t kServerNowUs = 1'000'000;

TEST(ProtocolOf, DecidesAsEarlyAsPossible) {
  const std::string preface = frames::Preface().substr(0, 24);
  for (size_t size = 0; size < 24; ++size) {
    EXPECT_EQ(ProtocolOf(preface.substr(0, size)), Protocol::kUndecided);
    EXPECT_EQ(ProtocolOf(preface.substr(0, size) + "x"), Protocol::kHttp1);
  }
  EXPECT_EQ(ProtocolOf(preface), Protocol::kHttp2);
  EXPECT_EQ(ProtocolOf(preface + "more"), Protocol::kHttp2);
  for (const char* text : {"G", "PO", "PUT /", " "}) {
    EXPECT_EQ(ProtocolOf(text), Protocol::kHttp1) << text;
  }
  EXPECT_EQ(ProtocolOf("\x16\x03"), Protocol::kTls);
}

class ServerSessionTest : public testing::Test {
 protected:
  ServerSessionTest() {
    AddTestService(&methods_, &log_);
    AddTestPages(&pages_);
  }

  TestServiceLog log_;
  MethodTable methods_;
  HttpTable pages_;
  CallRegistry registry_;
  CountingHost host_;
  ServerSessionOptions options_;
  ServerSession session_{options_, {&methods_, &pages_, &registry_, &host_, "me"}, kServerNowUs};
};

TEST_F(ServerSessionTest, ServesHttp1) {
  for (const char byte : std::string("GET /health HTTP/1.1\r\nHost: me\r\n\r\n")) {
    session_.Receive({&byte, 1}, kServerNowUs);
  }
  EXPECT_TRUE(Take(&session_).starts_with("HTTP/1.1 200 OK"));
}

TEST_F(ServerSessionTest, ServesGrpc) {
  for (const char byte : frames::Preface() + frames::Unary(1, "/keel.test.Echo/Unary", "hi")) {
    session_.Receive({&byte, 1}, kServerNowUs);
  }
  const std::vector<frames::Frame> data = frames::Of(frames::Parse(Take(&session_)), frames::kData);
  ASSERT_EQ(data.size(), 1u);
  EXPECT_EQ(data[0].payload, frames::Message("hi"));
}

// Browsers, curl and Prometheus send such requests to ports with TLS.
TEST_F(ServerSessionTest, ServesPagesOverHttp2) {
  options_.http1.body_bytes_max = 1'000;
  const auto ask = [](uint32_t stream, const char* method, const char* path, bool is_all = true) {
    const int flags = frames::kEndHeaders | (is_all ? frames::kEndStream : 0);
    return frames::Headers(
        stream, {{":method", method}, {":scheme", "https"}, {":path", path}, {":authority", "me"}},
        static_cast<uint8_t>(flags));
  };
  const std::string half(600, 'x');
  session_.Receive(frames::Preface() + ask(1, "GET", "/health?a=b") +
                       ask(3, "POST", "/echo", false) + frames::Data(3, "some ") +
                       frames::Data(3, "text", frames::kEndStream) + ask(5, "HEAD", "/health") +
                       ask(7, "GET", "/nowhere") + ask(9, "POST", "/echo", false) +
                       frames::Data(9, half) + frames::Data(9, half),
                   kServerNowUs);
  std::map<uint32_t, std::string> bodies;
  for (const frames::Frame& frame : frames::Of(frames::Parse(Take(&session_)), frames::kData)) {
    bodies[frame.stream] += frame.payload;
  }
  EXPECT_EQ(bodies[1], R"({"health":"true","reason":""})");
  EXPECT_EQ(bodies[3], "some text");
  EXPECT_EQ(bodies[5], "");
  EXPECT_EQ(bodies[7], "not found\n");
  EXPECT_NE(bodies[9].find("request is too large"), std::string::npos) << bodies[9];
}

TEST_F(ServerSessionTest, RefusesAnUnknownHostOverHttp2) {
  pages_.SetAccess({.hosts = {"me"}});
  const std::string request = frames::Headers(
      1, {{":method", "GET"}, {":scheme", "https"}, {":path", "/health"}, {":authority", "evil"}},
      frames::kEndHeaders | frames::kEndStream);
  session_.Receive(frames::Preface() + request, kServerNowUs);
  EXPECT_NE(Take(&session_).find("add it to --host-whitelist"), std::string::npos);
}

TEST_F(ServerSessionTest, ClosesWhenTheFirstBytesDoNotArriveInTime) {
  session_.Receive("PRI * HTTP", kServerNowUs);
  EXPECT_EQ(Take(&session_), "");
  const uint64_t wake_us = session_.NextWakeUs();
  session_.OnTime(wake_us - 1);
  EXPECT_FALSE(session_.WantsClose());
  session_.OnTime(wake_us);
  EXPECT_TRUE(session_.WantsClose());
}

TEST_F(ServerSessionTest, DrainsAConnectionThatHasSentNothing) {
  session_.StartDrain(kServerNowUs);
  EXPECT_TRUE(session_.WantsClose());
  EXPECT_EQ(host_.wanted, 1);
}

}  // namespace
}  // namespace keel::net
