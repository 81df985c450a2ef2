#include "kv/watch/hash_multimap.h"

#include <cstring>
#include <utility>

#include "base/checksum.h"

namespace keel::kv {

namespace {

constexpr size_t kLineBytes = 64;
constexpr size_t kInlineBytes = 32;
constexpr size_t kPlacesMin = 16;

}  // namespace

void MemberPositions::Append(uint32_t member, std::vector<uint32_t>* list) {
  if (member >= positions_.size()) positions_.resize(size_t{member} + 1);
  positions_[member] = static_cast<uint32_t>(list->size());
  list->push_back(member);
}

bool MemberPositions::Remove(uint32_t member, std::vector<uint32_t>* list) {
  if (member >= positions_.size()) return false;
  const uint32_t at = positions_[member];
  if (at >= list->size() || (*list)[at] != member) return false;
  (*list)[at] = list->back();
  positions_[list->back()] = at;
  list->pop_back();
  return true;
}

struct alignas(kLineBytes) HashMultimap::Slot {
  uint64_t hash = 0;
  std::unique_ptr<std::vector<WatcherSlot>> others;  // all members except the first
  std::unique_ptr<char[]> long_key;
  uint32_t key_bytes = 0;
  WatcherSlot first = 0;
  char key[kInlineBytes - 1] = {};
  bool used = false;

  [[nodiscard]] bool Is(std::string_view other, uint64_t other_hash) const {
    const char* bytes = long_key != nullptr ? long_key.get() : key;
    return hash == other_hash && key_bytes == other.size() &&
           std::memcmp(bytes, other.data(), other.size()) == 0;
  }
  void Take(std::string_view taken, uint64_t taken_hash, WatcherSlot member) {
    used = true;
    hash = taken_hash;
    key_bytes = static_cast<uint32_t>(taken.size());
    first = member;
    if (taken.size() > sizeof(key)) long_key = std::make_unique<char[]>(taken.size());
    taken.copy(long_key != nullptr ? long_key.get() : key, taken.size());
  }
};

HashMultimap::HashMultimap(uint64_t secret) : secret_(secret), slots_(kPlacesMin) {
  static_assert(sizeof(Slot) == kLineBytes);
}
HashMultimap::~HashMultimap() = default;

uint64_t HashMultimap::HashOf(std::string_view key) const { return Checksum(key, secret_); }

size_t HashMultimap::Mask() const { return slots_.size() - 1; }

size_t HashMultimap::At(std::string_view key, uint64_t hash) const {
  size_t at = hash & Mask();
  while (slots_[at].used && !slots_[at].Is(key, hash)) at = (at + 1) & Mask();
  return at;
}

void HashMultimap::Grow() {
  std::vector<Slot> old(slots_.size() * 2);
  old.swap(slots_);
  for (Slot& place : old) {
    if (!place.used) continue;
    size_t at = place.hash & Mask();
    while (slots_[at].used) at = (at + 1) & Mask();
    slots_[at] = std::move(place);
  }
}

bool HashMultimap::Add(std::string_view key, WatcherSlot member) {
  const uint64_t hash = HashOf(key);
  size_t at = At(key, hash);
  if (slots_[at].used) {
    Slot& place = slots_[at];
    if (place.others == nullptr) place.others = std::make_unique<std::vector<WatcherSlot>>();
    positions_.Append(member, place.others.get());
    return false;
  }
  if ((used_ + 1) * 2 > slots_.size()) {
    Grow();
    at = At(key, hash);
  }
  slots_[at].Take(key, hash, member);
  ++used_;
  return true;
}

void HashMultimap::Free(size_t at) {
  for (size_t next = (at + 1) & Mask(); slots_[next].used; next = (next + 1) & Mask()) {
    // An entry may move up only to the slot that its hash selects.
    const size_t home = slots_[next].hash & Mask();
    if (((next - home) & Mask()) < ((next - at) & Mask())) continue;
    slots_[at] = std::move(slots_[next]);
    at = next;
  }
  slots_[at] = Slot();
  --used_;
}

bool HashMultimap::Remove(std::string_view key, WatcherSlot member, bool* emptied) {
  *emptied = false;
  const size_t at = At(key, HashOf(key));
  Slot& place = slots_[at];
  if (!place.used) return false;
  std::vector<WatcherSlot>* others = place.others.get();
  if (place.first != member) {
    if (others == nullptr || !positions_.Remove(member, others)) return false;
  } else if (others == nullptr) {
    Free(at);
    *emptied = true;
    return true;
  } else {
    place.first = others->back();
    others->pop_back();
  }
  if (others->empty()) place.others.reset();
  return true;
}

void HashMultimap::Prefetch(uint64_t hash) const { __builtin_prefetch(&slots_[hash & Mask()]); }

void HashMultimap::Find(std::string_view key, uint64_t hash,
                        std::vector<WatcherSlot>* members) const {
  const Slot& place = slots_[At(key, hash)];
  if (!place.used) return;
  members->push_back(place.first);
  if (place.others == nullptr) return;
  members->insert(members->end(), place.others->begin(), place.others->end());
}

}  // namespace keel::kv
