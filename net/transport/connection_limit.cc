#include "net/transport/connection_limit.h"

#include <algorithm>

namespace keel::net {

namespace {

constexpr size_t kNewestConnectionsMin = 32;  // but at most half of a small limit
constexpr size_t kNewestConnectionsMax = 512;
// Bounds the work for one new connection. The next search continues where this one has ended.
constexpr size_t kExaminedConnectionsMax = 128;

}  // namespace

ConnectionLimit::ConnectionLimit(size_t connections_max)
    : newest_max_(std::clamp(connections_max / 8,
                             std::clamp<size_t>(connections_max / 2, 1, kNewestConnectionsMin),
                             kNewestConnectionsMax)),
      established_max_(connections_max) {}

std::optional<uint64_t> ConnectionLimit::Add(uint64_t number,
                                             const std::function<bool(uint64_t)>& is_idle) {
  newest_.insert(number);
  if (newest_.size() <= newest_max_) return std::nullopt;
  const uint64_t oldest = *newest_.begin();
  newest_.erase(oldest);
  std::optional<uint64_t> idle;
  for (size_t examined = 0; established_.size() == established_max_; ++examined) {
    if (examined == std::min(established_max_, kExaminedConnectionsMax)) return oldest;
    if (is_idle(established_.front())) {
      idle = established_.front();
      Remove(*idle);
    } else {
      established_.splice(established_.end(), established_, established_.begin());
    }
  }
  places_.emplace(oldest, established_.insert(established_.end(), oldest));
  return idle;
}

void ConnectionLimit::Remove(uint64_t number) {
  newest_.erase(number);
  if (const auto place = places_.extract(number)) established_.erase(place.mapped());
}

}  // namespace keel::net
