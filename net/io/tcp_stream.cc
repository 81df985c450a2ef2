#include "net/io/tcp_stream.h"

#include <algorithm>
#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <span>
#include <string>
#include <utility>

#include "net/io/asio_io.h"
#include "net/io/asio_socket.h"
#include "net/lifetime_token.h"

namespace keel::net {

namespace {

class TcpStream final : public ByteStream {
 public:
  TcpStream(EventLoop* loop, DetachedSocket socket) : socket_(loop->io().context.get_executor()) {
    // After an error the socket is closed, and the owner's first read or write reports that.
    AsioError error = AttachSocket(AsioProtocol(AF_UNSPEC, 0), std::move(socket), &socket_);
    const AsioEndpoint peer = socket_.remote_endpoint(error);
    if (error) return;
    const bool is_unix = peer.protocol().family() == AF_UNIX;
    peer_ = is_unix ? "unix" : ToAddress(peer).ToString();
    if (!is_unix) socket_.set_option(boost::asio::ip::tcp::no_delay(true), error);
  }

  void SetOwner(StreamOwner* owner) override { owner_ = owner; }
  Outcome Read(std::span<char> into) override { return Receive(into, 0); }
  Outcome Peek(std::span<char> into) override { return Receive(into, AsioSocket::message_peek); }

  Outcome Write(std::span<const std::string_view> spans) override {
    std::array<boost::asio::const_buffer, kSpansMax> buffers;
    const size_t count = std::min(spans.size(), kSpansMax);
    for (size_t i = 0; i < count; ++i) buffers[i] = {spans[i].data(), spans[i].size()};
    AsioError error;
    const size_t bytes = socket_.send(std::span(buffers.data(), count), 0, error);
    return error ? Explain(error, "sending") : Outcome{.bytes = bytes};
  }

  void WaitReadable() override {
    Wait(AsioSocket::wait_read, &waits_readable_, &StreamOwner::OnReadable);
  }
  void WaitWritable() override {
    Wait(AsioSocket::wait_write, &waits_writable_, &StreamOwner::OnWritable);
  }

  void Close() override {
    owner_ = nullptr;
    AsioError ignored;
    socket_.close(ignored);
  }

  [[nodiscard]] std::string_view peer() const override { return peer_; }

 private:
  static Outcome Explain(const AsioError& error, std::string_view context) {
    if (error == boost::asio::error::would_block || error == boost::asio::error::interrupted) {
      return {.kind = Outcome::Kind::kWouldBlock};
    }
    return {.kind = Outcome::Kind::kClosed,
            .reason = error == boost::asio::error::eof ? Unavailable("closed by the peer")
                                                       : SocketStatus(error, context),
            .is_orderly_end = error == boost::asio::error::eof};
  }

  Outcome Receive(std::span<char> into, AsioSocket::message_flags flags) {
    AsioError error;
    const size_t bytes =
        socket_.receive(boost::asio::buffer(into.data(), into.size()), flags, error);
    return error ? Explain(error, "receiving") : Outcome{.bytes = bytes};
  }

  // The handler may run after the stream is closed or destroyed. It notifies the owner after an
  // error too, who then gets the reason from Read or Write.
  void Wait(AsioSocket::wait_type event, bool* is_waiting, void (StreamOwner::*notify)()) {
    if (std::exchange(*is_waiting, true)) return;
    socket_.async_wait(event, alive_.Guard([this, is_waiting, notify](const AsioError&) {
      *is_waiting = false;
      if (owner_ != nullptr) (owner_->*notify)();
    }));
  }

  AsioSocket socket_;
  std::string peer_ = "unknown";
  StreamOwner* owner_ = nullptr;
  bool waits_readable_ = false;
  bool waits_writable_ = false;
  LifetimeToken alive_;
};

}  // namespace

std::unique_ptr<ByteStream> MakeTcpStream(EventLoop* loop, DetachedSocket socket) {
  return std::make_unique<TcpStream>(loop, std::move(socket));
}

}  // namespace keel::net
