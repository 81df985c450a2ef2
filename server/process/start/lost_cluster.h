// Asks the other members whether a cluster is really lost, before --force-new-cluster replaces it.
// It blocks the calling thread, which must not be that of the prober.
#pragma once

#include <cstdint>

#include "base/executor.h"
#include "base/status.h"
#include "server/node/members/bootstrap.h"

namespace keel::server {

struct SurvivingMember {
  NodeId id;
  uint64_t cluster_id = 0;
  node::MemberProber* prober = nullptr;
  Executor* prober_thread = nullptr;
};

// Fails if the members that answer are a majority together with `self`, or if they have gone on
// without it. The message continues the words "refused, because".
[[nodiscard]] Status CheckClusterIsLost(const SurvivingMember& self,
                                        const node::ConfigAndMembers& cluster);

}  // namespace keel::server
