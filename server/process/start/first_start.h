// Gets a new member into its cluster: it agrees on the ids with the other initial members, or asks
// a running cluster for the id that was assigned to it.
//
// It belongs to the main thread, which it blocks until the others answer or an event arrives in the
// inbox. Nothing that it starts refers to it, so it may be destroyed at once.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/once_callback.h"
#include "base/result.h"
#include "server/config/config.h"
#include "server/node/members/bootstrap.h"
#include "server/process/start/founding_restore.h"
#include "server/process/start/join.h"
#include "server/process/threads/inbox.h"

namespace keel::server {

class FirstStart {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Inbox* inbox = nullptr;
    FileSystem* disk = nullptr;
    node::Roles roles;
    node::MemberProber* prober = nullptr;
    // Creates a Bootstrap on the node role, starts it, and keeps it until the roles have ended.
    std::function<void(node::Bootstrap::Options, OnceCallback<Status> done)> start_bootstrap;
    // Returns the members that have tried to reach this one so far.
    std::function<std::vector<node::MemberInfo>()> early_callers;
    // Called on the node role whenever the bootstrap logs a missing member. May be null.
    std::function<void()> on_waiting;
    // Called on any thread when the start cannot go on without other members.
    std::function<void()> on_needs_others = [] {};
    std::string absolute_data_dir;  // for error messages
  };
  FirstStart(const Config& config, Environment environment)
      : config_(config),
        environment_(std::move(environment)),
        restore_(config, {environment_.clock, environment_.disk, environment_.inbox}) {}

  // Asks the members of --initial-cluster until one of them knows this member.
  [[nodiscard]] Result<Identity> FindIdentity();
  // Does nothing if `files` already belong to a member of a cluster. Returns FAILED_PRECONDITION if
  // the cluster refuses this member, and CANCELLED after a signal. After an error, a bootstrap may
  // use `files` until the roles have ended.
  [[nodiscard]] Status BecomeMember(node::MemberFiles* files, std::string encryption_key = {});
  // Returns whether the start was refused, and must not be repeated without an operator. Each
  // attempt to restore reads the whole backup. And if the cluster still runs, an attempt during a
  // partition would start a second one.
  [[nodiscard]] bool needs_operator() const { return needs_operator_; }

 private:
  [[nodiscard]] Status JoinOrFound(node::MemberFiles* files);
  [[nodiscard]] Result<node::MemberDescription> Probe(const node::MemberInfo& member);
  [[nodiscard]] JoiningMember Self() const;
  // Returns whether the other member's cluster has a member at this one's address.
  [[nodiscard]] bool CountsOnSelf(const node::MemberDescription& other) const;
  // Returns a member of the backup's cluster that still runs and counts this one among its own.
  [[nodiscard]] std::optional<node::MemberInfo> FindSurvivor(
      const std::vector<node::MemberInfo>& initial);
  [[nodiscard]] Status CheckNobodyCalls();
  [[nodiscard]] Status RunBootstrap(node::Bootstrap::Options options);
  [[nodiscard]] Status Agree(const std::vector<node::MemberInfo>& members,
                             node::MemberFiles* files);
  [[nodiscard]] Status Restore(const std::vector<node::MemberInfo>& members,
                               node::MemberFiles* files);
  [[nodiscard]] Result<Identity> TryFindIdentity(const std::vector<node::MemberInfo>& members);

  const Config& config_;
  const Environment environment_;
  FoundingRestore restore_;
  std::string encryption_key_;  // the master key, under which a restore writes
  // The members that may know a running cluster, if the bootstrap is refused.
  std::vector<node::MemberInfo> witnesses_;
  bool needs_operator_ = false;
};

}  // namespace keel::server
