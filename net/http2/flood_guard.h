// Detects floods of frames that cost this side work without transferring data: resets, pings,
// settings and empty frames.
//
// Every function returns null, or the reason to close the connection, which is sent to the peer in
// a GOAWAY. Time arrives as an argument. An Http2Session owns the guard.
#pragma once

#include <algorithm>
#include <cstdint>

#include "net/http2/http2_options.h"
#include "net/token_bucket.h"

namespace keel::net {

class FloodGuard {
 public:
  explicit FloodGuard(const Http2Options& options);

  // CVE-2023-44487: streams that are opened and reset at once never count against the stream limit.
  [[nodiscard]] const char* OnReset(uint64_t now_us);
  // Makes one later reset free. At most streams_max such resets can be saved up.
  void AllowReset() { free_resets_ = std::min(free_resets_ + 1, free_resets_max_); }
  // CVE-2025-8671: a peer can make this side reset streams by breaking the protocol. No correct
  // peer does that, however many streams it has.
  [[nodiscard]] const char* OnMalformed(uint64_t now_us);
  [[nodiscard]] const char* OnSettings(uint64_t now_us);
  [[nodiscard]] const char* OnIdleFrame(uint64_t now_us);
  [[nodiscard]] const char* OnPing(uint64_t now_us);

  // Limits floods of WINDOW_UPDATE (CVE-2019-9511). Each request received and each frame sent
  // allows a few; any more count as idle frames.
  [[nodiscard]] const char* OnWindowUpdate(uint64_t now_us);

  // Called when headers arrive.
  void OnHeaders() { window_updates_left_ += window_updates_per_frame_; }
  // Counts a frame that is allowed, but costs more than it is worth.
  void OnWastefulFrame() { ++wasteful_frames_; }
  // Called when this side has sent headers or data.
  void OnWorkSent() {
    strikes_ = 0;
    window_updates_left_ += window_updates_per_frame_;
  }

  // Returns the number of resets, idle frames and wasteful requests, including those that stayed
  // within their limits.
  [[nodiscard]] uint64_t wasteful_frames() const { return wasteful_frames_; }

 private:
  const uint64_t ping_interval_min_us_;
  const uint32_t ping_strikes_max_;
  const uint32_t window_updates_per_frame_;
  const uint64_t free_resets_max_;
  TokenBucket resets_;
  TokenBucket malformed_;
  TokenBucket settings_;
  TokenBucket idle_frames_;
  uint64_t free_resets_ = 0;
  uint64_t wasteful_frames_ = 0;
  uint64_t last_ping_us_ = 0;
  bool pinged_ = false;
  uint32_t strikes_ = 0;
  uint64_t window_updates_left_ = 0;
};

}  // namespace keel::net
