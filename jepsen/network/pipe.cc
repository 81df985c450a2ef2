#include "jepsen/network/pipe.h"

#include <algorithm>
#include <span>

namespace keel::jepsen {
namespace {

constexpr size_t kReadBytes = size_t{64} << 10;
// Upper bound for the queued bytes of one direction. Beyond it the pipe stops reading, so TCP slows
// down the sender.
constexpr size_t kHeldBytesMax = size_t{1} << 20;
constexpr uint64_t kRetransmissionUs = 200'000;

}  // namespace

void Pipe::Side::OnReadable() {
  reads->waits_readable = false;
  pipe->Pump(reads);
}

void Pipe::Side::OnWritable() {
  writes->waits_writable = false;
  pipe->Pump(writes);
}

Pipe::Pipe(Options options, std::unique_ptr<net::ByteStream> near)
    : options_(std::move(options)),
      prng_(options_.seed),
      near_(std::move(near)),
      buffer_(kReadBytes) {
  out_.way = options_.way;
  back_.way = {.from = options_.way.to, .to = options_.way.from};
  near_side_.pipe = far_side_.pipe = this;
  near_side_.reads = far_side_.writes = &out_;
  near_side_.writes = far_side_.reads = &back_;
  out_.from = back_.to = near_.get();
  near_->SetOwner(&near_side_);
  OnLinksChanged();
}

void Pipe::Connect() {
  if (is_closed_ || far_ != nullptr || connector_ != nullptr) return;
  if (!options_.links->AreConnected(out_.way.from, out_.way.to)) return;
  connector_ = std::make_unique<net::TcpConnector>(
      options_.executor, options_.address,
      alive_.Guard([this](Result<std::unique_ptr<net::ByteStream>> stream) {
        if (!stream.ok()) return Close();
        far_ = *std::move(stream);
        far_->SetOwner(&far_side_);
        out_.to = back_.from = far_.get();
        OnLinksChanged();
      }));
}

void Pipe::OnLinksChanged() {
  Connect();
  Pump(&out_);
  if (far_ != nullptr) Pump(&back_);
}

void Pipe::Close() {
  if (is_closed_) return;
  is_closed_ = true;
  options_.executor->Cancel(out_.timer);
  options_.executor->Cancel(back_.timer);
  if (near_ != nullptr) near_->Close();
  if (far_ != nullptr) far_->Close();
  options_.executor->Post(alive_.Guard([this] { options_.on_end(); }));
}

void Pipe::Pump(Direction* direction) {
  if (is_closed_) return;
  if (connector_ == nullptr) {
    // A cut holds the handshake. During a long cut, the connections whose clients have given up
    // would otherwise use up all file descriptors.
    ReadAll(&out_);
    if (out_.has_ended) Close();
    return;
  }
  if (far_ == nullptr || options_.links->At(direction->way).is_cut) return;
  ReadAll(direction);
  if (!is_closed_) WriteDue(direction);
}

void Pipe::ReadAll(Direction* direction) {
  while (!is_closed_ && !direction->has_ended && !direction->waits_readable &&
         direction->queued_bytes < kHeldBytesMax) {
    const auto outcome = direction->from->Read(std::span<char>(buffer_));
    switch (outcome.kind) {
      case net::ByteStream::Outcome::Kind::kDone:
        Take(direction, std::string(buffer_.data(), outcome.bytes));
        break;
      case net::ByteStream::Outcome::Kind::kWouldBlock:
        direction->waits_readable = true;
        direction->from->WaitReadable();
        break;
      case net::ByteStream::Outcome::Kind::kClosed:
        direction->has_ended = true;
        break;
    }
  }
}

void Pipe::Take(Direction* direction, std::string bytes) {
  const LinkState& link = options_.links->At(direction->way);
  if (prng_.Chance(link.closes_per_mille, 1000)) {
    options_.counters->closes++;
    return Close();
  }
  const uint64_t now_us = options_.executor->clock().MonotonicUs();
  uint64_t due_us = now_us + link.delay_us + prng_.Below(link.jitter_us + 1);
  if (prng_.Chance(link.stalls_per_mille, 1000)) {
    options_.counters->stalls++;
    due_us += kRetransmissionUs;
  }
  due_us = std::max(due_us, direction->last_due_us);  // a stream delivers its bytes in order
  if (link.bytes_per_second > 0) due_us += bytes.size() * kUsPerSecond / link.bytes_per_second;
  direction->last_due_us = due_us;
  direction->queued_bytes += bytes.size();
  direction->queue.push_back({.due_us = due_us, .bytes = std::move(bytes)});
}

void Pipe::WriteDue(Direction* direction) {
  const uint64_t now_us = options_.executor->clock().MonotonicUs();
  while (!direction->queue.empty() && !direction->waits_writable) {
    Chunk& chunk = direction->queue.front();
    if (chunk.due_us > now_us) {
      options_.executor->Cancel(direction->timer);
      direction->timer = options_.executor->PostAfter(
          chunk.due_us - now_us, alive_.Guard([this, direction] { Pump(direction); }));
      return;
    }
    const std::string_view rest = std::string_view(chunk.bytes).substr(direction->front_written);
    const auto outcome = direction->to->Write(std::span(&rest, 1));
    if (outcome.kind == net::ByteStream::Outcome::Kind::kClosed) return Close();
    if (outcome.kind == net::ByteStream::Outcome::Kind::kWouldBlock) {
      direction->waits_writable = true;
      direction->to->WaitWritable();
      return;
    }
    direction->front_written += outcome.bytes;
    direction->queued_bytes -= outcome.bytes;
    if (direction->front_written < chunk.bytes.size()) continue;
    direction->queue.pop_front();
    direction->front_written = 0;
  }
  if (direction->queue.empty() && direction->has_ended) return Close();
  // The queue is empty, so reading may continue if the bound had stopped it.
  if (!direction->waits_readable && !direction->has_ended && direction->queue.empty()) {
    direction->waits_readable = true;
    direction->from->WaitReadable();
  }
}

}  // namespace keel::jepsen
