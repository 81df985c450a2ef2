// Remembers which states the search has tried, for histories that contain calls without a reply.
//
// The search may leave such a call out of the order. Take two attempts that reached the same state
// with the same successful calls: the attempt that used fewer of the other calls can continue in
// every way that the other one can. So the table keeps only attempts that no other attempt beats,
// and the search abandons an attempt that is beaten. Use the table on one thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <unordered_map>
#include <vector>

#include "jepsen/checker/search/fingerprint.h"

namespace keel::jepsen {

class DominanceTable {
 public:
  // How many calls of each group are in the order.
  using Counts = std::vector<uint16_t>;

  // Adds an attempt. Returns false if the table already has one that is at least as good. `key`
  // identifies the state and the successful calls.
  bool Insert(const SetFingerprint& key, const Counts& counts) {
    std::vector<Counts>& best = tried_[key];
    for (const Counts& other : best) {
      if (Beats(other, counts)) return false;
    }
    bytes_ -= best.size() * BytesOf(counts);
    std::erase_if(best, [&](const Counts& other) { return Beats(counts, other); });
    best.push_back(counts);
    bytes_ += best.size() * BytesOf(counts);
    count_++;
    return true;
  }

  [[nodiscard]] size_t count() const { return count_; }
  [[nodiscard]] size_t bytes() const { return bytes_ + tried_.size() * kBytesPerKey; }

 private:
  struct Hash {
    size_t operator()(const SetFingerprint& of) const { return of.low; }
  };

  static constexpr size_t kBytesPerKey = 96;  // a hash node, its bucket and an empty vector

  static size_t BytesOf(const Counts& counts) {
    return sizeof(Counts) + counts.size() * sizeof(uint16_t) + 16;
  }

  static bool Beats(const Counts& a, const Counts& b) {
    for (size_t i = 0; i < a.size(); i++) {
      if (a[i] > b[i]) return false;
    }
    return true;
  }

  std::unordered_map<SetFingerprint, std::vector<Counts>, Hash> tried_;
  size_t bytes_ = 0;
  size_t count_ = 0;
};

}  // namespace keel::jepsen
