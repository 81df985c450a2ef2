// Two ByteStreams, the ends of one connection in memory. Each direction has a limited buffer.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/executor.h"
#include "net/byte_stream.h"
#include "net/lifetime_token.h"

namespace keel::net {

class MemoryStream final : public ByteStream {
 public:
  // Both ends share this state: the bytes that each has yet to read.
  struct Wire {
    Executor* executor = nullptr;
    size_t room_bytes = 0;
    std::string incoming[2];
    bool closed[2] = {false, false};
    MemoryStream* ends[2] = {nullptr, nullptr};
  };

  static std::pair<std::unique_ptr<MemoryStream>, std::unique_ptr<MemoryStream>> MakePair(
      Executor* executor, size_t room_bytes = 1 << 20) {
    const auto wire = std::make_shared<Wire>();
    wire->executor = executor;
    wire->room_bytes = room_bytes;
    return {std::make_unique<MemoryStream>(wire, 0), std::make_unique<MemoryStream>(wire, 1)};
  }

  MemoryStream(std::shared_ptr<Wire> wire, int end) : wire_(std::move(wire)), end_(end) {
    wire_->ends[end_] = this;
  }
  ~MemoryStream() override {
    MemoryStream::Close();
    wire_->ends[end_] = nullptr;
  }

  // Sets the buffer size of both directions.
  void SetRoom(size_t room_bytes) { wire_->room_bytes = room_bytes; }
  void SetOwner(StreamOwner* owner) override { owner_ = owner; }
  Outcome Read(std::span<char> into) override {
    std::string& incoming = wire_->incoming[end_];
    const size_t bytes = std::min(into.size(), incoming.size());
    if (bytes == 0) return Nothing();
    incoming.copy(into.data(), bytes);
    incoming.erase(0, bytes);
    Wake(1 - end_);
    return {.bytes = bytes};
  }
  Outcome Peek(std::span<char> into) override {
    const size_t bytes = wire_->incoming[end_].copy(into.data(), into.size());
    return bytes == 0 ? Nothing() : Outcome{.bytes = bytes};
  }
  Outcome Write(std::span<const std::string_view> spans) override {
    if (wire_->closed[1 - end_]) {
      return {.kind = Outcome::Kind::kClosed, .reason = Unavailable("Broken pipe")};
    }
    std::string& outgoing = wire_->incoming[1 - end_];
    size_t taken = 0;
    for (const std::string_view span : spans) {
      const size_t room = wire_->room_bytes - std::min(wire_->room_bytes, outgoing.size());
      const size_t now = std::min(span.size(), room);
      outgoing.append(span.substr(0, now));
      taken += now;
    }
    if (taken == 0) return {.kind = Outcome::Kind::kWouldBlock};
    Wake(1 - end_);
    return {.bytes = taken};
  }
  void WaitReadable() override {
    waits_readable_ = true;
    Wake(end_);
  }
  void WaitWritable() override {
    waits_writable_ = true;
    Wake(end_);
  }
  void Close() override {
    owner_ = nullptr;
    wire_->closed[end_] = true;
    Wake(1 - end_);
  }
  [[nodiscard]] std::string_view peer() const override { return "memory"; }

 private:
  [[nodiscard]] Outcome Nothing() const {
    if (!wire_->closed[1 - end_]) return {.kind = Outcome::Kind::kWouldBlock};
    return {.kind = Outcome::Kind::kClosed, .reason = Unavailable("closed by the peer")};
  }
  void Wake(int end) const {
    wire_->executor->Post([wire = wire_, end] {
      if (wire->ends[end] != nullptr) wire->ends[end]->Notify();
    });
  }
  void Notify() {
    const bool is_readable = !wire_->incoming[end_].empty() || wire_->closed[1 - end_];
    const bool is_writable =
        wire_->incoming[1 - end_].size() < wire_->room_bytes || wire_->closed[1 - end_];
    const LifetimeToken& alive = alive_;
    auto readable = alive.Guard([this] {
      if (owner_ != nullptr && std::exchange(waits_readable_, false)) owner_->OnReadable();
    });
    if (owner_ != nullptr && is_writable && std::exchange(waits_writable_, false)) {
      owner_->OnWritable();
    }
    if (is_readable) readable();
  }

  const std::shared_ptr<Wire> wire_;
  const int end_;
  StreamOwner* owner_ = nullptr;
  bool waits_readable_ = false;
  bool waits_writable_ = false;
  LifetimeToken alive_;
};

}  // namespace keel::net
