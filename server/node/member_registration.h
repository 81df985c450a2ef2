// Reports this member's name, client URLs and priority to the cluster.
//
// The registration retries until the membership contains them, and then stops. A new member without
// a name claims its id in this way: the log accepts only one claim (MemberChange), and the member
// is promoted only after it. So if a member loses its directory before the claim, it has never
// voted, and if it loses it later, its id is already taken (pitfall 54). The registration belongs
// to the node role.
#pragma once

#include <functional>

#include "base/executor.h"
#include "server/node/node.h"

namespace keel::node {

class MemberRegistration {
 public:
  struct Options {
    Node* node = nullptr;
    Executor* role = nullptr;  // the executor of the node role
    MemberInfo self;           // only its name and URLs are used
    bool has_moved = false;    // true: its peer URLs replace those in the membership
    uint32_t priority = 1;
    uint64_t retry_us = 200'000;
    // Called if another process has claimed this member's id. This member must stop.
    std::function<void()> on_taken;
  };
  explicit MemberRegistration(Options options) : options_(std::move(options)) {}

  // Any thread may call this.
  void Start();
  [[nodiscard]] bool done() const { return done_; }

 private:
  void Poll();
  void PollLater();
  void Publish(MemberInfo self, bool claims);
  void PublishPriority(const NodeStatus& status);

  const Options options_;
  bool has_read_ = false;
  bool done_ = false;
};

}  // namespace keel::node
