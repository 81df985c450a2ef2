// Holds values under ids that it makes up, and finds them without hashing.
//
// An id consists of a position and a generation. Positions are reused with a new generation, so the
// id of a removed value finds nothing. No id is below 2^32. The table belongs to one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace keel::net {

// `Id` is a StrongId.
template <class Id, class Value>
class SlotTable {
 public:
  [[nodiscard]] Id Add(Value value) {
    if (free_.empty()) {
      free_.push_back(static_cast<uint32_t>(slots_.size()));
      slots_.emplace_back();
    }
    const uint32_t position = free_.back();
    free_.pop_back();
    slots_[position].value = std::move(value);
    return Id(uint64_t{slots_[position].generation} << 32 | position);
  }

  // Does nothing if the value was removed before.
  void Remove(Id id) {
    if (Find(id) == nullptr) return;
    const auto position = static_cast<uint32_t>(id.value());
    slots_[position] = {.generation = slots_[position].generation + 1};
    free_.push_back(position);
  }

  // Returns null if the value was removed. The result is valid until the next Add.
  [[nodiscard]] const Value* Find(Id id) const {
    const auto position = static_cast<uint32_t>(id.value());
    const bool exists = position < slots_.size() && slots_[position].generation == id.value() >> 32;
    return exists ? &slots_[position].value : nullptr;
  }
  [[nodiscard]] Value* Find(Id id) { return const_cast<Value*>(std::as_const(*this).Find(id)); }

  [[nodiscard]] size_t size() const { return slots_.size() - free_.size(); }

 private:
  struct Slot {
    Value value = {};
    uint32_t generation = 1;
  };

  std::vector<Slot> slots_;
  std::vector<uint32_t> free_;
};

}  // namespace keel::net
