#include "net/transport/http_client.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <string>
#include <thread>

namespace keel::net {
namespace {

// Asks a server that sends `answer` and then closes or resets the connection.
Result<HttpClient::Reply> FetchAnswer(const std::string& answer, bool resets = false) {
  const auto [port, listener] = ReservePort("127.0.0.1").value();
  EXPECT_EQ(::listen(listener.descriptor(), 1), 0);
  EXPECT_EQ(::fcntl(listener.descriptor(), F_SETFL, 0), 0);  // makes it block
  const std::jthread server([&answer, resets, descriptor = listener.descriptor()] {
    const DetachedSocket client(::accept(descriptor, nullptr, nullptr));
    std::array<char, 1024> request;
    EXPECT_GT(::recv(client.descriptor(), request.data(), request.size(), 0), 0);
    (void)::send(client.descriptor(), answer.data(), answer.size(), MSG_NOSIGNAL);
    const linger abort{.l_onoff = resets ? 1 : 0, .l_linger = 0};
    ::setsockopt(client.descriptor(), SOL_SOCKET, SO_LINGER, &abort, sizeof(abort));
  });
  return HttpClient::Open({.port = port}, {})
      .value()
      ->Send({.path = "/", .timeout_us = 60'000'000});
}

TEST(HttpClient, TakesAWholeAnswerAndNoPartOfIt) {
  for (const std::string answer :
       {"HTTP/1.1 200 OK\r\nDate: x\r\nContent-Length: 6\r\n\r\n123456",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nDate: x\r\n"
        "Transfer-Encoding: chunked\r\n\r\n3\r\n123\r\n3;a=b\r\n456\r\n0\r\n\r\n"}) {
    const Result<HttpClient::Reply> whole = FetchAnswer(answer);
    ASSERT_TRUE(whole.ok()) << whole.status();
    EXPECT_EQ(whole->code, 200);
    EXPECT_EQ(whole->body, "123456");
    EXPECT_EQ(whole->Header("date"), "x");
    for (size_t size = 0; size < answer.size(); ++size) {
      EXPECT_FALSE(FetchAnswer(answer.substr(0, size)).ok()) << answer.substr(0, size);
    }
  }
}

TEST(HttpClient, ABodyWithoutALengthNeedsAnOrderlyEnd) {
  EXPECT_EQ(FetchAnswer("HTTP/1.0 200 OK\r\n\r\n123").value().body, "123");
  EXPECT_FALSE(FetchAnswer("HTTP/1.0 200 OK\r\n\r\n123", /*resets=*/true).ok());
}

TEST(HttpClient, RefusesInvalidAndHugeAnswers) {
  const std::string field = "a: " + std::string(70'000, 'x') + "\r\n\r\n";
  for (const std::string& rest : {std::string("Content-Length: 1\r\nContent-Length: 2\r\n\r\n12"),
                                  std::string("Content-Length: 99999999999999\r\n\r\n1"), field,
                                  "Transfer-Encoding: chunked\r\n\r\n0\r\n" + field}) {
    EXPECT_FALSE(FetchAnswer("HTTP/1.1 200 OK\r\n" + rest).ok()) << rest.substr(0, 50);
  }
}

}  // namespace
}  // namespace keel::net
