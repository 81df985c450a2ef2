// Counts keys and bytes by prefix, as a tree whose levels are the parts of a key between
// separators. One thread may use it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace keel::ctl {

struct KeyTotals {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // size of the keys and values
  uint64_t largest = 0;
  uint64_t writes = 0;  // the sum of the keys' versions, or the changes that were watched
  void Add(const KeyTotals& other);
};

class PrefixTree {
 public:
  struct Node {
    KeyTotals totals;
    // By the part of the key up to and including the separator. The last part of a key has no
    // separator.
    std::map<std::string, std::unique_ptr<Node>> children;
  };
  // The tree has `depth` levels; deeper keys count for the last one.
  PrefixTree(char separator, size_t depth) : separator_(separator), depth_(depth) {}

  // Adds the totals to the root, and to each prefix of the key.
  void Add(std::string_view key, const KeyTotals& totals);
  [[nodiscard]] const Node& root() const { return root_; }

  struct DrawOptions {
    std::string root_name;
    size_t children_max = 20;  // children to show per node; the others are shown as a sum
    bool by_size = false;      // false: sort by name
  };
  // Draws the tree with its branches, the totals of each node, and its share of all bytes.
  [[nodiscard]] std::string Draw(const DrawOptions& options) const;

 private:
  const char separator_;
  const size_t depth_;
  Node root_;
};

}  // namespace keel::ctl
