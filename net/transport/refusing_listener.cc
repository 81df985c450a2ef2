#include "net/transport/refusing_listener.h"

#include <array>
#include <string_view>
#include <utility>

#include "net/tls/refusal.h"

namespace keel::net {

namespace {

// At this limit, a new connection replaces the oldest one.
constexpr size_t kRefusedClientsMax = 256;

}  // namespace

// Reads until the client closes the connection, because closing a socket with unread input would
// discard the answer.
class RefusingListener::Client final : private StreamOwner {
 public:
  Client(RefusingListener* owner, uint64_t number, std::unique_ptr<ByteStream> stream)
      : owner_(owner), number_(number), stream_(std::move(stream)) {
    stream_->SetOwner(this);
    stream_->WaitReadable();
  }

 private:
  void OnReadable() override {
    std::array<char, 4096> request;
    const ByteStream::Outcome outcome = stream_->Read(request);
    if (outcome.kind == ByteStream::Outcome::Kind::kClosed) {
      owner_->clients_.erase(uint64_t{number_});
      return;
    }
    if (outcome.bytes > 0 && !std::exchange(has_answered_, true)) {
      const std::string reason = owner_->explain_();
      const std::string answer = EncodeRefusal({.kind = Refusal::Kind::kNotReady, .reason = reason},
                                               {request.data(), outcome.bytes});
      const std::string_view whole = answer;
      (void)stream_->Write({&whole, 1});
    }
    stream_->WaitReadable();
  }
  void OnWritable() override {}

  RefusingListener* const owner_;
  const uint64_t number_;
  const std::unique_ptr<ByteStream> stream_;
  bool has_answered_ = false;
};

RefusingListener::RefusingListener(std::function<std::string()> explain)
    : explain_(std::move(explain)) {}

RefusingListener::~RefusingListener() = default;

Result<std::unique_ptr<RefusingListener>> RefusingListener::Listen(
    EventLoop* executor, const TcpListener::Options& options,
    std::function<std::string()> explain) {
  std::unique_ptr<RefusingListener> self(new RefusingListener(std::move(explain)));
  KEEL_ASSIGN_OR_RETURN(
      self->listener_, TcpListener::Listen(executor, options,
                                           std::bind_front(&RefusingListener::Accept, self.get())));
  return self;
}

void RefusingListener::Accept(std::unique_ptr<ByteStream> stream) {
  if (clients_.size() == kRefusedClientsMax) clients_.erase(clients_.begin());
  const uint64_t number = next_number_++;
  clients_.emplace(number, std::make_unique<Client>(this, number, std::move(stream)));
}

}  // namespace keel::net
