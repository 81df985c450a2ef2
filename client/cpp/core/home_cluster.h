// The cluster to which a watch or a lease belongs.
//
// A restore puts another cluster at the same addresses, in which the same revisions and leases mean
// something else. Only the target of a switchover continues its source, and its replies name that
// source as their predecessor. A plain value; one thread at a time may use it.
#pragma once

#include <cstdint>
#include <string_view>

#include "keel/types.h"

namespace keel {

class HomeCluster {
 public:
  // Without an id, or with 0, the first reply decides.
  HomeCluster() = default;
  explicit HomeCluster(uint64_t id) : first_id_(id), id_(id) {}

  // Each returns an error of the kind kClusterChanged if the reply ends the watch or the lease.
  [[nodiscard]] Status CheckWatch(const Header& reply);
  [[nodiscard]] Status CheckLease(const Header& reply);

 private:
  [[nodiscard]] Status Follow(const Header& reply, std::string_view advice);

  uint64_t first_id_ = 0;
  uint64_t id_ = 0;
};

// Returns whether a watch has ended in a way that a new read and a new watch cure.
[[nodiscard]] bool NeedsNewRead(const Status& status);

}  // namespace keel
