// A hash table that maps a byte string to a set of members. IntervalIndex uses it for single keys
// and prefixes.
//
// The table is one array with linear probing. A slot fits in one cache line and has everything that
// a typical lookup needs, including the key's bytes, so that a lookup after Prefetch does not wait
// for memory. Long keys, and all members of a key except the first, are stored outside of the
// array. The class is not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

namespace keel::kv {

// Remembers where each member is in its list, so that removing one takes no search. A member may be
// in only one list at a time.
class MemberPositions {
 public:
  void Append(uint32_t member, std::vector<uint32_t>* list);
  // Moves the last member to the free position. Returns false if the list lacks the member.
  [[nodiscard]] bool Remove(uint32_t member, std::vector<uint32_t>* list);

 private:
  std::vector<uint32_t> positions_;  // by member
};

class HashMultimap {
 public:
  using WatcherSlot = uint32_t;

  // Clients choose the keys. If they knew `secret`, they could make all of them collide.
  explicit HashMultimap(uint64_t secret = 0);
  ~HashMultimap();

  [[nodiscard]] uint64_t HashOf(std::string_view key) const;

  // Returns true if the key had no member before. A member may belong to only one key.
  bool Add(std::string_view key, WatcherSlot member);
  // Returns false if the key does not have this member. *emptied says whether it was the key's last
  // member.
  [[nodiscard]] bool Remove(std::string_view key, WatcherSlot member, bool* emptied);

  // Prefetches the slot that Find reads if there is no collision.
  void Prefetch(uint64_t hash) const;
  // Appends the key's members in any order; `hash` is the hash of the key.
  void Find(std::string_view key, uint64_t hash, std::vector<WatcherSlot>* members) const;

  [[nodiscard]] bool empty() const { return used_ == 0; }

 private:
  struct Slot;

  // Returns the key's slot, or the free slot where the key would be added.
  [[nodiscard]] size_t At(std::string_view key, uint64_t hash) const;
  void Grow();
  // Frees a slot and moves up entries that collisions had placed after it.
  void Free(size_t at);
  [[nodiscard]] size_t Mask() const;

  const uint64_t secret_;
  std::vector<Slot> slots_;  // the size is a power of two; at most half are used
  size_t used_ = 0;
  MemberPositions positions_;
};

}  // namespace keel::kv
