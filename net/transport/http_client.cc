#include "net/transport/http_client.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/numbers.h"

namespace keel::net {

namespace {

constexpr size_t kHttpReplyBytesMax = size_t{16} << 20;

// Sends one request and collects the reply. Stops the executor when it has a result.
class HttpExchange final : private StreamOwner {
 public:
  HttpExchange(EventLoop* executor, std::string request)
      : executor_(executor), request_(std::move(request)), unsent_(request_) {}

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
    if (reply_.code == 0) return Unavailable("not an HTTP answer");
    return std::move(reply_);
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
    std::array<char, 65536> buffer;
    const ByteStream::Outcome outcome = stream_->Read(buffer);
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) {
      return End(reply_.head.empty() ? outcome.reason : Status());
    }
    reply_.body.append(buffer.data(), outcome.bytes);
    if (reply_.head.empty()) ReadHead();
    if (body_bytes_.has_value() && reply_.body.size() >= *body_bytes_) return End({});
    if (reply_.body.size() > kHttpReplyBytesMax) {
      return End(ResourceExhausted("the answer is too large"));
    }
    stream_->WaitReadable();
  }

  void ReadHead() {
    const size_t end = reply_.body.find("\r\n\r\n");
    if (end == std::string::npos) return;
    reply_.head = reply_.body.substr(0, end + 2);
    reply_.body.erase(0, end + 4);
    body_bytes_ = ParseNumber<size_t>(reply_.Header("content-length"));
    // "HTTP/1.1 200 OK"
    if (reply_.head.size() < 12) return;
    reply_.code = ParseNumber<int>(std::string_view(reply_.head).substr(9, 3)).value_or(0);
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
  HttpClient::Reply reply_;
  std::optional<size_t> body_bytes_;
  bool has_ended_ = false;
  Status status_ = Cancelled("the client was closed");
};

}  // namespace

std::string HttpClient::Reply::Header(std::string_view name) const {
  std::string lower = head;
  std::transform(lower.begin(), lower.end(), lower.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  const size_t at = lower.find("\r\n" + std::string(name) + ":");
  if (at == std::string::npos) return "";
  const size_t begin = head.find_first_not_of(' ', at + name.size() + 3);
  return head.substr(begin, head.find("\r\n", begin) - begin);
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
