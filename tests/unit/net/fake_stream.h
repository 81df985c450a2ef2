// A ByteStream whose other end a test controls.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "net/byte_stream.h"

namespace keel::net {

// The stream as its other end sees it. It outlives the stream.
struct Line {
  std::string incoming;
  std::string outgoing;
  size_t writable_bytes = SIZE_MAX;
  int writes = 0;
  size_t reads_max_bytes = SIZE_MAX;
  bool peer_closed = false;
  bool closed = false;
  bool waits_readable = false;
  bool waits_writable = false;
  StreamOwner* owner = nullptr;
};

class FakeStream final : public ByteStream {
 public:
  explicit FakeStream(Line* line) : line_(line) {}

  void SetOwner(StreamOwner* owner) override { line_->owner = owner; }
  Outcome Read(std::span<char> into) override {
    const size_t bytes = std::min({into.size(), line_->incoming.size(), line_->reads_max_bytes});
    if (bytes == 0 && line_->peer_closed) {
      return {.kind = Outcome::Kind::kClosed, .reason = Unavailable("closed by the peer")};
    }
    if (bytes == 0) return {.kind = Outcome::Kind::kWouldBlock};
    line_->incoming.copy(into.data(), bytes);
    line_->incoming.erase(0, bytes);
    return {.bytes = bytes};
  }
  Outcome Peek(std::span<char>) override { return {.kind = Outcome::Kind::kWouldBlock}; }
  Outcome Write(std::span<const std::string_view> spans) override {
    ++line_->writes;
    size_t taken = 0;
    for (const std::string_view span : spans) {
      const size_t now = std::min(span.size(), line_->writable_bytes - taken);
      line_->outgoing.append(span.substr(0, now));
      taken += now;
    }
    if (line_->writable_bytes != SIZE_MAX) line_->writable_bytes -= taken;
    if (taken == 0) return {.kind = Outcome::Kind::kWouldBlock};
    return {.bytes = taken};
  }
  void WaitReadable() override { line_->waits_readable = true; }
  void WaitWritable() override { line_->waits_writable = true; }
  void Close() override {
    line_->closed = true;
    line_->owner = nullptr;
  }
  std::string_view peer() const override { return "fake:1"; }

 private:
  Line* line_;
};

}  // namespace keel::net
