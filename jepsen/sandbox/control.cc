#include "jepsen/sandbox/control.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>

namespace keel::jepsen {
namespace {

constexpr size_t kControlBytesMax = size_t{64} << 10;
// A request follows its connection at once, but a reply may wait for a slow start of a member.
constexpr timeval kRequestTimeout{.tv_sec = 10, .tv_usec = 0};
constexpr timeval kReplyTimeout{.tv_sec = 180, .tv_usec = 0};

// Opens a socket, and calls bind or connect on it. Returns the errno of a failure in `error`.
ControlSocket OpenControl(uint16_t port, std::string_view suffix, decltype(&::connect) call,
                          int* error) {
  const std::string name = "keel-sandbox-" + std::to_string(port) + std::string(suffix);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  name.copy(&address.sun_path[1], name.size());
  const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  ControlSocket socket(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  const bool is_open = socket.descriptor() >= 0 &&
                       call(socket.descriptor(), reinterpret_cast<sockaddr*>(&address), bytes) == 0;
  *error = is_open ? 0 : errno;
  return socket;
}

// An abstract socket has no file permissions, so both ends check the user of the other.
std::optional<uid_t> PeerUserOf(const ControlSocket& socket) {
  ucred peer{};
  socklen_t bytes = sizeof(peer);
  if (::getsockopt(socket.descriptor(), SOL_SOCKET, SO_PEERCRED, &peer, &bytes) != 0)
    return std::nullopt;
  return peer.uid;
}

void SetReceiveTimeout(const ControlSocket& socket, const timeval& timeout) {
  ::setsockopt(socket.descriptor(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
}

}  // namespace

Result<ControlSocket> ListenForControl(uint16_t port, std::string_view suffix) {
  int error = 0;
  ControlSocket socket = OpenControl(port, suffix, &::bind, &error);
  if (error == EADDRINUSE) return Status(Code::kAlreadyExists, "the name is taken");
  if (error == 0 && ::listen(socket.descriptor(), SOMAXCONN) != 0) error = errno;
  if (error != 0) return ErrnoStatus(error, "opening the control socket");
  return socket;
}

std::optional<ControlSocket> AcceptControl(const ControlSocket& listener,
                                           std::chrono::milliseconds timeout) {
  pollfd waiting{.fd = listener.descriptor(), .events = POLLIN, .revents = 0};
  if (::poll(&waiting, 1, static_cast<int>(timeout.count())) <= 0) return std::nullopt;
  ControlSocket socket(::accept4(listener.descriptor(), nullptr, nullptr, SOCK_CLOEXEC));
  const std::optional<uid_t> user = PeerUserOf(socket);
  if (user != ::geteuid() && user != 0U) return std::nullopt;
  SetReceiveTimeout(socket, kRequestTimeout);
  return socket;
}

Result<ControlSocket> ConnectToControl(uint16_t port) {
  const std::string place = " at port " + std::to_string(port);
  int error = 0;
  ControlSocket socket = OpenControl(port, "", &::connect, &error);
  if (error == ECONNREFUSED) {
    return Status(kNoSandbox, "no sandbox runs" + place +
                                  ": start one with the command start, or name yours with --port");
  }
  if (error != 0) return Internal(ErrnoStatus(error, "connecting" + place).ToString());
  if (::geteuid() != 0 && PeerUserOf(socket) != ::geteuid()) {
    return FailedPrecondition("the sandbox" + place +
                              " belongs to another user: start your own with another --port");
  }
  SetReceiveTimeout(socket, kReplyTimeout);
  return socket;
}

bool SendControl(const ControlSocket& socket, const Result<std::string>& message) {
  std::string bytes(1, static_cast<char>(message.status().code()));
  bytes += message.ok() ? *message : message.status().message();
  return ::send(socket.descriptor(), bytes.data(), std::min(bytes.size(), kControlBytesMax),
                MSG_NOSIGNAL) > 0;
}

Result<std::string> ReceiveControl(const ControlSocket& socket) {
  std::string bytes(kControlBytesMax, '\0');
  ssize_t count = 0;
  // With a timeout, recv fails when this process continues after Ctrl-Z.
  do {
    count = ::recv(socket.descriptor(), bytes.data(), bytes.size(), 0);
  } while (count < 0 && errno == EINTR);
  if (count < 0 && errno == EAGAIN) {
    return DeadlineExceeded("the sandbox does not reply: check whether its process is suspended");
  }
  if (count <= 0) return Status(kNoSandbox, "the sandbox has stopped");
  std::string text = bytes.substr(1, static_cast<size_t>(count) - 1);
  if (bytes[0] != 0) return Status(static_cast<Code>(bytes[0]), std::move(text));
  return text;
}

}  // namespace keel::jepsen
