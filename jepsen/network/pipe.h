// One connection through a proxy. It forwards bytes in both directions, subject to the state of the
// links.
//
// The pipe connects to the server only while neither direction is cut, because a TCP handshake
// needs both; if the client gives up before that, the server never sees the connection. When either
// side closes the connection, the pipe delivers the queued bytes and closes both sides; a cut link
// also hides the close. After that the pipe calls `on_end` once, from a later task. Use it on the
// executor only.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/prng.h"
#include "jepsen/network/links.h"
#include "net/io/tcp.h"
#include "net/lifetime_token.h"

namespace keel::jepsen {

class Pipe {
 public:
  struct Options {
    net::EventLoop* executor = nullptr;
    const Links* links = nullptr;
    LinkCounters* counters = nullptr;
    Links::Way way;        // from the end that connects to the end that accepts
    net::Address address;  // address of the end that accepts
    uint64_t seed = 1;
    std::function<void()> on_end;
  };
  Pipe(Options options, std::unique_ptr<net::ByteStream> near);
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;
  ~Pipe() = default;

  // Call this after every change of the links.
  void OnLinksChanged();

 private:
  struct Chunk {
    uint64_t due_us = 0;
    std::string bytes;
  };
  // One direction of the connection, which reads from `from` and writes to `to`.
  struct Direction {
    Links::Way way;
    net::ByteStream* from = nullptr;
    net::ByteStream* to = nullptr;
    std::deque<Chunk> queue;
    size_t queued_bytes = 0;
    size_t front_written = 0;
    uint64_t last_due_us = 0;
    bool waits_readable = false;
    bool waits_writable = false;
    bool has_ended = false;
    TimerId timer;
  };
  // Owner of one of the two streams. It reads for one direction and writes for the other.
  struct Side final : net::StreamOwner {
    Pipe* pipe = nullptr;
    Direction* reads = nullptr;
    Direction* writes = nullptr;
    void OnReadable() override;
    void OnWritable() override;
  };

  void Connect();
  // Closes both sides at once and drops the queued bytes.
  void Close();
  void Pump(Direction* direction);
  void ReadAll(Direction* direction);
  void WriteDue(Direction* direction);
  void Take(Direction* direction, std::string bytes);

  Options options_;
  Prng prng_;
  std::unique_ptr<net::TcpConnector> connector_;
  Direction out_;   // carries bytes from the end that connects
  Direction back_;  // carries bytes back to the end that connects
  Side near_side_;
  Side far_side_;
  std::unique_ptr<net::ByteStream> near_;
  std::unique_ptr<net::ByteStream> far_;
  std::vector<char> buffer_;
  bool is_closed_ = false;
  net::LifetimeToken alive_;
};

}  // namespace keel::jepsen
