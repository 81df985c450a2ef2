// A socket that listens or connects. It belongs to its EventLoop. Only .cc files of net/ include
// this header.
#pragma once

#include <sys/socket.h>
#include <unistd.h>

#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "net/asio_io.h"

namespace keel::net {

inline constexpr int kSocketFlags = SOCK_NONBLOCK | SOCK_CLOEXEC;

[[nodiscard]] inline Status SocketStatus(int error_number, std::string_view context) {
  return Unavailable(std::string(ErrnoStatus(error_number, context).message()));
}

// Owns a socket that listens or connects, and waits for its events.
class WaitingSocket : private EpollSet::Member {
 public:
  explicit WaitingSocket(EventLoop* executor) : set_(&executor->io().sockets) {}
  ~WaitingSocket() override { Close(); }

  // Returns false if `descriptor` is negative.
  bool Adopt(int descriptor) {
    descriptor_ = descriptor;
    if (is_open()) id_ = set_->Add(descriptor, this);
    return is_open();
  }
  [[nodiscard]] int Release() {
    set_->Remove(id_);
    return std::exchange(descriptor_, -1);
  }
  void Close() {
    if (is_open()) ::close(Release());
  }
  void WaitFor(EpollSet::Event event) { set_->WaitFor(id_, event); }
  [[nodiscard]] int descriptor() const { return descriptor_; }
  [[nodiscard]] bool is_open() const { return descriptor_ >= 0; }

 private:
  EpollSet* const set_;
  int descriptor_ = -1;
  EpollSet::Id id_;
};

}  // namespace keel::net
