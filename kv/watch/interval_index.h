// Finds the watchers whose range contains a key, and stays fast with many watchers. Watchers of
// single keys are in a map. All others are in a balanced tree in which each node knows the greatest
// end of its subtree. Adding and removing a watcher take logarithmic time, whatever the keys are.
//
// Watchers of the same range share a node, so many watchers of one prefix cost one visit. The class
// is not thread-safe; the WatchHub's mutex guards it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/prng.h"
#include "kv/command/types.h"

namespace keel::kv {

class IntervalIndex {
 public:
  using WatcherSlot = uint32_t;

  // Clients choose the ranges. If they knew `secret`, they could turn the tree into a list.
  explicit IntervalIndex(uint64_t secret = 0);
  ~IntervalIndex();

  void Add(const KeyRange& keys, WatcherSlot member);
  // Requires that the member was added with the same range.
  void Remove(const KeyRange& keys, WatcherSlot member);

  // Appends every member whose range contains `key`, in any order.
  void Find(std::string_view key, std::vector<WatcherSlot>* members) const;

 private:
  struct Node;
  using NodePtr = std::unique_ptr<Node>;

  static void Refresh(Node* node);
  static NodePtr Merge(NodePtr left, NodePtr right);
  // Splits off the nodes whose ranges sort before `keys`.
  static void Split(NodePtr node, const KeyRange& keys, NodePtr* before, NodePtr* rest);
  static Node* FindNode(Node* node, const KeyRange& keys);
  static NodePtr Without(NodePtr node, const KeyRange& keys);
  static void Collect(const Node* node, std::string_view key, std::vector<WatcherSlot>* members);

  std::map<std::string, std::set<WatcherSlot>, std::less<>> single_keys_;
  NodePtr root_;
  Prng prng_;  // used only to balance the tree
};

}  // namespace keel::kv
