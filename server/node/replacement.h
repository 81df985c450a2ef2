// Fences a cluster once one of its members has proof that another cluster has replaced it
// (docs/design/cluster_setup.md).
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>

#include "base/executor.h"
#include "server/node/node.h"

namespace keel::node {

struct ReplacementProof {
  uint64_t successor = 0;
  std::set<uint64_t> ancestors = {};  // of the successor
  // The member's list may have lacked the removal of the proof's sender. So this is asked after a
  // linearizable read, which brings the list up to date.
  std::function<bool()> still_holds = {};
  std::function<void(bool is_fenced)> done = {};
  std::string successor_urls = {};  // as in kv::FenceOp

  // Returns whether an operator has undone this replacement, or one that it builds on.
  [[nodiscard]] bool IsRejectedIn(const kv::ReadView& view) const;
};

// Repeats each step of the fence until it is applied, or the proof no longer counts. It runs on
// `role`, which is the node's.
void FenceReplacedCluster(Node* node, Executor* role, const ReplacementProof& proof);

}  // namespace keel::node
