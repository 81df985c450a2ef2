#include "tools/keelctl/calls/http.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>
#include <memory>
#include <utility>

#include "net/asio_executor.h"
#include "net/system_clock.h"
#include "net/tcp.h"

namespace keel::ctl {
namespace {

constexpr size_t kAnswerBytesMax = size_t{16} << 20;

std::string HeaderNamed(const std::string& head, std::string_view name) {
  std::string lower = head;
  std::transform(lower.begin(), lower.end(), lower.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  const size_t at = lower.find("\r\n" + std::string(name) + ":");
  if (at == std::string::npos) return "";
  const size_t begin = head.find_first_not_of(' ', at + name.size() + 3);
  return head.substr(begin, head.find("\r\n", begin) - begin);
}

int64_t SecondsOf(const std::string& date) {
  struct tm parts {};
  if (strptime(date.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &parts) == nullptr) return 0;
  return timegm(&parts);
}

// Returns whether the whole response has arrived.
bool IsComplete(const std::string& text, size_t* body_at, std::string* head) {
  const size_t end = text.find("\r\n\r\n");
  if (end == std::string::npos) return false;
  *body_at = end + 4;
  *head = text.substr(0, end + 2);
  const std::string length = HeaderNamed(*head, "content-length");
  size_t bytes = 0;
  const auto [last, error] = std::from_chars(length.data(), length.data() + length.size(), bytes);
  return !length.empty() && error == std::errc() && text.size() >= *body_at + bytes;
}

// Sends one request and collects the answer.
class Exchange final : private net::StreamOwner {
 public:
  Exchange(net::AsioExecutor* executor, const net::Address& address, net::tls::Client* tls,
           std::string request)
      : executor_(executor),
        request_(std::move(request)),
        connector_(
            executor, address,
            [this](Result<std::unique_ptr<net::ByteStream>> stream) {
              OnConnect(std::move(stream));
            },
            tls) {}

  // Runs the executor until the answer is complete or `timeout_us` is over.
  Status Run(uint64_t timeout_us) {
    executor_->PostAfter(timeout_us, [this] { End(DeadlineExceeded("no answer in time")); });
    executor_->Run();
    return status_;
  }
  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] const std::string& head() const { return head_; }
  // Returns the offset of the body, or 0 if no HTTP response has arrived.
  [[nodiscard]] size_t body_at() const { return body_at_; }

 private:
  void OnConnect(Result<std::unique_ptr<net::ByteStream>> stream) {
    if (!stream.ok()) return End(stream.status());
    stream_ = *std::move(stream);
    stream_->SetOwner(this);
    const std::string_view whole = request_;
    if (stream_->Write({&whole, 1}).bytes != whole.size()) {
      return End(Unavailable("the request could not be sent"));
    }
    stream_->WaitReadable();
  }
  void OnReadable() override {
    std::array<char, 65536> buffer;
    const net::ByteStream::Outcome outcome = stream_->Read(buffer);
    // Some servers mark the end of a response by closing the connection.
    if (outcome.kind == net::ByteStream::Outcome::Kind::kClosed) {
      return End(body_at_ == 0 ? outcome.reason : Status());
    }
    text_.append(buffer.data(), outcome.bytes);
    if (IsComplete(text_, &body_at_, &head_)) return End({});
    if (text_.size() > kAnswerBytesMax) return End(ResourceExhausted("the answer is too large"));
    stream_->WaitReadable();
  }
  void OnWritable() override {}
  void End(Status status) {
    status_ = std::move(status);
    executor_->Stop();
  }

  net::AsioExecutor* const executor_;
  const std::string request_;
  std::unique_ptr<net::ByteStream> stream_;
  std::string text_;
  std::string head_;
  size_t body_at_ = 0;
  Status status_;
  net::TcpConnector connector_;
};

}  // namespace

Result<HttpGetResult> HttpGet(const CallsOptions& options, const std::string& endpoint,
                              const std::string& path, uint64_t timeout_us) {
  using Tls = net::Address::Tls;
  KEEL_ASSIGN_OR_RETURN(const net::Address address,
                        ParseEndpoint(endpoint, options.tls.has_value() ? Tls::kOn : Tls::kOff));
  const std::string where = address.ToString() + path;
  std::unique_ptr<net::tls::ContextSource> contexts;
  std::unique_ptr<net::tls::Client> tls;
  if (address.tls != Tls::kOff) {
    net::tls::Options tls_options = options.tls.value_or(net::tls::Options());
    tls_options.protocols = {"http/1.1"};
    KEEL_ASSIGN_OR_RETURN(contexts, net::tls::ContextSource::Open(tls_options, nullptr));
    tls = std::make_unique<net::tls::Client>(contexts.get());
  }
  const net::SystemClock clock;
  net::AsioExecutor executor(&clock);
  Exchange exchange(&executor, address, tls.get(),
                    "GET " + path + " HTTP/1.1\r\nHost: " + address.ToString() +
                        "\r\nConnection: close\r\nAccept: text/plain\r\n\r\n");
  const Status status = exchange.Run(timeout_us);
  if (!status.ok()) return status.WithContext(where);
  const std::string& text = exchange.text();
  if (exchange.body_at() == 0 || text.size() < 12)
    return Unavailable(where + ": not an HTTP answer");
  HttpGetResult answer;
  std::from_chars(text.data() + 9, text.data() + 12, answer.code);
  answer.date_seconds = SecondsOf(HeaderNamed(exchange.head(), "date"));
  answer.body = text.substr(exchange.body_at());
  return answer;
}

}  // namespace keel::ctl
