// A non-blocking byte stream in both directions, as a connection uses it. Production uses TCP, TLS
// wraps another stream (net/tls/stream.h), and tests and the simulation have implementations of
// their own.
//
// Read and Write do as much as is possible now. WaitReadable and WaitWritable ask for one
// notification each through StreamOwner, which never comes from inside the call. A stream sends no
// notifications after Close or its destruction. It lives on one executor; the owner must outlive
// the stream or close it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"

namespace keel::net {

namespace tls {
class PeerCertificate;
}

// The most spans that one Write passes to the system.
inline constexpr size_t kSpansMax = 64;

class StreamOwner {
 public:
  StreamOwner() = default;
  StreamOwner(const StreamOwner&) = delete;
  StreamOwner& operator=(const StreamOwner&) = delete;
  virtual ~StreamOwner() = default;

  virtual void OnReadable() = 0;
  virtual void OnWritable() = 0;
};

class ByteStream {
 public:
  struct Outcome {
    enum class Kind : uint8_t { kDone, kWouldBlock, kClosed };
    Kind kind = Kind::kDone;
    // Above 0 if `kind` is kDone.
    size_t bytes = 0;
    // The cause, if `kind` is kClosed.
    Status reason;
    // Set if the peer has ended the stream on purpose: not by a reset, and with TLS by its alert.
    bool is_orderly_end = false;
  };

  ByteStream() = default;
  ByteStream(const ByteStream&) = delete;
  ByteStream& operator=(const ByteStream&) = delete;
  virtual ~ByteStream() = default;

  virtual void SetOwner(StreamOwner* owner) = 0;
  [[nodiscard]] virtual Outcome Read(std::span<char> into) = 0;
  // Reads without removing the bytes from the stream.
  [[nodiscard]] virtual Outcome Peek(std::span<char> into) = 0;
  // Writes a prefix of the concatenated spans. Neither the list nor any span may be empty. After
  // kWouldBlock, the next Write must begin with the same bytes.
  [[nodiscard]] virtual Outcome Write(std::span<const std::string_view> spans) = 0;
  virtual void WaitReadable() = 0;
  virtual void WaitWritable() = 0;
  virtual void Close() = 0;

  // The address of the other end.
  [[nodiscard]] virtual std::string_view peer() const = 0;
  // Returns the verified certificate of the other end, or null.
  [[nodiscard]] virtual const tls::PeerCertificate* certificate() const { return nullptr; }
  // Returns the application protocol that both ends have chosen by ALPN, or an empty text.
  [[nodiscard]] virtual std::string_view protocol() const { return {}; }
};

}  // namespace keel::net
