// A set of small numbers, and a table that gives equal values the same number. Plain data.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace keel::raft::search {

class SmallSet {
 public:
  static constexpr uint32_t kCapacity = 512;

  void Add(uint32_t number) { words_[number / 64] |= Bit(number); }
  void Remove(uint32_t number) { words_[number / 64] &= ~Bit(number); }
  [[nodiscard]] bool Has(uint32_t number) const { return (words_[number / 64] & Bit(number)) != 0; }

  [[nodiscard]] bool Includes(const SmallSet& other) const {
    uint64_t missing = 0;
    for (size_t i = 0; i < words_.size(); ++i) missing |= other.words_[i] & ~words_[i];
    return missing == 0;
  }

  template <class Visit>
  void ForEach(const Visit& visit) const {
    for (uint32_t i = 0; i < words_.size(); ++i) {
      for (uint64_t word = words_[i]; word != 0; word &= word - 1) {
        visit(i * 64 + static_cast<uint32_t>(std::countr_zero(word)));
      }
    }
  }

  friend bool operator==(const SmallSet&, const SmallSet&) = default;

 private:
  static uint64_t Bit(uint32_t number) { return uint64_t{1} << (number % 64); }

  std::array<uint64_t, kCapacity / 64> words_{};
};

struct HashOfBytes {
  template <class T>
  size_t operator()(const T& value) const {
    static_assert(std::has_unique_object_representations_v<T>);
    return std::hash<std::string_view>()({reinterpret_cast<const char*>(&value), sizeof value});
  }
};

class SetTable {
 public:
  [[nodiscard]] uint32_t Intern(const SmallSet& set) {
    const auto [found, is_new] = ids_.try_emplace(set, static_cast<uint32_t>(sets_.size()));
    if (is_new) sets_.push_back(set);
    return found->second;
  }
  [[nodiscard]] const SmallSet& operator[](uint32_t id) const { return sets_[id]; }

 private:
  std::vector<SmallSet> sets_;
  std::unordered_map<SmallSet, uint32_t, HashOfBytes> ids_;
};

}  // namespace keel::raft::search
