#include "net/transport/http_client.h"

#include <array>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <optional>
#include <utility>

#include "base/text.h"

namespace keel::net {

namespace {

constexpr size_t kHttpReplyBytesMax = size_t{16} << 20;
constexpr uint32_t kHttpReplyHeadBytesMax = 32 * 1024;

// Sends one request and collects the reply. Stops the executor when it has a result.
class HttpExchange final : private StreamOwner {
 public:
  HttpExchange(EventLoop* executor, std::string request)
      : executor_(executor), request_(std::move(request)), unsent_(request_) {
    BeginReply();
  }

  // Must run on the executor.
  void Start(const Address& address, tls::Client* tls, uint64_t timeout_us) {
    timer_ =
        executor_->PostAfter(timeout_us, [this] { End(DeadlineExceeded("no answer in time")); });
    connector_.emplace(
        executor_, address,
        [this](Result<std::unique_ptr<ByteStream>> stream) {
          if (!stream.ok()) return End(stream.status());
          stream_ = *std::move(stream);
          stream_->SetOwner(this);
          stream_->WaitReadable();
          OnWritable();
        },
        tls);
  }

  [[nodiscard]] Result<HttpClient::Reply> TakeReply() {
    if (!status_.ok()) return status_;
    auto message = parser_->release();
    HttpClient::Reply reply{.code = static_cast<int>(message.result_int()),
                            .body = std::move(message.body())};
    for (const auto& field : message) {
      reply.headers.Add({LowerCase(std::string(field.name_string())), std::string(field.value())});
    }
    return reply;
  }

 private:
  // If the server closes early, the reading side gets its reply or the error.
  void OnWritable() override {
    while (!unsent_.empty()) {
      const ByteStream::Outcome outcome = stream_->Write({&unsent_, 1});
      if (outcome.kind == ByteStream::Outcome::Kind::kClosed) return;
      if (outcome.kind == ByteStream::Outcome::Kind::kWouldBlock) return stream_->WaitWritable();
      unsent_.remove_prefix(outcome.bytes);
    }
  }

  void OnReadable() override {
    // Beast throws at a trailer of 64 KiB, so `unparsed_` must stay below that.
    std::array<char, kHttpReplyHeadBytesMax / 2> buffer;
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) return End(CheckEnd(outcome));
    unparsed_.append(buffer.data(), outcome.bytes);
    const Status parsed = Parse();
    if (!parsed.ok() || parser_->is_done()) return End(parsed);
    stream_->WaitReadable();
  }

  void BeginReply() {
    parser_.emplace();
    parser_->header_limit(kHttpReplyHeadBytesMax);
    parser_->body_limit(kHttpReplyBytesMax);
    parser_->skip(request_.starts_with("HEAD "));
  }

  [[nodiscard]] Status Parse() {
    using Error = boost::beast::http::error;
    boost::beast::error_code error;
    while (!error && !unparsed_.empty() && !parser_->is_done()) {
      unparsed_.erase(0, parser_->put(boost::asio::buffer(unparsed_), error));
      // An interim reply, such as "100 Continue", comes before the real one.
      if (parser_->is_done() && parser_->get().result_int() / 100 == 1) BeginReply();
    }
    if (error == Error::body_limit || unparsed_.size() > kHttpReplyHeadBytesMax) {
      return ResourceExhausted("the answer is too large");
    }
    if (!error || error == Error::need_more) return {};
    return Unavailable("not an HTTP answer: " + error.message());
  }

  // Only a body without a length and without chunks may end with the connection (RFC 9112, 8).
  [[nodiscard]] Status CheckEnd(const ByteStream::Outcome& closed) const {
    if (!parser_->got_some()) return closed.reason;
    if (parser_->is_header_done() && parser_->need_eof() && closed.is_orderly_end) return {};
    return closed.reason.WithContext("the answer is incomplete");
  }

  void End(Status status) {
    if (std::exchange(has_ended_, true)) return;
    executor_->Cancel(timer_);
    status_ = std::move(status);
    executor_->Stop();
  }

  EventLoop* const executor_;
  const std::string request_;
  std::string_view unsent_;
  TimerId timer_;
  std::unique_ptr<ByteStream> stream_;
  std::optional<TcpConnector> connector_;
  std::string unparsed_;
  std::optional<boost::beast::http::response_parser<boost::beast::http::string_body>> parser_;
  bool has_ended_ = false;
  Status status_ = Cancelled("the client was closed");
};

}  // namespace

std::string HttpClient::Reply::Header(std::string_view name) const {
  return std::string(headers.Find(name).value_or(""));
}

Result<std::unique_ptr<HttpClient>> HttpClient::Open(Address address, tls::Options tls) {
  std::unique_ptr<HttpClient> client(new HttpClient(std::move(address)));
  if (client->address_.tls == Address::Tls::kOff) return client;
  tls.protocols = {"http/1.1"};
  KEEL_ASSIGN_OR_RETURN(client->contexts_, tls::ContextSource::Open(tls, nullptr));
  client->tls_ = std::make_unique<tls::Client>(client->contexts_.get());
  return client;
}

Result<HttpClient::Reply> HttpClient::Send(const Request& request) {
  if (is_closed_) return Cancelled("the client was closed");
  std::string text = std::string(request.method) + ' ' + std::string(request.path) +
                     " HTTP/1.1\r\nHost: " + address_.ToString() + "\r\nConnection: close\r\n";
  if (!request.body.empty()) {
    text += "Content-Length: " + std::to_string(request.body.size()) + "\r\n";
  }
  text.append(request.headers).append("\r\n").append(request.body);
  HttpExchange exchange(&executor_, std::move(text));
  executor_.Post([&] { exchange.Start(address_, tls_.get(), request.timeout_us); });
  executor_.Run();
  Result<Reply> reply = exchange.TakeReply();
  if (reply.ok()) return reply;
  return reply.status().WithContext(address_.ToString() + std::string(request.path));
}

// The executor never runs again, so tasks and timers of the last exchange do not either.
void HttpClient::CloseAfter(uint64_t delay_us) {
  executor_.PostAfter(delay_us, [this] {
    is_closed_ = true;
    executor_.Stop();
  });
}

}  // namespace keel::net
