// The ByteStream of a TCP socket. It belongs to the executor of its EpollSet.
#pragma once

#include <optional>
#include <string>

#include "net/byte_stream.h"
#include "net/epoll_set.h"
#include "net/send_batch.h"

namespace keel::net {

class TcpStream final : public ByteStream, private EpollSet::Member, private SendBatch::Sender {
 public:
  // Takes over an open, non-blocking socket. `ready` and `batch` must outlive the stream.
  TcpStream(EpollSet* ready, SendBatch* batch, int descriptor);
  ~TcpStream() override;

  void SetOwner(StreamOwner* owner) override { owner_ = owner; }
  [[nodiscard]] Outcome Read(std::span<char> into) override;
  [[nodiscard]] Outcome Peek(std::span<char> into) override;
  [[nodiscard]] Outcome Write(std::span<const std::string_view> spans) override;
  void WaitReadable() override;
  void WaitWritable() override;
  void Close() override;
  void AllowBatching() override { may_batch_ = true; }
  void SetFootprint(const Footprint* footprint) override { ready_->SetFootprint(id_, footprint); }
  void AddTo(Footprint* footprint) const override { footprint->Add(this); }
  [[nodiscard]] std::string_view peer() const override { return peer_; }

 private:
  void OnReady(EpollSet::Event event) override;
  void OnSent() override;
  [[nodiscard]] Outcome Send(std::span<const std::string_view> spans) const;
  void LeaveBatch();

  EpollSet* const ready_;
  SendBatch* const batch_;
  const std::string peer_;
  int descriptor_ = -1;  // -1 after Close
  EpollSet::Id id_;
  StreamOwner* owner_ = nullptr;
  // A batched write first has a position in the batch, and then a result, which the next Write
  // returns.
  std::optional<size_t> batch_position_;
  std::optional<size_t> batch_sent_bytes_;
  bool may_batch_ = false;
  bool waits_for_batch_ = false;
};

}  // namespace keel::net
