#include "kv/watch/interval_index.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/check.h"

namespace keel::kv {

struct IntervalIndex::Node {
  KeyRange keys;
  uint64_t priority = 0;
  std::set<WatcherSlot> members;
  NodePtr left;
  NodePtr right;
  // The greatest end of all ranges in the subtree.
  bool reaches_all = false;
  std::string_view reach;
};

namespace {

bool OrdersBefore(const KeyRange& a, const KeyRange& b) {
  return std::tie(a.begin, a.end) < std::tie(b.begin, b.end);
}

}  // namespace

IntervalIndex::IntervalIndex(uint64_t secret) : prng_(secret) {}
IntervalIndex::~IntervalIndex() = default;

void IntervalIndex::Refresh(Node* node) {
  node->reaches_all = node->keys.IsOpen();
  node->reach = node->keys.end;
  for (const Node* child : {node->left.get(), node->right.get()}) {
    if (child == nullptr) continue;
    node->reaches_all = node->reaches_all || child->reaches_all;
    node->reach = std::max(node->reach, child->reach);
  }
}

IntervalIndex::NodePtr IntervalIndex::Merge(NodePtr left, NodePtr right) {
  if (left == nullptr) return right;
  if (right == nullptr) return left;
  if (left->priority > right->priority) {
    left->right = Merge(std::move(left->right), std::move(right));
    Refresh(left.get());
    return left;
  }
  right->left = Merge(std::move(left), std::move(right->left));
  Refresh(right.get());
  return right;
}

void IntervalIndex::Split(NodePtr node, const KeyRange& keys, NodePtr* before, NodePtr* rest) {
  if (node == nullptr) return;
  if (OrdersBefore(node->keys, keys)) {
    NodePtr right = std::move(node->right);
    Split(std::move(right), keys, &node->right, rest);
    Refresh(node.get());
    *before = std::move(node);
  } else {
    NodePtr left = std::move(node->left);
    Split(std::move(left), keys, before, &node->left);
    Refresh(node.get());
    *rest = std::move(node);
  }
}

IntervalIndex::Node* IntervalIndex::FindNode(Node* node, const KeyRange& keys) {
  while (node != nullptr && node->keys != keys) {
    node = OrdersBefore(keys, node->keys) ? node->left.get() : node->right.get();
  }
  return node;
}

IntervalIndex::NodePtr IntervalIndex::Without(NodePtr node, const KeyRange& keys) {
  if (node->keys == keys) return Merge(std::move(node->left), std::move(node->right));
  NodePtr& side = OrdersBefore(keys, node->keys) ? node->left : node->right;
  side = Without(std::move(side), keys);
  Refresh(node.get());
  return node;
}

void IntervalIndex::Add(const KeyRange& keys, WatcherSlot member) {
  if (keys.IsSingle()) {
    single_keys_[keys.begin].insert(member);
    return;
  }
  if (Node* node = FindNode(root_.get(), keys); node != nullptr) {
    node->members.insert(member);
    return;
  }
  auto node = std::make_unique<Node>();
  node->keys = keys;
  node->priority = prng_.Next();
  node->members.insert(member);
  Refresh(node.get());
  NodePtr before;
  NodePtr rest;
  Split(std::move(root_), keys, &before, &rest);
  root_ = Merge(Merge(std::move(before), std::move(node)), std::move(rest));
}

void IntervalIndex::Remove(const KeyRange& keys, WatcherSlot member) {
  if (keys.IsSingle()) {
    const auto found = single_keys_.find(keys.begin);
    KEEL_CHECK(found != single_keys_.end() && found->second.erase(member) == 1)
        << "cannot remove a watcher that was never added";
    if (found->second.empty()) single_keys_.erase(found);
    return;
  }
  Node* node = FindNode(root_.get(), keys);
  KEEL_CHECK(node != nullptr && node->members.erase(member) == 1)
      << "cannot remove a watcher that was never added";
  if (node->members.empty()) root_ = Without(std::move(root_), keys);
}

void IntervalIndex::Collect(const Node* node, std::string_view key,
                            std::vector<WatcherSlot>* members) {
  if (node == nullptr || (!node->reaches_all && node->reach <= key)) return;
  Collect(node->left.get(), key, members);
  // All ranges in the right subtree begin after the key.
  if (node->keys.begin > key) return;
  if (node->keys.Contains(key)) {
    members->insert(members->end(), node->members.begin(), node->members.end());
  }
  Collect(node->right.get(), key, members);
}

void IntervalIndex::Find(std::string_view key, std::vector<WatcherSlot>* members) const {
  if (const auto found = single_keys_.find(key); found != single_keys_.end()) {
    members->insert(members->end(), found->second.begin(), found->second.end());
  }
  Collect(root_.get(), key, members);
}

}  // namespace keel::kv
