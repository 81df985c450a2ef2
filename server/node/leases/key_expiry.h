// Makes the leader propose the deletion of keys whose deadline has passed.
//
// The command names no keys: each member deletes those that are due at the time in the entry
// (kv/store/deadlines.h). So a proposal that comes late, twice or from a deposed leader does no
// harm. One proposal is under way at a time. The class belongs to the node role.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "server/node/messages/outcome.h"

namespace keel::node {

class KeyExpiry {
 public:
  struct Options {
    // Returns the cluster's time at which a key may expire next, or nothing if none does or if this
    // member does not lead.
    std::function<std::optional<uint64_t>()> next_expiry_ms;
    // Proposes an ExpireKeysOp, and calls back later.
    std::function<void(ProposalDone)> propose;
  };
  explicit KeyExpiry(Options options) : options_(std::move(options)) {}

  struct Now {
    uint64_t monotonic_ms = 0;
    uint64_t cluster_ms = 0;
  };
  void RunPeriodicTasks(const Now& now);

 private:
  void ProposeIfDue(uint64_t cluster_ms);

  const Options options_;
  bool is_proposing_ = false;
  uint64_t next_check_ms_ = 0;  // on the monotonic clock
};

}  // namespace keel::node
