// The limits of one HTTP/2 connection. Each comment says what happens at the limit. Plain values
// that a session copies when it is created.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "net/token_bucket.h"

namespace keel::net {

enum class Http2Role : uint8_t { kServer, kClient };

struct Http2Options {
  Http2Role role = Http2Role::kServer;

  // ---- streams and headers of the peer ----
  // Most streams that may be open at once. SETTINGS announces the limit. Further streams are
  // refused until the peer has acknowledged it; after that they close the connection.
  uint32_t streams_max = 10'000;
  // Size of one header block, as RFC 9113 counts it. A larger request fails with an error status.
  uint32_t header_list_bytes_max = 16 * 1024;
  // A block larger than this closes the connection. In HPACK one
  // byte can stand for a 4 KiB field, and every field must be decoded to keep the compression table
  // right.
  [[nodiscard]] size_t DecodedHeaderBytesMax() const { return size_t{16} * header_list_bytes_max; }
  // Most CONTINUATION frames in one header block; at one more the connection closes.
  uint32_t continuations_max = 8;

  // ---- receiving ----
  // Most bytes that a peer may send on one stream before the handler consumes them.
  uint32_t stream_window_bytes = 256 * 1024;
  uint32_t connection_window_bytes = 1024 * 1024;
  // Received bytes of all streams that were not consumed. At this limit the connection's window
  // stays closed, so the total never exceeds this limit plus one connection window.
  size_t held_bytes_max = 4 * 1024 * 1024;

  // ---- sending ----
  // Bytes queued on one stream. At this limit writes are refused until the queue is half empty. One
  // message may exceed the limit.
  size_t stream_queue_bytes_max = 256 * 1024;
  // Bytes queued on all streams together. At this limit writes are refused.
  size_t connection_queue_bytes_max = 32 * 1024 * 1024;
  // The last message of a call may report a change that has taken effect, so it may exceed the
  // limit above. A message up to small_last_bytes_max is always queued; streams_max bounds their
  // number. A larger one is refused if last_queue_bytes_max are queued.
  size_t small_last_bytes_max = 64 * 1024;
  size_t last_queue_bytes_max = 512 * 1024 * 1024;
  // Framed bytes that wait for the socket. At this limit no more frames are produced.
  size_t output_bytes_max = 256 * 1024;

  // ---- floods: beyond these limits the connection closes with ENHANCE_YOUR_CALM ----
  // A PING that follows another within this interval counts as a strike. Sending headers or data
  // clears the strikes, as in gRPC's own servers, because gRPC clients measure the bandwidth with
  // pings while data flows.
  uint64_t ping_interval_min_us = 5'000'000;
  uint32_t ping_strikes_max = 2;
  // Allowance for streams that break the protocol, and for streams that the peer resets at once,
  // before they have got data. For resets the burst is at least streams_max, because a correct
  // client may cancel all its open calls at once.
  TokenBucket::Options resets = {.burst = 1000, .per_second = 200};
  [[nodiscard]] TokenBucket::Options ResetsAllowed() const {
    return {.burst = std::max<uint64_t>(resets.burst, streams_max),
            .per_second = resets.per_second};
  }
  TokenBucket::Options settings_frames = {.burst = 32, .per_second = 1};
  // Allowance for frames that have no effect: empty DATA, PRIORITY, PING replies and GOAWAY.
  // WINDOW_UPDATE frames count only beyond `window_updates_per_frame` for each HEADERS received and
  // each HEADERS or DATA sent.
  TokenBucket::Options idle_frames = {.burst = 1000, .per_second = 100};
  uint32_t window_updates_per_frame = 20;
  // Most frames, DATA excluded, that may be queued for sending. The queue grows when a client
  // cancels calls and reads nothing. A client that reads needs at most two for each open stream.
  [[nodiscard]] size_t FramesWaitingMax() const { return size_t{2} * streams_max + 1000; }

  // ---- timeouts; 0 disables one ----
  // Time from the start until the peer's SETTINGS must arrive.
  uint64_t handshake_timeout_us = 10'000'000;
  // After this silence the session sends a ping, and the reply must arrive within
  // keepalive_timeout_us.
  uint64_t keepalive_interval_us = 60'000'000;
  uint64_t keepalive_timeout_us = 20'000'000;
  bool keepalive_without_streams = true;
  // During a drain, the longest time in which the server still accepts streams that the client
  // opened before it learned of the drain. It ends earlier if the peer answers a ping.
  uint64_t drain_grace_us = 1'000'000;
};

}  // namespace keel::net
