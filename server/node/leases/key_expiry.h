// Makes the leader propose the deletion of keys whose deadline has passed, and the steps that build
// and delete indexes.
//
// The command names no keys: each member deletes those that are due at the time in the entry
// (kv/store/deadlines.h). So a proposal that comes late, twice or from a deposed leader does no
// harm. It is also proposed when the cluster's time has jumped, so that the log of an idle cluster
// records that. One proposal of each kind is under way at a time. The class belongs to the node
// role.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "kv/read/read_view.h"
#include "server/node/messages/outcome.h"

namespace keel::node {

class KeyExpiry {
 public:
  struct Options {
    // Returns the newest state, or null if this member does not lead.
    std::function<std::shared_ptr<const kv::ReadView>()> leader_view;
    // Calls back later.
    std::function<void(kv::Operation, ProposalDone)> propose;
  };
  explicit KeyExpiry(Options options) : options_(std::move(options)) {}

  void RunPeriodicTasks(const kv::TimeStamp& now);

 private:
  [[nodiscard]] bool IsKeyDue(uint64_t cluster_ms) const;
  [[nodiscard]] bool HasTimeJumped(const kv::TimeStamp& now) const;
  void Propose(uint64_t cluster_ms);
  void ProposeTableStep();

  const Options options_;
  bool is_proposing_ = false;
  bool is_stepping_ = false;
  uint64_t next_check_ms_ = 0;  // on the monotonic clock
};

}  // namespace keel::node
