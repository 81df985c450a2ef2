#include "net/http2/flood_guard.h"

#include "net/close_reasons.h"

namespace keel::net {

FloodGuard::FloodGuard(const Http2Options& options)
    : ping_interval_min_us_(options.ping_interval_min_us),
      ping_strikes_max_(options.ping_strikes_max),
      window_updates_per_frame_(options.window_updates_per_frame),
      free_resets_max_(options.streams_max),
      resets_(options.ResetsAllowed()),
      malformed_(options.resets),
      settings_(options.settings_frames),
      idle_frames_(options.idle_frames) {}

const char* FloodGuard::OnReset(uint64_t now_us) {
  if (free_resets_ > 0) {
    --free_resets_;
    return nullptr;
  }
  ++wasteful_frames_;
  return resets_.Take(now_us) ? nullptr : close_reasons::kTooManyResets;
}

const char* FloodGuard::OnMalformed(uint64_t now_us) {
  ++wasteful_frames_;
  return malformed_.Take(now_us) ? nullptr : close_reasons::kTooManyMalformed;
}

const char* FloodGuard::OnSettings(uint64_t now_us) {
  return settings_.Take(now_us) ? nullptr : close_reasons::kTooManySettings;
}

const char* FloodGuard::OnIdleFrame(uint64_t now_us) {
  ++wasteful_frames_;
  return idle_frames_.Take(now_us) ? nullptr : close_reasons::kTooManyIdleFrames;
}

const char* FloodGuard::OnWindowUpdate(uint64_t now_us) {
  if (window_updates_left_ == 0) return OnIdleFrame(now_us);
  --window_updates_left_;
  return nullptr;
}

const char* FloodGuard::OnPing(uint64_t now_us) {
  const bool early = pinged_ && now_us - last_ping_us_ < ping_interval_min_us_;
  pinged_ = true;
  last_ping_us_ = now_us;
  if (early && ++strikes_ > ping_strikes_max_) return close_reasons::kTooManyPings;
  return nullptr;
}

}  // namespace keel::net
