// Finds the watchers whose range contains a key, and stays fast with many watchers. It finds
// watchers of single keys with one hash lookup, watchers of prefixes with one lookup for each
// length of prefix, and watchers of other ranges in a balanced tree in which each node knows the
// greatest end of its subtree.
//
// Watchers of the same range share a node, so many watchers of one prefix cost one visit. The class
// is not thread-safe; the WatchHub's mutex guards it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "base/prng.h"
#include "kv/mvcc/types.h"
#include "kv/watch/hash_multimap.h"

namespace keel::kv {

class IntervalIndex {
 public:
  using WatcherSlot = HashMultimap::WatcherSlot;

  // Clients choose the ranges. If they knew `secret`, they could turn the tree into a list.
  explicit IntervalIndex(uint64_t secret = 0);
  ~IntervalIndex();

  void Add(const KeyRange& keys, WatcherSlot member);
  // Requires that the member was added with the same range.
  void Remove(const KeyRange& keys, WatcherSlot member);

  // Prefetches the memory that Find reads first, for callers that look up many keys.
  void Prefetch(std::string_view key) const;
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

  // Prefixes of further lengths are stored in the tree.
  static constexpr size_t kPrefixLengthsMax = 12;

  [[nodiscard]] bool AddPrefix(const KeyRange& keys, WatcherSlot member);
  [[nodiscard]] bool RemovePrefix(const KeyRange& keys, WatcherSlot member);

  HashMultimap single_;
  HashMultimap prefixes_;
  std::map<size_t, size_t> prefix_lengths_;  // number of entries in prefixes_ by length
  NodePtr root_;
  MemberPositions positions_;  // in the nodes of the tree
  Prng prng_;                  // used only to balance the tree
};

}  // namespace keel::kv
