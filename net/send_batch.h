// Sends the small writes of many sockets with one system call of io_uring.
//
// The event loop submits the batch at the end of each turn. The sends never wait for room in a
// socket, so all of them are over when that call returns: the kernel keeps no buffer and no
// descriptor, and a socket can be closed at any time.
//
// A batch accepts nothing until Open has succeeded, or after the kernel has refused a call. Sockets
// then send by themselves. It lives on one executor and outlives its senders.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace keel::net {

class SendBatch {
 public:
  // Copying a larger write would cost more than its system call.
  static constexpr size_t kSendBytesMax = 2048;
  static constexpr size_t kSendsMax = 256;

  class Sender {
   public:
    Sender() = default;
    Sender(const Sender&) = delete;
    Sender& operator=(const Sender&) = delete;
    virtual ~Sender() = default;

    // The send is over, and the sender must call Finish. It may close any socket in here.
    virtual void OnSent() = 0;
  };

  SendBatch();
  ~SendBatch();

  // Loads liburing and tries a send. The error says why io_uring cannot be used. The batch
  // refuses the first `direct_sends` after each Submit.
  [[nodiscard]] Status Open(size_t direct_sends);

  // Copies the bytes, and returns their position. Returns nothing if the caller must send them.
  [[nodiscard]] std::optional<size_t> Add(Sender* sender, int descriptor,
                                          std::span<const std::string_view> spans);
  // Removes a send, and first carries it out if that has not happened yet. Returns how many bytes
  // the socket took, which is 0 after any error.
  size_t Finish(size_t position);
  // Carries out all sends, and notifies their senders.
  void Submit();
  [[nodiscard]] bool empty() const { return sends_.empty(); }

 private:
  class Ring;
  struct Send {
    Sender* sender = nullptr;  // null after Finish
    int descriptor = -1;
    std::string_view bytes;
    std::optional<int> result = {};  // a number of bytes, or negative after an error
  };

  std::unique_ptr<Ring> ring_;
  std::vector<Send> sends_;
  std::string bytes_;  // has room for a full batch, so it never moves
  size_t direct_sends_ = 0;
  size_t direct_sends_left_ = 0;
};

}  // namespace keel::net
