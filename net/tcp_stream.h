// The ByteStream of a TCP socket. It belongs to the executor of its EpollSet.
#pragma once

#include <string>
#include <vector>

#include "net/byte_stream.h"
#include "net/epoll_set.h"

namespace keel::net {

class TcpStream final : public ByteStream, private EpollSet::Member {
 public:
  // Takes over an open, non-blocking socket. `ready` waits for its events and must outlive
  // the stream.
  TcpStream(EpollSet* ready, int descriptor);
  ~TcpStream() override;

  void SetOwner(StreamOwner* owner) override { owner_ = owner; }
  [[nodiscard]] Outcome Read(std::span<char> into) override;
  [[nodiscard]] Outcome Peek(std::span<char> into) override;
  [[nodiscard]] Outcome Write(std::span<const std::string_view> spans) override;
  void WaitReadable() override;
  void WaitWritable() override;
  void Close() override;
  [[nodiscard]] std::string_view peer() const override { return peer_; }

 private:
  void OnReady(EpollSet::Event event) override;

  EpollSet* const ready_;
  const std::string peer_;
  int descriptor_ = -1;  // -1 after Close
  EpollSet::Id id_;
  StreamOwner* owner_ = nullptr;
};

}  // namespace keel::net
