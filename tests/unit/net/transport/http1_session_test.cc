#include "net/transport/http1_session.h"

#include <gtest/gtest.h>

#include "tests/unit/net/sans_io.h"
#include "tests/unit/net/test_service.h"

namespace keel::net {
namespace {

constexpr uint64_t kHttp1NowUs = 1'000'000;
const std::string kHealth = "GET /health HTTP/1.1\r\nHost: me\r\n\r\n";
const std::string kHealthy =
    "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 29\r\n\r\n"
    "{\"health\":\"true\",\"reason\":\"\"}";

class Http1SessionTest : public testing::Test {
 protected:
  Http1SessionTest() {
    AddTestPages(&table_);
    table_.Add({.method = "GET", .path = "/later"},
               [this](HttpCall call, const HttpRequest& request) {
                 waiting_.push_back(call);
                 query_ = request.query;
               });
  }

  void Open(Http1Options options = {}) {
    session_ = std::make_unique<Http1Session>(
        options, Http1Session::Environment{&table_, &registry_, &host_, {"me"}}, kHttp1NowUs);
  }
  std::string SendRequest(const std::string& bytes) {
    if (session_ == nullptr) Open();
    session_->Receive(bytes, kHttp1NowUs);
    return Take(session_.get());
  }
  // Sends the request to a new session, and returns the status code of the response.
  std::string StatusOf(const std::string& bytes) {
    Open();
    const std::string answer = SendRequest(bytes);
    return answer.size() < 12 ? answer : answer.substr(9, 3);
  }

  HttpTable table_;
  CallRegistry registry_;
  CountingHost host_;
  std::vector<HttpCall> waiting_;
  std::string query_;
  std::unique_ptr<Http1Session> session_;
};

TEST_F(Http1SessionTest, RespondsTheSameForEverySplitOfTheInput) {
  const std::string post =
      "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 5\r\n\r\nhello" + kHealth;
  for (size_t split = 0; split <= post.size(); ++split) {
    Open();
    std::string answer = SendRequest(post.substr(0, split));
    answer += SendRequest(post.substr(split));
    ASSERT_EQ(answer,
              "HTTP/1.1 200 OK\r\ncontent-type: text/plain; charset=utf-8\r\n"
              "content-length: 5\r\n\r\nhello" +
                  kHealthy)
        << split;
    ASSERT_FALSE(session_->WantsClose());
  }
}

TEST_F(Http1SessionTest, ReadsChunkedBodies) {
  EXPECT_TRUE(SendRequest("POST /echo HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\n"
                          "3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
                  .ends_with("\r\n\r\nabcde"));
}

TEST_F(Http1SessionTest, OmitsTheBodyOfAHeadResponse) {
  const std::string answer = SendRequest("HEAD /health HTTP/1.1\r\nHost: me\r\n\r\n");
  EXPECT_EQ(answer, kHealthy.substr(0, kHealthy.find("\r\n\r\n") + 4));
}

TEST_F(Http1SessionTest, RefusesUnknownPathsAndMethods) {
  EXPECT_EQ(StatusOf("GET /nope HTTP/1.1\r\nHost: me\r\n\r\n"), "404");
  EXPECT_EQ(StatusOf("POST /health HTTP/1.1\r\nHost: me\r\nContent-Length: 0\r\n\r\n"), "405");
  EXPECT_FALSE(session_->WantsClose());
}

TEST_F(Http1SessionTest, RefusesMalformedRequestsAndCloses) {
  const std::string bad[] = {
      "GET /health HTTP/1.1\r\n\r\n",
      "GET /health HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
      "GET health HTTP/1.1\r\nHost: me\r\n\r\n",
      "GET /health\r\n\r\n",
      "nonsense\r\n\r\n",
      "GET  /health HTTP/1.1\r\nHost: me\r\n\r\n",
      "GET /health HTTP/1.1\r\nHost : me\r\n\r\n",
      "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello",
      "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: -1\r\n\r\n",
      "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n",
      "POST /echo HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
      std::string("\x16\x03\x01\x02\x00\x01", 6),
  };
  for (const std::string& input : bad) {
    EXPECT_EQ(StatusOf(input), "400") << input;
    EXPECT_TRUE(session_->WantsClose()) << input;
    EXPECT_EQ(session_->close_reason().word, "bad_request") << input;
    EXPECT_EQ(SendRequest(kHealth), "") << "the session served a request after it had closed";
  }
  EXPECT_EQ(StatusOf("GET /health HTTP/2.0\r\nHost: me\r\n\r\n"), "505");
  // Lines must end in CR LF.
  EXPECT_EQ(StatusOf("GET /health HTTP/1.1\nHost: me\n\n"), "505");
}

TEST_F(Http1SessionTest, LimitsHeadersAndBodies) {
  EXPECT_EQ(StatusOf("GET /health HTTP/1.1\r\nHost: me\r\nX: " + std::string(9000, 'x')), "431");
  EXPECT_EQ(session_->close_reason().word, "request_too_large");
  EXPECT_EQ(StatusOf("POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 3000000\r\n\r\n"), "413");
  EXPECT_EQ(session_->close_reason().word, "request_too_large");
}

TEST_F(Http1SessionTest, LimitsChunkExtensionsAndTrailers) {
  const std::string head = "POST /echo HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\n";
  std::string trailers;
  while (trailers.size() < 9000) trailers += "X-More: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\r\n";
  EXPECT_EQ(StatusOf(head + "1;x=" + std::string(9000, 'x')), "431") << "the extensions of a chunk";
  EXPECT_EQ(StatusOf(head + "1\r\na\r\n0\r\n" + trailers), "431") << "trailers";
  std::string chunks = head;
  while (chunks.size() < 13'000'000) chunks += "1\r\na\r\n";
  EXPECT_EQ(StatusOf(chunks), "413") << "endless chunks";
}

TEST_F(Http1SessionTest, LimitsTheNumberOfFieldsAndCountsTheirMemory) {
  std::string head = "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 1\r\n";
  for (int i = 2; i < 100; ++i) head += "a:" + std::string(60, 'x') + "\r\n";
  EXPECT_EQ(StatusOf(head + "\r\nx"), "200");
  EXPECT_EQ(session_->memory_usage().total(), 0U);
  EXPECT_EQ(StatusOf(head + "a:\r\n\r\nx"), "431");
  for (const char* end : {"", "\r\n"}) {
    EXPECT_EQ(StatusOf(head + end), "");
    EXPECT_GT(session_->memory_usage().total(), head.size());
  }
}

TEST_F(Http1SessionTest, RefusesEveryTransferCodingButChunked) {
  for (const std::string coding :
       {"gzip", "identity", "", "gzip, chunked", "chunked, gzip",
        "gzip\r\nTransfer-Encoding: chunked", "x\r\nContent-Length: 5"}) {
    EXPECT_EQ(StatusOf("POST /echo HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: " + coding +
                       "\r\n\r\n0\r\n\r\n"),
              "501")
        << coding;
    EXPECT_TRUE(session_->WantsClose());
  }
  EXPECT_EQ(StatusOf("POST /echo HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"), "501");
}

TEST_F(Http1SessionTest, ATrailerIsNoHeader) {
  table_.Add({.method = "POST", .path = "/token"}, [](HttpCall call, const HttpRequest& request) {
    call.Respond({.body = std::string(request.headers.Find("token").value_or("none"))});
  });
  EXPECT_TRUE(SendRequest("POST /token HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\n"
                          "0\r\nToken: late\r\n\r\n")
                  .ends_with("none"));
}

TEST_F(Http1SessionTest, ARequestIsOpenFromTheEndOfItsHeader) {
  SendRequest("GET /later HTTP/1.1\r\nHost: me\r\nContent-Length: 1\r\n");
  EXPECT_EQ(session_->open_streams(), 0U);
  for (const char* more : {"\r\n", "x"}) {
    SendRequest(more);
    EXPECT_EQ(session_->open_streams(), 1U);
  }
  waiting_.at(0).Respond({});
  EXPECT_EQ(session_->open_streams(), 0U);
}

TEST_F(Http1SessionTest, IgnoresUpgradeRequests) {
  EXPECT_TRUE(SendRequest("GET /health HTTP/1.1\r\nHost: me\r\nConnection: Upgrade\r\n"
                          "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\r\n")
                  .ends_with(kHealthy));
  EXPECT_TRUE(SendRequest("\x81\x05hello and more\r\n\r\n").starts_with("HTTP/1.1 400 "));
  EXPECT_TRUE(session_->WantsClose());
}

TEST_F(Http1SessionTest, RespondsLaterAndOnlyOnce) {
  EXPECT_EQ(SendRequest("GET /later?a=b HTTP/1.1\r\nHost: me\r\n\r\n" + kHealth), "");
  EXPECT_EQ(query_, "a=b");
  EXPECT_EQ(host_.wanted, 0);
  waiting_[0].Respond({.body = "first"});
  EXPECT_EQ(host_.wanted, 1);
  const std::string answer = Take(session_.get());
  EXPECT_NE(answer.find("first"), std::string::npos);
  EXPECT_TRUE(answer.ends_with(kHealthy)) << "the pipelined request is served after the first one";
  EXPECT_EQ(SendRequest("GET /later HTTP/1.1\r\nHost: me\r\n\r\n"), "");
  waiting_[0].Respond({.body = "a second answer to the first"});
  EXPECT_EQ(Take(session_.get()), "");
  session_.reset();
  waiting_[1].Respond({.body = "to nobody"});
}

TEST_F(Http1SessionTest, ClosesWhenTheClientAsksForIt) {
  EXPECT_TRUE(SendRequest("GET /health HTTP/1.0\r\n\r\n").find("connection: close") !=
              std::string::npos);
  EXPECT_TRUE(session_->WantsClose());
  Open();
  (void)SendRequest("GET /health HTTP/1.1\r\nHost: me\r\nConnection: close\r\n\r\n");
  EXPECT_TRUE(session_->WantsClose());
}

TEST_F(Http1SessionTest, SendsContinueWhenTheClientExpectsIt) {
  const std::string head =
      "POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n";
  EXPECT_EQ(SendRequest(head), "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_TRUE(SendRequest("ok").ends_with("\r\n\r\nok"));
}

TEST_F(Http1SessionTest, ClosesAfterItsTimeouts) {
  Open({.request_timeout_us = 100, .idle_timeout_us = 1000});
  EXPECT_EQ(session_->NextWakeUs(), kHttp1NowUs + 1000);
  session_->OnTime(kHttp1NowUs + 1000);
  EXPECT_TRUE(session_->WantsClose());
  EXPECT_EQ(session_->close_reason().word, "")
      << "an idle connection is not an error of the client";
  Open({.request_timeout_us = 100, .idle_timeout_us = 1000});
  EXPECT_EQ(SendRequest("GET /hea"), "");
  EXPECT_EQ(session_->NextWakeUs(), kHttp1NowUs + 100);
  session_->OnTime(kHttp1NowUs + 100);
  EXPECT_TRUE(Take(session_.get()).starts_with("HTTP/1.1 408 "));
  EXPECT_EQ(session_->close_reason().word, "request_timeout");
  EXPECT_TRUE(session_->WantsClose());
}

TEST_F(Http1SessionTest, DrainsAfterTheCurrentResponse) {
  EXPECT_EQ(SendRequest("GET /later HTTP/1.1\r\nHost: me\r\n\r\n"), "");
  session_->StartDrain(kHttp1NowUs);
  EXPECT_FALSE(session_->WantsClose());
  waiting_[0].Respond({.body = "done"});
  EXPECT_NE(Take(session_.get()).find("connection: close"), std::string::npos);
  EXPECT_TRUE(session_->WantsClose());
  Open();
  session_->StartDrain(kHttp1NowUs);
  EXPECT_TRUE(session_->WantsClose());
}

TEST_F(Http1SessionTest, PipelinedRequestsWaitWhileTheSocketIsFull) {
  Open();
  std::string input;
  for (int i = 0; i < 100; ++i) input += "GET /large HTTP/1.1\r\nHost: me\r\n\r\n";
  session_->Receive(input, kHttp1NowUs);
  OutputQueue out;
  size_t received = 0;
  size_t turns = 0;
  while (received <= 100'000'000 && ++turns < 10'000) {
    received += TakeSome(session_.get(), &out, 100'000).size();
    ASSERT_LE(out.size_bytes(), 1'200'000u);
  }
  EXPECT_GT(received, 100'000'000u);
}

TEST_F(Http1SessionTest, SendsAResponseThatGoesOnInChunks) {
  EXPECT_EQ(SendRequest("GET /later HTTP/1.1\r\nHost: me\r\n\r\n" + kHealth), "");
  const HttpCall call = waiting_.front();
  int writable = 0;
  int gone = 0;
  call.Subscribe({.on_writable = [&] { ++writable; }, .on_gone = [&] { ++gone; }});
  call.Begin({.body = "a"});
  EXPECT_EQ(Take(session_.get()),
            "HTTP/1.1 200 OK\r\ncontent-type: text/plain; charset=utf-8\r\n"
            "transfer-encoding: chunked\r\n\r\n1\r\na\r\n");
  EXPECT_EQ(call.Write(std::string(70'000, 'x')), WriteResult::kFull);
  EXPECT_EQ(call.Write("y"), WriteResult::kRefused);
  EXPECT_EQ(writable, 0);
  (void)Take(session_.get());
  (void)Take(session_.get());
  EXPECT_EQ(writable, 1);
  EXPECT_EQ(call.Write("y"), WriteResult::kMore);
  call.End();
  EXPECT_EQ(Take(session_.get()), "1\r\ny\r\n0\r\n\r\n" + kHealthy) << "the next request waits";
  EXPECT_EQ(call.Write("z"), WriteResult::kGone);
  EXPECT_EQ(gone, 0);
}

TEST_F(Http1SessionTest, TellsAStreamThatItsClientHasLeft) {
  SendRequest("GET /later HTTP/1.0\r\n\r\n");
  int gone = 0;
  waiting_.front().Subscribe({.on_writable = [] {}, .on_gone = [&] { ++gone; }});
  waiting_.front().Begin({.body = "a"});
  EXPECT_TRUE(Take(session_.get()).ends_with("\r\nconnection: close\r\n\r\na"));
  session_->OnTransportClosed(Unavailable("reset"));
  session_.reset();
  EXPECT_EQ(gone, 1);
}

TEST_F(Http1SessionTest, TellsAHandlerThatItsClientHasLeftBeforeTheResponse) {
  SendRequest("GET /later HTTP/1.0\r\n\r\n");
  int gone = 0;
  waiting_.front().Subscribe({.on_writable = [] {}, .on_gone = [&] { ++gone; }});
  session_->OnTransportClosed(Unavailable("reset"));
  session_.reset();
  EXPECT_EQ(gone, 1);
}

TEST_F(Http1SessionTest, CountsAnUnfinishedBodyAsHeldMemory) {
  SendRequest("POST /echo HTTP/1.1\r\nHost: me\r\nContent-Length: 50001\r\n\r\n" +
              std::string(50'000, 'x'));
  EXPECT_EQ(session_->memory_usage().requests_bytes, 50'000U);
  SendRequest("x");
  EXPECT_EQ(session_->memory_usage().requests_bytes, 0U);
}

TEST_F(Http1SessionTest, RefusesALongBodyOfTinyChunks) {
  std::string request = "POST /echo HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\n";
  for (int i = 0; i < 20'000; ++i) request += "1\r\nx\r\n";
  EXPECT_EQ(StatusOf(request), "413");
}

TEST_F(Http1SessionTest, WebPagesNeedPermission) {
  const std::string request = "GET /health HTTP/1.1\r\nHost: me:2379\r\nOrigin: http://a\r\n\r\n";
  const auto allows = [&](const std::string& origin) {
    return SendRequest(request).find("access-control-allow-origin: " + origin + "\r\n") !=
           std::string::npos;
  };
  EXPECT_FALSE(allows(""));
  table_.SetAccess({.origins = {"http://b", "http://a"}});
  EXPECT_TRUE(allows("http://a"));
  table_.SetAccess({.origins = {"*"}, .hosts = {"me"}});
  EXPECT_TRUE(allows("*"));
  EXPECT_EQ(StatusOf("OPTIONS /any HTTP/1.1\r\nHost: me\r\n\r\n"), "200");
  table_.SetAccess({.hosts = {"other"}});
  EXPECT_EQ(StatusOf(request), "421");
}

}  // namespace
}  // namespace keel::net
