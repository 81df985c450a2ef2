// Bytes that wait for a socket. Small pieces are copied together, large payloads are shared.
//
// So the frames of many streams become a few spans for one gathered write. Payloads are shared from
// kShareBytesMin on; below it a copy costs less than another span. A connection owns the queue, on
// its executor.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/payload.h"
#include "base/ring.h"

namespace keel::net {

class OutputQueue {
 public:
  static constexpr size_t kShareBytesMin = 4096;

  OutputQueue() = default;
  OutputQueue(const OutputQueue&) = delete;
  OutputQueue& operator=(const OutputQueue&) = delete;

  void Append(std::string_view bytes);
  // Appends `part`, which must be a view into `payload`.
  void AppendShared(const Payload& payload, std::string_view part);

  [[nodiscard]] size_t size_bytes() const { return size_bytes_; }
  [[nodiscard]] bool empty() const { return size_bytes_ == 0; }

  // Returns the first bytes as at most `spans_max` spans, which are valid until the queue changes.
  void Gather(size_t spans_max, std::vector<std::string_view>* spans) const;
  // Removes the first `bytes` after they have been written.
  void Consume(size_t bytes);
  void Clear();

 private:
  struct Shared {
    Payload owner;
    std::string_view part;
  };
  using Piece = std::variant<std::string, Shared>;

  [[nodiscard]] static std::string_view ViewOf(const Piece& piece);

  Ring<Piece> pieces_;
  // Number of bytes of the first piece that have been written.
  size_t front_offset_ = 0;
  size_t size_bytes_ = 0;
  // An empty block whose memory is reused.
  std::string spare_;
};

}  // namespace keel::net
