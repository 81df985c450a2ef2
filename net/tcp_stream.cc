#include "net/tcp_stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "net/resolve.h"
#include "net/tcp.h"
#include "net/unix_socket.h"

namespace keel::net {

namespace {

ByteStream::Outcome Failed(int error_number, std::string_view context) {
  using Kind = ByteStream::Outcome::Kind;
  if (error_number == EAGAIN || error_number == EWOULDBLOCK || error_number == EINTR) {
    return {.kind = Kind::kWouldBlock};
  }
  return {.kind = Kind::kClosed,
          .reason = Unavailable(std::string(ErrnoStatus(error_number, context).message()))};
}

ByteStream::Outcome Received(ssize_t bytes) {
  if (bytes < 0) return Failed(errno, "receiving");
  if (bytes > 0) return {.bytes = static_cast<size_t>(bytes)};
  return {.kind = ByteStream::Outcome::Kind::kClosed, .reason = Unavailable("closed by the peer")};
}

std::string PeerOf(int descriptor) {
  SocketAddress peer{.size_bytes = sizeof(sockaddr_storage)};
  if (IsUnixSocket(descriptor)) return "unix";
  if (::getpeername(descriptor, peer.get(), &peer.size_bytes) != 0) return "unknown";
  return peer.ToAddress().ToString();
}

}  // namespace

TcpStream::TcpStream(EpollSet* ready, SendBatch* batch, int descriptor)
    : ready_(ready),
      batch_(batch),
      peer_(PeerOf(descriptor)),
      descriptor_(descriptor),
      id_(ready_->Add(descriptor, this)) {
  const int on = 1;
  (void)::setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

TcpStream::~TcpStream() { TcpStream::Close(); }

ByteStream::Outcome TcpStream::Read(std::span<char> into) {
  return Received(::recv(descriptor_, into.data(), into.size(), 0));
}

ByteStream::Outcome TcpStream::Peek(std::span<char> into) {
  return Received(::recv(descriptor_, into.data(), into.size(), MSG_PEEK));
}

ByteStream::Outcome TcpStream::Write(std::span<const std::string_view> spans) {
  LeaveBatch();
  if (std::exchange(waits_for_batch_, false)) WaitWritable();
  if (const std::optional<size_t> bytes = std::exchange(batch_sent_bytes_, std::nullopt)) {
    // If the socket took nothing, another send shows why.
    return *bytes > 0 ? Outcome{.bytes = *bytes} : Send(spans);
  }
  if (may_batch_) batch_position_ = batch_->Add(this, descriptor_, spans);
  return batch_position_.has_value() ? Outcome{.kind = Outcome::Kind::kWouldBlock} : Send(spans);
}

void TcpStream::LeaveBatch() {
  if (!batch_position_.has_value()) return;
  batch_sent_bytes_ = batch_->Finish(*batch_position_);
  batch_position_.reset();
}

void TcpStream::OnSent() {
  LeaveBatch();
  if (std::exchange(waits_for_batch_, false)) OnReady(EpollSet::kWritable);
}

ByteStream::Outcome TcpStream::Send(std::span<const std::string_view> spans) const {
  if (spans.size() == 1) {
    const ssize_t bytes =
        ::send(descriptor_, spans.front().data(), spans.front().size(), MSG_NOSIGNAL);
    if (bytes < 0) return Failed(errno, "sending");
    return {.bytes = static_cast<size_t>(bytes)};
  }
  std::array<iovec, kSpansMax> parts;
  const size_t count = std::min(spans.size(), kSpansMax);
  for (size_t i = 0; i < count; ++i) {
    // iovec is not const, but sendmsg does not write to the buffers.
    parts[i] = {const_cast<char*>(spans[i].data()), spans[i].size()};
  }
  msghdr message{};
  message.msg_iov = parts.data();
  message.msg_iovlen = count;
  const ssize_t bytes = ::sendmsg(descriptor_, &message, MSG_NOSIGNAL);
  if (bytes < 0) return Failed(errno, "sending");
  return {.bytes = static_cast<size_t>(bytes)};
}

void TcpStream::WaitReadable() { ready_->WaitFor(id_, EpollSet::kReadable); }

void TcpStream::WaitWritable() {
  waits_for_batch_ = batch_position_.has_value();
  if (!waits_for_batch_) ready_->WaitFor(id_, EpollSet::kWritable);
}

void TcpStream::OnReady(EpollSet::Event event) {
  if (owner_ == nullptr) return;
  if (event == EpollSet::kReadable) return owner_->OnReadable();
  owner_->OnWritable();
}

void TcpStream::Close() {
  owner_ = nullptr;
  if (descriptor_ < 0) return;
  LeaveBatch();
  may_batch_ = false;
  ready_->Remove(id_);
  ::close(std::exchange(descriptor_, -1));
}

}  // namespace keel::net
